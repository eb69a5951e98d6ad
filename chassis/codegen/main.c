/* protoc-gen-chassis: a plugin of protoc (google/protobuf/compiler/plugin.proto).
 *
 * Reads a CodeGeneratorRequest from standard input and writes a CodeGeneratorResponse in three
 * parts: the message code from protoc-gen-c, our files, and the feature flag for proto3 `optional`.
 * protoc-gen-c supports that feature but does not declare it. The parts are concatenated, which is
 * how protobuf merges messages.
 * README.md explains the options. */
#include "contract.h"

#include <errno.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/array.h"
#include "proto/openapi.h"

#define OPTIONS                                                                                    \
    "services, openapi, allow_unchecked_rules, prefix=NAME, protoc-gen-c=PATH, document=NAME, "    \
    "version=TEXT"

extern char **environ;

static void die(const char *text)
{
    fprintf(stderr, "protoc-gen-chassis: %s\n", text);
    exit(1);
}

static void read_all(int fd, struct chassis_buf *out)
{
    for (;;) {
        chassis_buf_reserve(out, 65536);
        ssize_t n = read(fd, out->data + out->len, 65536);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            die("cannot read");
        }
        if (n == 0) {
            return;
        }
        out->len += (size_t)n;
    }
}

void codegen_pack(const ProtobufCMessage *message, struct chassis_buf *out)
{
    chassis_buf_reserve(out, protobuf_c_message_get_packed_size(message));
    out->len += protobuf_c_message_pack(message, out->data + out->len);
}

static void write_all(FILE *file, const struct chassis_buf *bytes)
{
    if (fwrite(bytes->data, 1, bytes->len, file) != bytes->len || fflush(file) != 0) {
        die("cannot write");
    }
}

/* The request goes through a file, so that neither side waits for the other with a full pipe. */
static void run_protoc_gen_c(struct codegen *g, struct chassis_buf *out)
{
    struct chassis_buf request = {0};
    FILE *in = tmpfile();
    int pipes[2];
    if (in == NULL || pipe(pipes) != 0) {
        die("cannot make a temporary file or pipe");
    }
    codegen_pack_message_request(g, &request);
    write_all(in, &request);
    chassis_buf_fini(&request);
    if (lseek(fileno(in), 0, SEEK_SET) != 0) {
        die("cannot rewind a temporary file");
    }
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, fileno(in), 0);
    posix_spawn_file_actions_adddup2(&actions, pipes[1], 1);
    posix_spawn_file_actions_addclose(&actions, pipes[0]);
    char *program = chassis_base_strdup(g->protoc_gen_c);
    char *const argv[] = {program, NULL};
    pid_t pid;
    int rc = posix_spawnp(&pid, program, &actions, NULL, argv, environ);
    if (rc != 0) {
        fprintf(stderr, "protoc-gen-chassis: cannot run '%s': %s\n", program, strerror(rc));
        exit(1);
    }
    close(pipes[1]);
    read_all(pipes[0], out);
    int status;
    if (waitpid(pid, &status, 0) != pid || !WIFEXITED(status) || WEXITSTATUS(status) != 0) {
        die("protoc-gen-c failed");
    }
    close(pipes[0]);
    fclose(in);
    free(program);
    posix_spawn_file_actions_destroy(&actions);
}

static int message_code(struct codegen *g, struct chassis_buf *out, struct chassis_error *err)
{
    struct chassis_buf answer = {0};
    run_protoc_gen_c(g, &answer);
    Google__Protobuf__Compiler__CodeGeneratorResponse *r =
        google__protobuf__compiler__code_generator_response__unpack(NULL, answer.len, answer.data);
    chassis_buf_fini(&answer);
    if (r == NULL) {
        die("protoc-gen-c gave no CodeGeneratorResponse");
    }
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < r->n_file; i++) {
        char *text = r->file[i]->content;
        rc = codegen_complete_message_code(g, r->file[i]->name, &text, err);
        text = chassis_base_strdup(text);
        free(r->file[i]->content);
        r->file[i]->content = text;
    }
    codegen_pack(&r->base, out);
    google__protobuf__compiler__code_generator_response__free_unpacked(r, NULL);
    return rc;
}

static int parse_options(struct codegen *g, struct chassis_error *err)
{
    g->prefix = "";
    g->protoc_gen_c = "protoc-gen-c";
    char *text =
        chassis_arena_strdup(&g->arena, g->request->parameter != NULL ? g->request->parameter : "");
    char *save = NULL;
    for (char *o = strtok_r(text, ",", &save); o != NULL; o = strtok_r(NULL, ",", &save)) {
        if (strcmp(o, "services") == 0) {
            g->services = true;
        } else if (strcmp(o, "openapi") == 0) {
            g->openapi = true;
        } else if (strcmp(o, "allow_unchecked_rules") == 0) {
            g->allow_unchecked_rules = true;
        } else if (strncmp(o, "document=", 9) == 0) {
            g->document = o + 9;
        } else if (strncmp(o, "version=", 8) == 0) {
            g->version = o + 8;
        } else if (strncmp(o, "prefix=", 7) == 0) {
            g->prefix = o + 7;
        } else if (strncmp(o, "protoc-gen-c=", 13) == 0) {
            g->protoc_gen_c = o + 13;
        } else {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "no such option '%s' (" OPTIONS ")", o);
        }
    }
    return 0;
}

