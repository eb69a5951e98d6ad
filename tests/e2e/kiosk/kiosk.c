/* Serves the folder $KIOSK in several ways, and says what it has read of a form. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <chassis/authenticator.h>
#include <chassis/chassis.h>
#include <chassis/files.h>
#include <chassis/forms.h>
#include <chassis/interceptor.h>
#include <chassis/web.h>

static const char *directory;
static char script[4000];

/* ---- files and compression ---- */

static void copy_to_header(struct chassis_call *call, const char *name)
{
    const char *value = chassis_http_query(call, name);
    if (value != NULL) {
        chassis_call_set_header(call, name, chassis_view_str(value));
    }
}

static void send_report(struct chassis_call *call, const struct chassis_http_request *request)
{
    copy_to_header(call, "content-type");
    copy_to_header(call, "etag");
    copy_to_header(call, "content-disposition");
    if (chassis_http_query(call, "save") != NULL) {
        chassis_http_set_download_name(call, chassis_http_query(call, "save"));
    }
    chassis_http_send_file(call, directory, chassis_http_query(call, "name"));
}

/* /marked/whole, /marked/sized and /marked/pieces set the parameters as headers and trailers. */
static void send_marked(struct chassis_call *call, const struct chassis_http_request *request)
{
    const struct chassis_view body = chassis_view_str("ab");
    copy_to_header(call, "early");
    chassis_call_set_trailer(call, "first", chassis_view_str("1"));
    if (strcmp(request->rest, "whole") == 0) {
        chassis_http_answer(call, 200, NULL, body);
        return;
    }
    if (strcmp(request->rest, "sized") == 0) {
        chassis_http_begin_sized(call, 200, NULL, body.len);
    } else {
        chassis_http_begin(call, 200, NULL);
    }
    copy_to_header(call, "early");
    copy_to_header(call, "late");
    if (chassis_http_query(call, "last") != NULL) {
        chassis_call_set_trailer(call, "last", chassis_view_str("2"));
    }
    (void)chassis_call_send_bytes(call, body);
    chassis_call_finish(call);
}

/* Tries to mark every answer that asks for it, whether it has begun or not. */
static void mark_at_end(struct chassis_call *call, int code, uint64_t duration_ns, void *data)
{
    if (chassis_http_query(call, "at-end") != NULL) {
        copy_to_header(call, "at-end");
        chassis_call_set_trailer(call, "at-end", chassis_view_str("1"));
    }
}

static void end_on_cancel(struct chassis_call *call, void *data)
{
    chassis_call_finish(call);
}

/* /gzip/whole, /gzip/sized, /gzip/pieces, /gzip/broken and /gzip/open answer with the request's body. */
static void echo_compressed(struct chassis_call *call, const struct chassis_http_request *request)
{
    copy_to_header(call, "etag");
    chassis_call_compress(call);
    if (strcmp(request->rest, "whole") == 0) {
        chassis_http_answer(call, 200, "text/plain", request->body);
        return;
    }
    if (strcmp(request->rest, "sized") == 0) {
        chassis_http_begin_sized(call, 200, "text/plain", request->body.len);
    } else {
        chassis_http_begin(call, 200, "text/plain");
    }
    for (size_t at = 0; at < request->body.len; at += 1000) {
        size_t left = request->body.len - at;
        chassis_call_send_bytes(call,
                                chassis_view(request->body.data + at, left < 1000 ? left : 1000));
    }
    if (strcmp(request->rest, "broken") == 0) {
        chassis_call_fail(call, CHASSIS_ABORTED, "as asked");
    } else if (strcmp(request->rest, "open") == 0) {
        chassis_call_on_cancel(call, end_on_cancel, NULL);
    } else {
        chassis_call_finish(call);
    }
}

/* ---- forms ---- */

/* Percent-encodes the bytes, and appends a space. */
static void append_word(struct chassis_buf *out, struct chassis_view word)
{
    for (size_t i = 0; i < word.len; i++) {
        uint8_t c = word.data[i];
        chassis_buf_printf(out, c > ' ' && c < 127 && c != '%' ? "%c" : "%%%02X", c);
    }
    chassis_buf_append_byte(out, ' ');
}

/* A line for each part: NAME FILENAME TYPE VALUE BYTES. */
static void list_parts(struct chassis_call *call, const struct chassis_form *form)
{
    struct chassis_buf out = {0};
    for (size_t i = 0; i < form->n_parts; i++) {
        const struct chassis_form_part *part = &form->parts[i];
        append_word(&out, chassis_view_str(part->name));
        append_word(&out, chassis_view_str(part->filename != NULL ? part->filename : "-"));
        append_word(&out, chassis_view_str(part->content_type));
        append_word(&out, part->value);
        chassis_buf_printf(&out, "%" PRIu64 "\n", part->bytes);
    }
    chassis_counter_add(chassis_call_data(call), 1);
    chassis_http_answer(call, 200, "text/plain", chassis_buf_view(&out));
    chassis_buf_fini(&out);
}

static void read_by_name(struct chassis_call *call, const struct chassis_http_request *request)
{
    const struct chassis_form *form = chassis_form_read(call);
    if (form != NULL) {
        const struct chassis_form_part *file = chassis_form_file(form, request->rest);
        chassis_http_answer(
            call, 200, file != NULL ? "image/png" : "text/plain",
            file != NULL ? file->value : chassis_view_str(chassis_form_value(form, request->rest)));
    }
}

