/* The files of the page. They hold no data, so they need no session. */
#include <stdio.h>

#include "base/array.h"
#include "base/hash.h"
#include "console/rpc/rpc.h"
#include "os/disk.h"

enum { FILE_BYTES_MAX = 16 << 20 };

/* The build makes them from web/ and login/. */
extern const struct chassis_web_file console_web_files[];
extern const size_t console_web_n_files;

static const char *const headers[][2] = {
    {"content-security-policy", "default-src 'self'; img-src 'self' data:; object-src 'none'; "
                                "base-uri 'none'; form-action 'self'; frame-ancestors 'none'"},
    {"x-content-type-options", "nosniff"},
    {"referrer-policy", "same-origin"},
    {"cache-control", "no-cache"},
};

static const char *const types[][2] = {
    {".html", "text/html; charset=utf-8"},
    {".js", "text/javascript; charset=utf-8"},
    {".css", "text/css; charset=utf-8"},
    {".svg", "image/svg+xml"},
    {".png", "image/png"},
};

static bool find_embedded(const char *path, struct chassis_web_file *ret_file)
{
    for (size_t i = 0; i < console_web_n_files; i++) {
        if (strcmp(console_web_files[i].path, path) == 0) {
            *ret_file = console_web_files[i];
            return true;
        }
    }
    return false;
}

/* Only the kinds of files that a page has, and nothing hidden or above the directory. */
static bool read_file(const char *directory, const char *path, struct chassis_buf *content,
                      struct chassis_web_file *ret_file)
{
    const char *ending = strrchr(path, '.'), *type = NULL;
    for (size_t i = 0; ending != NULL && i < ARRAY_LEN(types); i++) {
        type = strcmp(ending, types[i][0]) == 0 ? types[i][1] : type;
    }
    if (type == NULL || strstr(path, "/.") != NULL) {
        return false;
    }
    struct chassis_buf name = {0};
    struct chassis_error ignored = {0};
    chassis_buf_printf(&name, "%s%s", directory, path);
    int rc = chassis_disk_read_file(chassis_disk_posix(), (const char *)name.data, FILE_BYTES_MAX,
                                    content, &ignored);
    chassis_buf_fini(&name);
    *ret_file = (struct chassis_web_file){path, type, content->data, content->len};
    return rc == 0;
}

static void send_file(struct chassis_call *call, const struct chassis_web_file *file)
{
    char etag[32];
    snprintf(etag, sizeof etag, "\"%016llx\"",
             (unsigned long long)chassis_fnv1a(file->data, file->len));
    for (size_t i = 0; i < ARRAY_LEN(headers); i++) {
        chassis_call_set_header(call, headers[i][0], chassis_view_str(headers[i][1]));
    }
    chassis_call_set_header(call, "etag", chassis_view_str(etag));
    const char *known = chassis_call_metadata(call, "if-none-match");
    bool same = known != NULL && strstr(known, etag) != NULL;
    /* A 304 has the length of a 200. The HTTP server leaves its body out. */
    chassis_http_answer(call, same ? 304 : 200, file->content_type,
                        chassis_view(file->data, file->len));
}

static void handle(struct chassis_call *call, const struct chassis_http_request *request)
{
    const struct console *console = chassis_call_data(call);
    const char *path = strcmp(request->path, "/") == 0        ? "/index.html"
                       : strcmp(request->path, "/login") == 0 ? "/login.html"
                                                              : request->path;
    struct chassis_web_file file;
    struct chassis_buf content = {0};
    bool from_disk = console->files != NULL && strncmp(path, "/login.", 7) != 0;
    if (from_disk ? read_file(console->files, path, &content, &file) : find_embedded(path, &file)) {
        send_file(call, &file);
    } else {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "the console has no file '%.200s'", path);
    }
    chassis_buf_fini(&content);
}

struct chassis_http_route console_files_route(struct console *console)
{
    return (struct chassis_http_route){
        .method = "GET", .path = "/", .handle = handle, .data = console};
}
