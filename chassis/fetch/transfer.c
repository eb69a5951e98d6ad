#include "fetch/internal.h"

#include <errno.h>
#include <glob.h>
#include <pthread.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "os/disk.h"

enum {
    CONNECT_MS = 20000, /* with the lookup, which waits 5 s for each silent name server */
    STALLED_S = 60,
    DAY_S = 86400,
};

#define SET(t, option, value) fetch_curl.easy_setopt((t)->easy, CURLOPT_##option, value)

/* ---- the answer ---- */

static unsigned status_of(const struct fetch_transfer *t)
{
    long status = 0;
    fetch_curl.easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
    return (unsigned)status;
}

/* The file is opened late, so that a refusal leaves an existing one alone. */
static size_t receive(const char *data, size_t size, size_t n, void *transfer)
{
    struct fetch_transfer *t = transfer;
    struct chassis_fetch_request *r = t->request;
    size_t len = size * n;
    if (r->answer_path != NULL && status_of(t) / 100 == 2) {
        t->file_bytes += len;
        if (r->file_bytes_max != 0 && t->file_bytes > r->file_bytes_max) {
            chassis_error_set(&r->error, CHASSIS_TOO_LARGE, "the answer is over %llu bytes",
                              (unsigned long long)r->file_bytes_max);
            return 0;
        }
        t->answer = t->answer != NULL ? t->answer : fopen(r->answer_path, "we");
        if (t->answer == NULL || fwrite(data, 1, len, t->answer) != len) {
            chassis_error_code(&r->error, -errno, "write '%s'", r->answer_path);
        }
    } else if (r->answer_bytes_max == 0) {
        return len;
    } else if (len <= r->answer_bytes_max - r->answer.len) {
        chassis_buf_append(&r->answer, data, len);
    } else {
        chassis_error_set(&r->error, CHASSIS_TOO_LARGE, "the answer (HTTP %u) is over %u bytes",
                          status_of(t), r->answer_bytes_max);
    }
    return r->error.code == 0 ? len : 0;
}

static void read_head(struct fetch_transfer *t)
{
    struct chassis_fetch_request *r = t->request;
    struct curl_header *h = NULL;
    curl_off_t retry_s = 0;
    r->status = status_of(t);
    fetch_curl.easy_getinfo(t->easy, CURLINFO_RETRY_AFTER, &retry_s);
    r->retry_after_ms = retry_s <= 0 ? 0 : (uint32_t)(retry_s < DAY_S ? retry_s : DAY_S) * 1000;
    while (r->keep_headers &&
           (h = fetch_curl.easy_nextheader(t->easy, CURLH_HEADER, -1, h)) != NULL) {
        chassis_buf_append(&r->answer_headers, h->name, strlen(h->name) + 1);
        chassis_buf_append(&r->answer_headers, h->value, strlen(h->value) + 1);
    }
}

const char *chassis_fetch_header(const struct chassis_fetch_request *request, const char *name)
{
    for (size_t at = 0; at < request->answer_headers.len;) {
        const char *found = (const char *)request->answer_headers.data + at;
        const char *value = found + strlen(found) + 1;
        if (strcasecmp(found, name) == 0) {
            return value;
        }
        at += strlen(found) + strlen(value) + 2;
    }
    return NULL;
}

void chassis_fetch_request_fini(struct chassis_fetch_request *request)
{
    chassis_buf_fini(&request->answer);
    chassis_buf_fini(&request->answer_headers);
}

static int code_of(CURLcode code)
{
    switch ((int)code) {
    case CURLE_OPERATION_TIMEDOUT:
        return CHASSIS_DEADLINE_EXCEEDED;
    case CURLE_ABORTED_BY_CALLBACK:
        return CHASSIS_CANCELLED;
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
        return CHASSIS_INVALID_ARGUMENT;
    default:
        return CHASSIS_UNAVAILABLE;
    }
}