/* Part N of a form is written to the file N. */
struct upload {
    FILE *file;
    char path[400];
};

static void discard_file(struct chassis_call *call, void *data)
{
    struct upload *upload = data;
    if (upload->file != NULL) {
        fclose(upload->file);
        remove(upload->path);
    }
}

static void create_file(struct chassis_call *call, const struct chassis_form *form,
                        const struct chassis_form_part *file)
{
    struct upload *upload = chassis_call_state(call);
    snprintf(upload->path, sizeof upload->path, "%s/%zu", directory, form->n_parts - 1);
    upload->file = strcmp(file->name, "unwanted") != 0 ? fopen(upload->path, "wbe") : NULL;
    chassis_call_on_end(call, discard_file, upload);
    if (upload->file == NULL) {
        chassis_call_fail(call, CHASSIS_ALREADY_EXISTS, "not this file");
    }
}

static void write_piece(struct chassis_call *call, struct chassis_view piece)
{
    struct upload *upload = chassis_call_state(call);
    fwrite(piece.data, 1, piece.len, upload->file);
}

static void close_file(struct chassis_call *call)
{
    struct upload *upload = chassis_call_state(call);
    int rc = fclose(upload->file) == 0 ? 0 : -errno;
    upload->file = NULL;
    if (rc != 0) {
        chassis_call_fail(call, rc, "write the file");
    }
}

static void skip_piece(struct chassis_call *call, struct chassis_view piece)
{
}

/* Saves the file "f" in the directory of the cookie "to", or else in the folder. */
static void save_file(struct chassis_call *call, const struct chassis_form *form)
{
    struct chassis_error err;
    const char *to = chassis_cookie_get(call, "to");
    if (chassis_form_save(call, chassis_form_file(form, "f"), to != NULL ? to : directory,
                          chassis_http_parameter(call, "name"), &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    list_parts(call, form);
}

/* ---- the service ---- */

static int believe_header(struct chassis_call *call, struct chassis_json *claims, void *data,
                          struct chassis_error *err)
{
    const char *scope = chassis_call_metadata(call, "x-scope");
    if (scope != NULL) {
        chassis_json_add_text(claims, "sub", "ann");
        chassis_json_add_text(claims, "scope", scope);
    }
    return 0;
}

void kiosk_setup(struct chassis *c, const char *folder)
{
    static const struct chassis_web_file embedded = {"/embedded.js", "text/javascript", script,
                                                     sizeof script};
    const struct chassis_folder folders[] = {
        {"/web", folder, .fallback = NULL},
        {"/app/", folder, .fallback = "index.html", .cache_control = "max-age=60"},
        {"/users", folder, .untrusted = true},
        {"/staff/web", folder, .scope = "staff"},
    };
    static const struct chassis_http_route routes[] = {
        {"GET", "/report", .handle = send_report},
        {"POST", "/report", .handle = send_report, .runs_on = CHASSIS_ON_LOOP},
        {"GET", "/staff/report", .handle = send_report, .scope = "staff"},
        {"POST", "/staff/report", .handle = send_report, .scope = "staff"},
        {"PUT", "/staff/report", .handle = send_report, .scope = "staff", .any_origin = true},
        {"GET", "/marked", .handle = send_marked},
        {"POST", "/app/login", .handle = send_report},
        {"POST", "/web/login", .handle = send_report},
        {"POST", "/gzip", .handle = echo_compressed},
        {"POST", "/named", .handle = read_by_name},
    };
    struct chassis_form_route forms[] = {
        {.path = "/form"},
        {"/store", .file_begin = create_file, .file_piece = write_piece, .file_end = close_file,
         .state_bytes = sizeof(struct upload)},
        {"/count", .file_piece = skip_piece, .body_bytes_max = UINT64_MAX},
        {"/tight", .file_piece = skip_piece, .body_bytes_max = 5000, .memory_bytes_max = 1000,
         .parts_max = 3},
        {"/loose", .method = "PUT", .binary_fields = true, .any_origin = true},
        {"/staff/form", .scope = "staff"},
        {"/save/{name}", save_file, .upload_directory = folder},
    };
    struct chassis_counter *handled =
        chassis_counter("kiosk_forms_total", "Forms handled.", NULL, 0);
    directory = folder;
    memset(script, ';', sizeof script);
    chassis_with_client_application(c, &embedded, 1);
    chassis_with_interceptor(c, &(struct chassis_interceptor){.name = "mark", .end = mark_at_end});
    for (size_t i = 0; i < sizeof folders / sizeof *folders; i++) {
        chassis_with_folder(c, &folders[i]);
    }
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        chassis_with_http_route(c, &routes[i]);
    }
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        forms[i].handle = forms[i].handle != NULL ? forms[i].handle : list_parts;
        forms[i].data = handled;
        chassis_with_form_route(c, &forms[i]);
    }
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("kiosk", argc, argv);
    const char *folder = getenv("KIOSK");
    kiosk_setup(c, folder != NULL ? folder : "web");
    if (getenv("KIOSK_AUTHENTICATES") != NULL) {
        chassis_with_authenticator(c, believe_header, NULL);
    }
    return chassis_run(c);
}
