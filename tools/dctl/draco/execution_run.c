/* dctl executions run, create, continue, get: the commands that move files. */
#include <errno.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chassis/uuid.h>

#include "base/json_text.h"
#include "draco.h"
#include "extension/object.h"

enum { OBJECTS_MAX = 128 };

/* Arguments of the form NAME=FILE. */
struct files {
    char *names[OBJECTS_MAX];
    const char *paths[OBJECTS_MAX]; /* NULL: only a name was given */
    size_t n;
    struct chassis_shares shares;
};

static char *name_of(struct dctl *d, const char *word)
{
    return chassis_arena_strndup(&d->arena, word, strcspn(word, "="));
}

static void files_add(struct dctl *d, struct files *files, const char *word)
{
    const char *equals = strchr(word, '=');
    files->names[files->n] = name_of(d, word);
    files->paths[files->n++] = equals != NULL ? equals + 1 : NULL;
}

static bool files_have(const struct files *files, const char *name)
{
    size_t i = 0;
    while (i < files->n && strcmp(files->names[i], name) != 0) {
        i++;
    }
    return i < files->n;
}

static bool defines(EXT(Object) **objects, size_t n, const char *name)
{
    while (n != 0 && strcmp(objects[n - 1]->name, name) != 0) {
        n--;
    }
    return n != 0;
}

/* ---- files ---- */

int dctl_shares(struct dctl *d, struct chassis_shares *ret_shares)
{
    struct chassis_error err;
    ret_shares->items = (const char *const *)dctl_fields(d, "share", &ret_shares->n);
    return chassis_shares_check(*ret_shares, &err) == 0 ? DCTL_OK
                                                        : dctl_usage(d, "--share: %s", err.text);
}

/* NULL: the execution offers none. */
static const EXT(Object) *object_of(const EXT(Execution) *e, const char *name, bool upload)
{
    for (size_t i = 0; i < (upload ? e->n_input_objects : e->n_output_objects); i++) {
        const char *key = upload ? e->input_objects[i]->key : e->output_objects[i]->key;
        const EXT(Object) *o = upload ? e->input_objects[i]->value : e->output_objects[i]->value;
        if (o != NULL && strcmp(key, name) == 0) {
            return o;
        }
    }
    return NULL;
}

static int transfer(const struct dctl *d, const EXT(Execution) *e, const struct files *files,
                    bool upload, struct chassis_error *err)
{
    void (*before)(int) = signal(SIGPIPE, SIG_IGN); /* a server may close a TLS connection early */
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < files->n; i++) {
        const EXT(Object) *o = object_of(e, files->names[i], upload);
        struct chassis_object_transfer t = {.name = files->names[i],
                                            .path = files->paths[i],
                                            .upload = upload,
                                            .tls = dctl_tls(),
                                            .patience_ms = dctl_call_options(d, 0).timeout_ms,
                                            .bytes_max = chassis_object_limit(o),
                                            .shares = files->shares};
        if (t.path != NULL && o != NULL) {
            t.accessor = upload ? o->to_upload : o->to_download;
            rc = chassis_object_transfer(&t, err);
        } else if (t.path != NULL) {
            rc = chassis_error_set(err, CHASSIS_NOT_FOUND, "the execution is %s and %s '%s'",
                                   e->status, upload ? "waits for no input" : "has no output",
                                   t.name);
        }
    }
    signal(SIGPIPE, before);
    return rc;
}

/* Uploads and continues. `execution` becomes the new state. */
static int provide(struct dctl *d, EXT(Execution) **execution, struct files *inputs,
                   struct chassis_error *err)
{
    EXT(ContinueRequest) req = EXT_INIT(CONTINUE_REQUEST);
    req.execution_id = (*execution)->execution_id;
    req.provided_objects = inputs->names;
    req.n_provided_objects = inputs->n;
    int rc = transfer(d, *execution, inputs, true, err);
    return rc != 0 ? rc
                   : DCTL_CALL(d, extensions_execution_service_continue, dctl_request_id(d), &req,
                               execution, err);
}

/* ---- creating ---- */

struct order {
    EXT(Request) request;
    const EXT(Extension) *extension;
    struct files inputs, outputs;
    bool wait;
};

