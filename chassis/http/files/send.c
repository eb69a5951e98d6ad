/* Answers a route's call with a file. The call ends at once: a small file is its whole answer, and a
 * large one is left to the connection. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/hex.h"
#include "base/percent.h"
#include "http/date.h"
#include "http/files/conditions.h"
#include "http/files/files.h"
#include "http/files/names.h"
#include "http/internal.h"
#include "http/protocols/gzip.h"
#include "rpc/call_impl.h"

enum { SMALL_BYTES = 16 << 10, ETAG_SIZE = sizeof "\"0123456789abcdef\"" };

struct sending {
    struct chassis_call *call;
    struct http_exchange *x;
    const struct chassis_folder *folder;
    const char *name;
    struct http_open_file file;
    bool is_gzip, has_gzip; /* whether it is NAME.gz; whether the client may have begun with that */
    bool is_fallback;
    struct http_representation representation;
    char etag[ETAG_SIZE];
};

/* ---- the representation ---- */

/* A time in whole seconds comes from an archive, where two versions may have the same one. The time of
 * unpacking tells them apart. Other copies keep their tag from machine to machine. */
static uint64_t hash_times(const struct stat *st, bool is_gzip)
{
    struct timespec changed = st->st_mtim.tv_nsec != 0 ? st->st_mtim : st->st_ctim;
    const int64_t identity[] = {st->st_size, st->st_mtime, changed.tv_sec, changed.tv_nsec,
                                is_gzip};
    return chassis_fnv1a(identity, sizeof identity);
}

/* The files of a release get their tag from their content, so that all instances agree. */
static void make_etag(const struct sending *s, const struct http_open_file *file, bool is_gzip,
                      char etag[ETAG_SIZE])
{
    uint64_t hash;
    if (!http_is_in_release(s->folder->directory) || !http_hash_content(file, &hash)) {
        hash = hash_times(&file->st, is_gzip);
    }
    etag[0] = '"';
    stpcpy(hex_encode(&hash, sizeof hash, etag + 1), "\"");
}

/* Replaces the file and its tag by those of NAME.gz, if the request may get that. */
static void prefer_gzip(struct sending *s)
{
    struct http_open_file packed;
    if (s->folder->untrusted ||
        !http_accepts_gzip(chassis_call_metadata(s->call, "accept-encoding")) ||
        http_open_beneath(s->folder->directory, s->name, ".gz", &packed) != 0) {
        return;
    }
    s->has_gzip = http_is_gzip_of(&packed, &s->file);
    if (s->has_gzip) {
        make_etag(s, &packed, true, s->etag);
        s->is_gzip = http_may_select_gzip(chassis_call_metadata(s->call, "range"),
                                          chassis_call_metadata(s->call, "if-range"),
                                          chassis_call_metadata(s->call, "if-match"), s->etag);
    }
    close(s->is_gzip ? s->file.fd : packed.fd);
    if (s->is_gzip) {
        s->file = packed;
    }
}

static void describe_file(struct sending *s)
{
    const struct chassis_pair *own = http_find_answer_header(s->call, "etag");
    int64_t now_s = time(NULL), modified_s = s->file.st.st_mtime;
    if (own == NULL) { /* the handler's tag cannot stand for NAME.gz too */
        prefer_gzip(s);
    }
    if (own == NULL && !s->is_gzip) {
        make_etag(s, &s->file, false, s->etag);
    }
    s->representation = (struct http_representation){
        .size = (uint64_t)s->file.st.st_size,
        .etag = own != NULL && own->value.len != 0 ? (const char *)own->value.data : s->etag,
        .modified_s = modified_s > HTTP_FIXED_TIME_MAX_S ? MIN(modified_s, now_s) : 0,
        .has_weak_date = s->has_gzip || modified_s >= now_s};
}

/* The conditions of other methods are about what the handler has changed, not about its answer. */
static struct http_selection select_bytes(const struct sending *s)
{
    const struct http_exchange *x = s->x;
    struct http_conditions conditions = {.of = &s->representation};
    size_t n_headers = http_is_get(x) ? x->n_headers : 0;
    for (size_t i = 0; i < n_headers; i++) {
        http_conditions_add(&conditions, x->headers[i].key, (const char *)x->headers[i].value.data);
    }
    return http_conditions_evaluate(&conditions, http_has_method(x, "HEAD"));
}