void fetch_transfer_end(struct fetch_transfer *t, CURLcode code)
{
    struct chassis_fetch_request *r = t->request;
    if (code == CURLE_OK) {
        receive("", 1, 0, t); /* an empty body makes an empty file */
    } else if (t->addresses_refused != 0 && t->addresses_tried == 0) {
        chassis_error_set(&r->error, CHASSIS_PERMISSION_DENIED, "its host has no public address");
    } else if (r->error.code == 0) {
        chassis_error_set(&r->error, code_of(code), "%s",
                          t->error[0] != '\0' ? t->error : fetch_curl.easy_strerror(code));
    }
    long sent = 0; /* a request on a kept connection that broke is tried on a new one */
    fetch_curl.easy_getinfo(t->easy, CURLINFO_REQUEST_SIZE, &sent);
    r->unsent = sent == 0 && (code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST);
    r->bad_certificate = code == CURLE_PEER_FAILED_VERIFICATION ||
                         code == CURLE_SSL_CACERT_BADFILE || code == CURLE_SSL_CERTPROBLEM;
    if (t->answer != NULL && fclose(t->answer) != 0 && r->error.code == 0) {
        chassis_error_code(&r->error, -errno, "write '%s'", r->answer_path);
    }
    if (r->error.code == 0) {
        read_head(t);
    }
    if (t->body != NULL) {
        fclose(t->body);
    }
    fetch_curl.slist_free_all(t->headers);
}

/* ---- the request ---- */

/* For libcurl "name:" removes a header of its own, and "name;" is a header without a value. */
static void add_header(struct fetch_transfer *t, const char *line)
{
    size_t name_len = strcspn(line, ":");
    char *empty = strcmp(line + name_len, ": ") == 0 ? chassis_base_strdup(line) : NULL;
    if (empty != NULL) {
        memcpy(empty + name_len, ";", 2);
    }
    t->headers = fetch_curl.slist_append(t->headers, empty != NULL ? empty : line);
    CHASSIS_ASSERT(t->headers != NULL);
    free(empty);
}

static int set_body(struct fetch_transfer *t, const char *method)
{
    struct chassis_fetch_request *r = t->request;
    struct stat file;
    if (r->body_path != NULL) {
        int rc = stat(r->body_path, &file);
        if (rc == 0 && !S_ISREG(file.st_mode)) {
            return chassis_error_set(&r->error, -EINVAL, "'%s' is not a regular file",
                                     r->body_path);
        }
        if (rc != 0 || (t->body = fopen(r->body_path, "re")) == NULL) {
            return chassis_error_code(&r->error, -errno, "read '%s'", r->body_path);
        }
        SET(t, UPLOAD, 1L);
        SET(t, READDATA, t->body);
        SET(t, INFILESIZE_LARGE, (curl_off_t)file.st_size);
        return 0; /* with "Expect: 100-continue": a refusal comes before the file is sent */
    }
    if (r->body.len != 0 || strcmp(method, "POST") == 0 || strcmp(method, "PUT") == 0) {
        SET(t, POSTFIELDS, r->body.len != 0 ? (const char *)r->body.data : "");
        SET(t, POSTFIELDSIZE_LARGE, (curl_off_t)r->body.len);
    } else if (strcmp(method, "HEAD") == 0) {
        SET(t, NOBODY, 1L);
    }
    add_header(t, "Expect:");
    return 0;
}