/* Mistakes are found before anything is created. A name that is both is first the input. */
static int read_files(struct dctl *d, const EXT(Version) *v, char **words, struct order *o,
                      struct chassis_error *err)
{
    for (; *words != NULL; words++) {
        const char *name = name_of(d, *words), *path = *words + strlen(name);
        bool input =
            defines(v->input_objects, v->n_input_objects, name) && !files_have(&o->inputs, name);
        if (*path++ != '=' || *path == '\0') {
            return dctl_usage(d, "'%s' is not NAME=FILE", *words);
        }
        if (!input && !(o->wait && defines(v->output_objects, v->n_output_objects, name))) {
            return files_have(&o->inputs, name)
                       ? dctl_usage(d, "input '%s' is given twice", name)
                       : dctl_usage(d, "version %s has no %s '%s'; dctl extensions get lists them",
                                    v->version, o->wait ? "input or output" : "input", name);
        }
        if (input && access(path, R_OK) != 0) {
            return chassis_error_code(err, -errno, "read '%s'", path);
        }
        struct stat file;
        if (input && stat(path, &file) == 0 && !S_ISREG(file.st_mode)) {
            return dctl_usage(d, "input '%s': '%s' is not a regular file", name, path);
        }
        files_add(d, input ? &o->inputs : &o->outputs, *words);
    }
    for (size_t i = 0; i < v->n_input_objects && (o->wait || o->inputs.n != 0); i++) {
        const char *name = v->input_objects[i]->name;
        if (v->input_objects[i]->is_required && !files_have(&o->inputs, name)) {
            return dctl_usage(d, "input '%s' is required: add %s=FILE", name, name);
        }
    }
    return DCTL_OK;
}

int dctl_request_read(struct dctl *d, EXT(Request) *req, struct chassis_error *err)
{
    struct chassis_view data;
    char **properties = dctl_fields(d, "property", &req->n_properties);
    req->properties = chassis_arena_alloc(&d->arena, DCTL_GIVEN_MAX * sizeof(void *));
    for (size_t i = 0; i < req->n_properties; i++) {
        EXT(Request__PropertiesEntry) *entry = chassis_arena_alloc(&d->arena, sizeof *entry);
        char *equals = strchr(properties[i], '=');
        if (equals == NULL) {
            return dctl_usage(d, "--property takes KEY=VALUE, not '%s'", properties[i]);
        }
        draft__extensions__v1__request__properties_entry__init(entry);
        entry->key = name_of(d, properties[i]);
        entry->value = equals + 1;
        req->properties[i] = entry;
    }
    if (dctl_flag(d, "data")) {
        if (dctl_read_text(d, dctl_string(d, "data"), &data, err) != 0) {
            return err->code;
        }
        if (data.len == 0) {
            return dctl_usage(d, "--data '%s' is empty", dctl_string(d, "data"));
        }
        req->request_data = chassis_arena_strndup(&d->arena, data.data, data.len);
    }
    req->profile_name = dctl_field(d, "profile");
    req->priority = dctl_field(d, "priority");
    req->attempts = (uint32_t)dctl_number(d, "attempts", 0);
    req->retry_pause = dctl_field(d, "retry-pause");
    req->retry_backoff = dctl_field(d, "retry-backoff");
    req->retry_pause_max = dctl_field(d, "retry-pause-max");
    req->retry_jitter = (uint32_t)dctl_number(d, "retry-jitter", 0);
    req->retry_failures = dctl_flag(d, "retry-failures");
    if (dctl_flag(d, "attempts") && dctl_number(d, "attempts", 0) == 0) {
        return dctl_usage(d, "--attempts takes 1 to 100; 1 is no repetition");
    }
    return dctl_check_32_bits(d, (const char *const[]){"attempts", "retry-jitter", NULL});
}