/* ---- the answer ---- */

static void add_default(const struct sending *s, struct chassis_buf *headers, const char *name,
                        const char *value)
{
    if (http_find_answer_header(s->call, name) == NULL) {
        http_pairs_add(headers, name, value);
    }
}

static void list_headers(const struct sending *s, struct http_selection selection,
                         struct chassis_buf *headers)
{
    const struct http_exchange *x = chassis_call_transport(s->call);
    const char *cache_control = s->folder->cache_control;
    const char *usual = x->is_private ? "no-store" : "no-cache";
    char date[HTTP_DATE_SIZE], range[HTTP_CONTENT_RANGE_SIZE];
    add_default(s, headers, "etag", s->etag);
    add_default(s, headers, "cache-control", cache_control != NULL ? cache_control : usual);
    http_pairs_add(headers, "vary", s->is_fallback ? "Accept, Accept-Encoding" : "Accept-Encoding");
    if (s->folder->untrusted) {
        http_pairs_add(headers, "content-security-policy",
                       "sandbox allow-same-origin; connect-src 'none'");
    }
    if (selection.status == 304) {
        return;
    }
    add_default(s, headers, "content-type", http_media_type(s->name));
    add_default(s, headers, "accept-ranges", "bytes");
    if (s->representation.modified_s != 0) {
        http_date_format(s->representation.modified_s, date);
        add_default(s, headers, "last-modified", date);
    }
    if (s->is_gzip) {
        http_pairs_add(headers, "content-encoding", "gzip");
    }
    if (http_format_content_range(selection, s->representation.size, range)) {
        http_pairs_add(headers, "content-range", range);
    }
}

static void refuse_request(const struct sending *s, struct http_selection selection)
{
    char range[HTTP_CONTENT_RANGE_SIZE];
    uint64_t size = s->representation.size;
    s->x->error_status = selection.status;
    if (http_format_content_range(selection, size, range)) {
        chassis_call_set_header(s->call, "content-range", chassis_view_str(range));
        chassis_call_fail(s->call, CHASSIS_OUT_OF_RANGE, "the file has only %" PRIu64 " bytes",
                          size);
    } else {
        chassis_call_fail(s->call, CHASSIS_FAILED_PRECONDITION, "the file has changed");
    }
}

/* The text names the request's path. Where the files lie is not the client's business. */
static void fail_call(const struct sending *s, int rc)
{
    if (rc == -ENOENT || rc == -EISDIR) {
        chassis_call_fail(s->call, CHASSIS_NOT_FOUND, "no such file: '%.200s'", s->x->path);
        return;
    }
    int code = rc == -EACCES || rc == -EPERM ? CHASSIS_PERMISSION_DENIED : CHASSIS_INTERNAL;
    if (rc == -EMFILE || rc == -ENFILE) {
        rpc_note_refused_connection(s->call->server); /* stalled readers now have to give way */
        code = CHASSIS_UNAVAILABLE;
    }
    chassis_call_fail(s->call, code, "the service cannot read '%.200s': %s", s->x->path,
                      chassis_status_text(rc));
}

static int send_selection(struct sending *s, struct http_selection selection)
{
    uint8_t content[SMALL_BYTES];
    struct chassis_view whole = {0};
    struct http_route_answer answer = {.status = selection.status, .bytes = selection.bytes};
    bool has_body = selection.status != 304 && strcmp(s->x->method, "HEAD") != 0;
    if (has_body && selection.bytes <= sizeof content) {
        whole = chassis_view(content, (size_t)selection.bytes);
        ssize_t n = pread(s->file.fd, content, whole.len, (off_t)selection.offset);
        if (n != (ssize_t)whole.len) {
            return n < 0 ? -errno : -ENODATA;
        }
    } else if (has_body) {
        answer.source = http_file_source_new(s->x, &s->file, selection.offset, selection.bytes);
        if (answer.source == NULL) {
            return -EMFILE;
        }
    }
    answer.in_pieces = whole.data == NULL;
    list_headers(s, selection, &answer.headers);
    http_route_set_answer(s->call, &answer);
    s->call->bytes_out += answer.source != NULL ? selection.bytes : 0;
    chassis_call_reply_bytes(s->call, whole);
    return 0;
}