static void add_file(struct codegen *g, const char *base, const char *suffix,
                     struct chassis_buf *content, struct chassis_buf *response)
{
    Google__Protobuf__Compiler__CodeGeneratorResponse__File file =
        GOOGLE__PROTOBUF__COMPILER__CODE_GENERATOR_RESPONSE__FILE__INIT;
    Google__Protobuf__Compiler__CodeGeneratorResponse__File *files[] = {&file};
    Google__Protobuf__Compiler__CodeGeneratorResponse r =
        GOOGLE__PROTOBUF__COMPILER__CODE_GENERATOR_RESPONSE__INIT;
    file.name = chassis_arena_printf(&g->arena, "%s%s", base, suffix);
    file.content = (char *)content->data;
    r.n_file = 1;
    r.file = files;
    codegen_pack(&r.base, response);
    chassis_buf_fini(content);
}

static int read_file(struct codegen *g, const char *name, struct codegen_file *ret_file,
                     struct chassis_error *err)
{
    const Google__Protobuf__FileDescriptorProto *proto = codegen_find_file(g, name);
    if (proto == NULL) {
        chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "protoc did not send '%s'", name);
        return CHASSIS_INVALID_ARGUMENT;
    }
    codegen_file_init(g, proto, ret_file);
    int rc = codegen_read_bindings(g, ret_file, err);
    if (rc != 0 || (rc = codegen_read_api_options(g, ret_file, err)) != 0 ||
        (rc = codegen_read_rules(g, ret_file, err)) != 0) {
        chassis_error_wrap(err, "%s", name);
    }
    return rc;
}

static void write_code(struct codegen *g, struct chassis_buf *response, struct chassis_error *err)
{
    struct codegen_file file;
    if (codegen_check_message_styles(g, err) != 0 || message_code(g, response, err) != 0) {
        return;
    }
    for (size_t i = 0; i < g->request->n_file_to_generate; i++) {
        const Google__Protobuf__FileDescriptorProto *proto =
            codegen_find_file(g, g->request->file_to_generate[i]);
        if (proto != NULL) {
            codegen_warn(g, proto);
        }
    }
    for (size_t i = 0; g->services && i < g->request->n_file_to_generate &&
                       read_file(g, g->request->file_to_generate[i], &file, err) == 0;
         i++) {
        struct chassis_buf text = {0};
        codegen_warn_of_bindings(g, &file);
        codegen_header(g, &file, &text);
        add_file(g, file.base, ".chassis.h", &text, response);
        codegen_source(g, &file, &text);
        add_file(g, file.base, ".chassis.c", &text, response);
    }
}

/* One OpenAPI file for the services of all files. */
static void write_document(struct codegen *g, struct chassis_buf *response,
                           struct chassis_error *err)
{
    struct openapi_entry *entries = NULL;
    struct codegen_file file;
    size_t n = 0, cap = 0;
    for (size_t i = 0; i < g->request->n_file_to_generate &&
                       read_file(g, g->request->file_to_generate[i], &file, err) == 0;
         i++) {
        for (size_t s = 0; s < file.n_services; s++) {
            const struct chassis_openapi *api = codegen_openapi(g, &file, s);
            for (const struct chassis_openapi_operation *o = api->operations; o->rpc != NULL; o++) {
                entries = array_grow(entries, &cap, n + 1, sizeof *entries);
                entries[n++] = (struct openapi_entry){api, o, NULL};
            }
        }
    }
    struct chassis_buf text = {0};
    openapi_write((struct openapi_info){g->document, g->version != NULL ? g->version : "0", false},
                  entries, n, &text);
    add_file(g, g->document, ".openapi.json", &text, response);
    free(entries);
}

static void add_error(char *text, struct chassis_buf *response)
{
    Google__Protobuf__Compiler__CodeGeneratorResponse r =
        GOOGLE__PROTOBUF__COMPILER__CODE_GENERATOR_RESPONSE__INIT;
    r.error = text;
    codegen_pack(&r.base, response);
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        puts("protoc-gen-chassis " DRAFT_VERSION);
        return 0;
    }
    if (argc > 1) {
        fprintf(stderr,
                "usage: protoc --plugin=%s --chassis_out=OPTIONS:DIR FILE.proto\n"
                "options: " OPTIONS "\n",
                argv[0]);
        return 2;
    }
    struct chassis_buf input = {0}, response = {0};
    struct chassis_error err = {0};
    struct codegen g = {0};
    read_all(STDIN_FILENO, &input);
    Google__Protobuf__Compiler__CodeGeneratorRequest *request =
        google__protobuf__compiler__code_generator_request__unpack(NULL, input.len, input.data);
    if (request == NULL) {
        die("standard input holds no CodeGeneratorRequest: this is a plugin, run protoc");
    }
    g.request = request;
    chassis_arena_init(&g.arena, NULL, 0, 0);
    codegen_index_types(&g);
    if (parse_options(&g, &err) == 0 && codegen_refuse_groups(&g, &err) == 0) {
        (g.document != NULL ? write_document : write_code)(&g, &response, &err);
    }
    if (err.code != 0) {
        add_error(err.text, &response);
    }
    static const uint8_t proto3_optional[] = {0x10, 0x01}; /* supported_features */
    chassis_buf_append(&response, proto3_optional, sizeof proto3_optional);
    write_all(stdout, &response);
    google__protobuf__compiler__code_generator_request__free_unpacked(request, NULL);
    free(g.types);
    chassis_arena_fini(&g.arena);
    chassis_buf_fini(&input);
    chassis_buf_fini(&response);
    return 0;
}