/* libcurl asks for each address that it is about to connect to, after the lookup. */
static curl_socket_t open_if_public(void *transfer, curlsocktype purpose, struct curl_sockaddr *to)
{
    struct fetch_transfer *t = transfer;
    if (!chassis_fetch_is_public(&to->addr)) {
        t->addresses_refused++;
        return CURL_SOCKET_BAD;
    }
    t->addresses_tried++;
    return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

#define SYSTEM_CERTS "/etc/ssl/certs"

static bool has_hashed_links;

static void find_hashed_links(void)
{
    glob_t links = {0};
    has_hashed_links = glob(SYSTEM_CERTS "/*.0", GLOB_NOSORT, NULL, &links) == 0;
    for (size_t i = 0; has_hashed_links && i < links.gl_pathc; i++) {
        has_hashed_links = access(links.gl_pathv[i], R_OK) == 0;
    }
    globfree(&links);
}

/* CAINFO replaces the system's bundle, and leaves its hashed links, which are read on demand. An image
 * has none, and under a release they lead into the hidden /usr. There both files are joined. */
static void trust_also(struct fetch_transfer *t, const char *ca)
{
    enum { BUNDLE_MAX = 4 << 20 };
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    SET(t, CAINFO, ca);
    if (strncasecmp(t->request->url, "https:", strlen("https:")) != 0) {
        return;
    }
    pthread_once(&once, find_hashed_links);
    struct chassis_buf own = {0}, bundle = {0};
    struct chassis_error ignored = {0}; /* libcurl reports a `ca` that cannot be read */
    struct chassis_disk *disk = chassis_disk_posix();
    if (!has_hashed_links && chassis_disk_read_file(disk, ca, BUNDLE_MAX, &own, &ignored) == 0 &&
        chassis_disk_read_file(disk, SYSTEM_CERTS "/ca-certificates.crt", BUNDLE_MAX, &bundle,
                               &ignored) == 0) {
        chassis_buf_append_byte(&own, '\n');
        chassis_buf_append(&own, bundle.data, bundle.len);
        struct curl_blob both = {own.data, own.len, CURL_BLOB_COPY};
        SET(t, CAINFO_BLOB, &both);
    }
    chassis_buf_fini(&own);
    chassis_buf_fini(&bundle);
}

int fetch_transfer_begin(struct fetch_transfer *t, const char *user_agent)
{
    struct chassis_fetch_request *r = t->request;
    const char *method = r->method != NULL ? r->method : "GET";
    CHASSIS_ASSERT(t->easy != NULL);
    r->status = r->retry_after_ms = 0;
    chassis_error_clear(&r->error);
    chassis_buf_clear(&r->answer);
    chassis_buf_clear(&r->answer_headers);
    add_header(t, "Content-Type:");
    for (const char *h = r->headers; h != NULL && *h != '\0'; h += strlen(h) + 1) {
        if (strpbrk(h, "\r\n") != NULL) {
            return chassis_error_set(&r->error, CHASSIS_INVALID_ARGUMENT,
                                     "header '%.*s' has a line break", (int)strcspn(h, ":\r\n"), h);
        }
        add_header(t, h);
    }
    int rc = set_body(t, method);
    SET(t, PRIVATE, t);
    SET(t, URL, r->url);
    SET(t, PROTOCOLS_STR, "http,https");
    SET(t, NOSIGNAL, 1L);
    SET(t, QUICK_EXIT, 1L); /* a transfer that ends leaves its lookup behind and does not wait */
    SET(t, CUSTOMREQUEST, method);
    SET(t, HTTPHEADER, t->headers);
    SET(t, USERAGENT, user_agent);
    SET(t, CONNECTTIMEOUT_MS, (long)CONNECT_MS);
    SET(t, TIMEOUT_MS, (long)(r->timeout_ms < INT32_MAX ? r->timeout_ms : INT32_MAX));
    if (r->timeout_ms == 0) {
        SET(t, LOW_SPEED_LIMIT, 1L);
        SET(t, LOW_SPEED_TIME, (long)(r->stalled_s != 0 ? r->stalled_s : STALLED_S));
    }
    char host[CHASSIS_FETCH_HOST_MAX];
    if (r->no_proxy || (!r->proxy_loopback && chassis_fetch_host(r->url, host, NULL, NULL) == 0 &&
                        chassis_fetch_is_loopback(host))) {
        SET(t, PROXY, ""); /* a proxy would reach its own machine */
    }
    if (r->public_only) { /* a proxy or a kept connection would go round the check */
        SET(t, PROXY, "");
        SET(t, OPENSOCKETFUNCTION, open_if_public);
        SET(t, OPENSOCKETDATA, t);
    }
    if (r->at_most_once || r->public_only) {
        SET(t, FRESH_CONNECT, 1L);
        SET(t, FORBID_REUSE, 1L);
        SET(t, TCP_KEEPALIVE, 1L);
    }
    if (r->tls.ca != NULL) {
        trust_also(t, r->tls.ca);
    }
    SET(t, SSLCERT, r->tls.certificate);
    SET(t, SSLKEY, r->tls.key);
    SET(t, WRITEFUNCTION, receive);
    SET(t, WRITEDATA, t);
    SET(t, ERRORBUFFER, t->error);
    return rc;
}

/* ---- the blocking call ---- */

static int should_stop(void *stop, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    (void)a, (void)b, (void)c, (void)d;
    return atomic_load((atomic_bool *)stop) ? 1 : 0;
}

int chassis_fetch_run(struct chassis_fetch_request *request, const atomic_bool *stop)
{
    if (fetch_load(&request->error) != 0) {
        return request->error.code;
    }
    struct fetch_transfer t = {.request = request, .easy = fetch_curl.easy_init()};
    int rc = fetch_transfer_begin(&t, "draft");
    if (stop != NULL) {
        SET(&t, XFERINFOFUNCTION, should_stop);
        SET(&t, XFERINFODATA, stop);
        SET(&t, NOPROGRESS, 0L);
    }
    fetch_transfer_end(&t, rc == 0 ? fetch_curl.easy_perform(t.easy) : CURLE_FAILED_INIT);
    fetch_curl.easy_cleanup(t.easy);
    return request->error.code;
}