/* Ends the call, unless it returns an error. */
static int send_file(struct sending *s, const char *name)
{
    int rc = 0;
    s->name = name;
    CHASSIS_TRY(http_open_beneath(s->folder->directory, name, "", &s->file));
    describe_file(s);
    struct http_selection selection = select_bytes(s);
    if (selection.status >= 400) {
        refuse_request(s, selection);
    } else {
        rc = send_selection(s, selection);
    }
    if (s->file.fd >= 0) {
        close(s->file.fd);
    }
    return rc;
}

void chassis_http_send_file(struct chassis_call *call, const char *directory, const char *name)
{
    if (!http_route_may_answer(call, 200)) {
        chassis_call_finish(call); /* reports the mistake */
        return;
    }
    const struct chassis_folder folder = {.directory =
                                              http_locate_directory(directory, &call->arena)};
    struct sending s = {.call = call, .x = chassis_call_transport(call), .folder = &folder};
    int rc = name != NULL ? send_file(&s, name) : -ENOENT;
    if (rc != 0) {
        fail_call(&s, rc);
    }
}

/* ---- folders ---- */

/* Adds the slash that an index page's links need. The location is relative, so it holds behind a proxy
 * that changes the prefix, and cannot name another host. */
static void redirect_to_folder(const struct sending *s)
{
    const struct http_exchange *x = s->x;
    struct chassis_buf location = {0};
    percent_encode(chassis_view_str(strrchr(x->path, '/') + 1), PERCENT_UNRESERVED, &location);
    chassis_buf_append_byte(&location, '/');
    for (size_t i = 0; i < x->n_query; i++) {
        chassis_buf_append_byte(&location, i == 0 ? '?' : '&');
        percent_encode(chassis_view_str(x->query[i].name), PERCENT_UNRESERVED, &location);
        chassis_buf_append_str(&location, x->query[i].value != NULL ? "=" : "");
        percent_encode(chassis_view_str(x->query[i].value), PERCENT_UNRESERVED, &location);
    }
    chassis_call_set_header(s->call, "location", chassis_buf_view(&location));
    chassis_buf_fini(&location);
    chassis_http_answer(s->call, 301, NULL, chassis_view(NULL, 0));
}

static int send_index(struct sending *s, const char *folder_name)
{
    const char *name = chassis_arena_printf(&s->call->arena, "%sindex.html", folder_name);
    return name != NULL ? send_file(s, name) : -ENOMEM;
}

/* Fails the call, and tells the folder's check if the directory or its disk is at fault. */
static void fail_in_folder(const struct sending *s, struct http_folder *state, int rc)
{
    if (rc == -ENOENT || rc == -EACCES || rc == -EPERM) {
        int error = http_probe_directory(s->folder->directory);
        if (error != 0) {
            state->directory_error = error;
            chassis_call_fail(s->call, CHASSIS_INTERNAL, "the directory of '%s' cannot be read: %s",
                              s->folder->path, chassis_status_text(error));
            return;
        }
    } else if (rc != -EISDIR && rc != -EMFILE && rc != -ENODATA) {
        state->read_error = rc;
    }
    fail_call(s, rc);
}

static void serve_folder(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct http_folder *state = chassis_call_data(call);
    const struct chassis_folder *folder = &state->options;
    struct sending s = {.call = call, .x = chassis_call_transport(call), .folder = folder};
    bool wants_index = request->path[strlen(request->path) - 1] == '/';
    int rc = wants_index ? send_index(&s, request->rest) : send_file(&s, request->rest);
    if (rc == -EISDIR && !wants_index) {
        redirect_to_folder(&s);
        return;
    }
    if (rc == -ENOENT && folder->fallback != NULL && http_name_is_public(request->rest) &&
        http_asks_for_page(request->rest, chassis_call_metadata(call, "accept"))) {
        s.is_fallback = true;
        rc = send_file(&s, folder->fallback);
    }
    if (rc != 0) {
        fail_in_folder(&s, state, rc);
    }
}

struct chassis_http_route http_folder_route(struct http_folder *folder)
{
    return (struct chassis_http_route){.method = http_unary_get,
                                       .path = folder->options.path,
                                       .access = folder->options.access,
                                       .scope = folder->options.scope,
                                       .handle = serve_folder,
                                       .data = folder};
}