static int read_options(struct dctl *d, EXT(Request) *req, struct chassis_error *err)
{
    int rc = dctl_request_read(d, req, err);
    if (rc != 0) {
        return rc;
    }
    if (dctl_flag(d, "at")) {
        req->start_at = chassis_message_new(&d->arena, &google__protobuf__timestamp__descriptor);
        if (!text_parse_timestamp(chassis_view_str(dctl_string(d, "at")), &req->start_at->seconds,
                                  &req->start_at->nanos)) {
            return dctl_usage(
                d, "--at takes a time such as 2030-03-17T17:45:00Z or 2030-03-17T18:45:00+01:00");
        }
    }
    req->delay = dctl_field(d, "delay");
    req->validate_only = dctl_flag(d, "validate");
    req->idempotency_key = dctl_field(d, "idempotency-key");
    if (req->idempotency_key[0] == '\0') { /* with a key the call may be repeated */
        if (dctl_string(d, "idempotency-key") != NULL) {
            fputs("dctl: warning: the idempotency key is empty, so each such command creates "
                  "another execution\n",
                  d->err);
        }
        req->idempotency_key = chassis_arena_alloc(&d->arena, CHASSIS_UUID_SIZE);
        chassis_uuid(req->idempotency_key);
    }
    return DCTL_OK;
}

static int read_order(struct dctl *d, char **argv, struct order *o, struct chassis_error *err)
{
    EXT(Extension) *extension;
    int rc = dctl_shares(d, &o->inputs.shares);
    o->outputs.shares = o->inputs.shares;
    rc = rc != 0 ? rc : read_options(d, &o->request, err);
    rc = rc != 0 ? rc : dctl_extension_get(d, argv[0], &extension, err);
    if (rc != 0) {
        return rc;
    }
    const EXT(Version) *version = dctl_extension_version(extension, dctl_field(d, "version"), err);
    if (version == NULL) {
        return err->code;
    }
    o->extension = extension;
    o->request.extension_id = extension->id;
    o->request.extension_version_id = version->id;
    rc = read_files(d, version, argv + 1, o, err);
    if (rc == 0 && dctl_field(d, "idempotency-key")[0] != '\0' && version->n_input_objects != 0 &&
        (o->wait || o->inputs.n != 0)) {
        rc = dctl_files_digest(d, o->inputs.names, o->inputs.paths, o->inputs.n,
                               &o->request.input_digest, err);
    }
    return rc;
}

static int finish(struct dctl *d, EXT(Execution) *e, const struct order *o,
                  struct chassis_error *err)
{
    if (e->token != NULL) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "in Direct mode the client calls the extension itself; use dctl executions create");
    }
    int rc = dctl_execution_wait(d, e->execution_id, err);
    if (rc == CHASSIS_DEADLINE_EXCEEDED) {
        return chassis_error_set(err, rc,
                                 "--timeout has passed, but the execution goes on; dctl agents "
                                 "list shows who could run it");
    }
    rc = rc != 0 ? rc : dctl_execution_get(d, e->execution_id, &e, err);
    if (rc != 0) {
        return rc;
    }
    dctl_execution_print(d, e);
    rc = dctl_execution_outcome(e, err);
    return rc != 0 || o->request.validate_only ? rc : transfer(d, e, &o->outputs, false, err);
}

/* Without --version, the key may have been used while another version was the newest. */
static int create(struct dctl *d, const struct order *o, EXT(Execution) **ret_execution,
                  struct chassis_error *err)
{
    const struct chassis_call_options repeatable = {.idempotent = true};
    EXT(Request) req = o->request;
    size_t n_versions = dctl_field(d, "version")[0] == '\0' ? o->extension->n_versions : 0;
    int rc =
        DCTL_CALL(d, extensions_execution_service_create, &repeatable, &req, ret_execution, err);
    for (size_t i = 0; rc == CHASSIS_ALREADY_EXISTS && i < n_versions; i++) {
        struct chassis_error other = {0};
        req.extension_version_id = o->extension->versions[i]->id;
        rc = DCTL_CALL(d, extensions_execution_service_create, &repeatable, &req, ret_execution,
                       &other);
        if (rc != CHASSIS_ALREADY_EXISTS) {
            *err = other;
        }
    }
    return rc;
}

/* A command with the same key and files may provide them first. */
static int provide_once(struct dctl *d, EXT(Execution) **execution, struct order *o,
                        struct chassis_error *err)
{
    struct chassis_error ignored = {0};
    char *id = (*execution)->execution_id;
    int rc = provide(d, execution, &o->inputs, err);
    if (rc == 0 || o->request.input_digest[0] == '\0' ||
        dctl_execution_get(d, id, execution, &ignored) != 0 ||
        strcmp((*execution)->status, "PendingInputObjects") == 0 ||
        strcmp((*execution)->input_digest, o->request.input_digest) != 0) {
        return rc;
    }
    chassis_error_clear(err);
    return 0;
}

static int cmd_create_or_run(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct order o = {.request = EXT_INIT(REQUEST),
                      .wait = strcmp(d->command->name, "executions run") == 0};
    EXT(Execution) *e;
    int rc = read_order(d, argv, &o, err);
    if (rc != 0) {
        return rc;
    }
    if (create(d, &o, &e, err) != 0) {
        return err->code;
    }
    if (o.wait || o.inputs.n != 0) {
        dctl_printf(d->err, "execution %s\n", e->execution_id);
        bool pending = strcmp(e->status, "PendingInputObjects") == 0;
        if (pending && provide_once(d, &e, &o, err) != 0) {
            return err->code;
        }
        if (!pending && strcmp(e->input_digest, o.request.input_digest) != 0) {
            fputs("dctl: warning: the idempotency key was used before, and Draco cannot tell "
                  "whether with these files; the result is that of the earlier ones\n",
                  d->err);
        }
    }
    return o.wait ? finish(d, e, &o, err) : dctl_execution_print(d, e);
}

static int cmd_continue_or_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct files files = {0};
    bool get = strcmp(d->command->name, "executions get") == 0;
    EXT(Execution) *e;
    for (int i = 1; i < argc; i++) {
        if (get && strchr(argv[i], '=') == NULL) {
            return dctl_usage(d, "'%s' is not OUTPUT=FILE", argv[i]);
        }
        files_add(d, &files, argv[i]);
    }
    int rc = dctl_shares(d, &files.shares);
    rc = rc != 0 ? rc : dctl_execution_get(d, argv[0], &e, err);
    rc = rc != 0 ? rc : get ? transfer(d, e, &files, false, err) : provide(d, &e, &files, err);
    return rc != 0 ? rc : dctl_execution_print(d, e);
}

/* clang-format off */
static const struct dctl_option options[] = {
    DCTL_REQUEST_OPTIONS,
    {"delay", 0, DCTL_STRING, "TIME", "Do not start before so much time has passed: 90s, 2h, 7d.", NULL, false},
    {"at", 0, DCTL_STRING, "TIMESTAMP", "Do not start before this time, YYYY-MM-DDThh:mm:ssZ, within 366 days.", NULL, false},
    {"idempotency-key", 0, DCTL_STRING, "KEY", "Requests with one key create one execution.", NULL, false},
    {"validate", 0, DCTL_FLAG, NULL, "Only ask the extension whether the request is valid.", NULL, false},
    DCTL_SHARE_OPTION,
    {0},
};
static const struct dctl_option file_options[] = {DCTL_SHARE_OPTION, {0}};

const struct dctl_command dctl_execution_run_commands[] = {
    {"executions run", "NAME|ID [OBJECT=FILE…]", "Upload inputs, execute, wait, download outputs.",
     "dctl executions run pdf original=report.docx pdf=report.pdf\n"
     "The exit code is 1 unless the execution succeeds. If dctl ends early, the execution goes on.",
     1, 1 + OBJECTS_MAX, options, cmd_create_or_run},
    {"executions create", "NAME|ID [INPUT=FILE…]", "Create an execution and do not wait for it.",
     "Without files, an execution that has inputs waits for dctl executions continue.",
     1, 1 + OBJECTS_MAX, options, cmd_create_or_run},
    {"executions continue", "ID [INPUT[=FILE]…]", "Upload inputs and queue the execution.",
     "An input without a file was uploaded in another way.", 1, 1 + OBJECTS_MAX, file_options,
     cmd_continue_or_get},
    {"executions get", "ID [OUTPUT=FILE…]", "Show an execution and download outputs.", NULL,
     1, 1 + OBJECTS_MAX, file_options, cmd_continue_or_get},
    {0},
};
/* clang-format on */
