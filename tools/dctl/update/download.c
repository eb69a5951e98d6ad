#include "download.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <strings.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "member/member.h"
#include "os/os.h"

enum {
    RANGE_MAX = 1 << 20,
    RANGE_MIN = 16 << 10,
    BREAKS_MAX = 5, /* in a row, without a byte gained */
    REDIRECTS_MAX = 5,
    SILENCE_MS = 60000,
    REPORT_MS = 10000,
};

/* The file NAME.part of a blob. */
struct part {
    struct release_blob blob;
    const char *name; /* of the blob within the source */
    const char *path;
    int fd;
    uint64_t size;
};

bool download_is_url(const char *source)
{
    return strncasecmp(source, "http://", 7) == 0 || strncasecmp(source, "https://", 8) == 0;
}

void download_close(struct download *dl)
{
    chassis_fetch_handle_free(dl->handle);
    dl->handle = NULL;
}

/* --- HTTP --- */

static bool is_redirect(unsigned status)
{
    return status == 301 || status == 302 || status == 303 || status == 307 || status == 308;
}

/* RFC 3986, section 5.2. libcurl removes the dot segments. */
static const char *resolve(struct dctl *d, const char *url, const char *location)
{
    if (location[strcspn(location, ":/?#")] == ':') {
        return location;
    }
    const char *authority = strstr(url, "://") + 3;
    const char *path = authority + strcspn(authority, "/?#");
    const char *slash = memrchr(path, '/', strcspn(path, "?#"));
    if (strncmp(location, "//", 2) == 0) {
        return MACHINE_TEXT(d, "%.*s%s", (int)(authority - 2 - url), url, location);
    }
    const char *end = location[0] == '/' || slash == NULL ? path : slash;
    return MACHINE_TEXT(d, "%.*s/%s", (int)(end - url), url, location + (location[0] == '/'));
}

/* All that arrives is verified, so a redirect may lead anywhere but to this machine: its services
 * take local callers for operators. */
static int follow_redirect(struct download *dl, struct chassis_fetch_request *r,
                           struct chassis_error *err)
{
    char from[CHASSIS_FETCH_HOST_MAX], to[CHASSIS_FETCH_HOST_MAX];
    const char *location = chassis_fetch_header(r, "location");
    const char *url =
        location != NULL ? resolve(dl->d, r->url, MACHINE_TEXT(dl->d, "%s", location)) : "";
    if (!download_is_url(url) || chassis_fetch_host(url, to, NULL, NULL) != 0 ||
        chassis_fetch_host(dl->source, from, NULL, NULL) != 0 ||
        (chassis_fetch_is_loopback(to) && !chassis_fetch_is_loopback(from))) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the server redirects to '%.*s', which is not followed",
                                 (int)strcspn(url, "?"), url);
    }
    r->url = url;
    return 0;
}

/* Unlike an outage, a bad certificate does not go away by itself. */
static int code_of_failure(const struct chassis_fetch_request *r)
{
    if (r->bad_certificate) {
        return CHASSIS_FAILED_PRECONDITION;
    }
    return r->error.code == CHASSIS_DEADLINE_EXCEEDED ? CHASSIS_UNAVAILABLE : r->error.code;
}

static int code_of_status(unsigned status)
{
    if (status == 408 || status == 429 || status >= 500) {
        return CHASSIS_UNAVAILABLE;
    }
    return status == 404 ? CHASSIS_NOT_FOUND : CHASSIS_FAILED_PRECONDITION;
}

/* 0 for the status 200 or 206. */
static int get(struct download *dl, const char *name, struct chassis_fetch_request *r,
               struct chassis_error *err)
{
    if (dl->handle == NULL && chassis_fetch_handle_new(&dl->handle, err) != 0) {
        return dctl_code_of(err);
    }
    r->url = MACHINE_TEXT(dl->d, "%s/%s", dl->source, name);
    r->tls = dl->tls;
    r->keep_headers = true;
    for (unsigned redirects = 0;; redirects++) {
        int rc = chassis_fetch_handle_run(dl->handle, r);
        if (rc != 0) {
            return chassis_error_set(err, code_of_failure(r), "%s", r->error.text);
        }
        if (r->status == 200 || r->status == 206) {
            return 0;
        }
        if (!is_redirect(r->status) || redirects == REDIRECTS_MAX) {
            return chassis_error_set(err, code_of_status(r->status),
                                     "the server answers with status %u%s", r->status,
                                     is_redirect(r->status) ? ", again and again" : "");
        }
        if (follow_redirect(dl, r, err) != 0) {
            return dctl_code_of(err);
        }
    }
}

static uint32_t silence_ms(const struct download *dl)
{
    uint64_t ms =
        dctl_duration_ms(dl->d, "timeout", dl->silence_ms != 0 ? dl->silence_ms : SILENCE_MS);
    return (uint32_t)MAX(MIN(ms, (uint64_t)INT32_MAX), (uint64_t)1000);
}

/* --- a folder --- */

/* Appends up to `len` bytes from `offset` on. A disk that is not plugged in is unreachable. */
static int read_range(struct download *dl, const char *name, uint64_t offset, size_t len,
                      struct chassis_buf *out, struct chassis_error *err)
{
    if (access(dl->source, F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", strerror(errno));
    }
    int fd =
        open(MACHINE_TEXT(dl->d, "%s/%s", dl->source, name), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return chassis_error_set(err, errno == ENOENT ? CHASSIS_NOT_FOUND : -errno, "%s",
                                 strerror(errno));
    }
    ssize_t n = 1;
    chassis_buf_reserve(out, len + 1);
    for (size_t done = 0; done < len && n > 0;) {
        n = pread(fd, out->data + out->len, len - done, (off_t)(offset + done));
        done += n > 0 ? (size_t)n : 0;
        out->len += n > 0 ? (size_t)n : 0;
    }
    int rc = n < 0 ? chassis_error_code(err, -errno, "read") : 0;
    out->data[out->len] = '\0';
    close(fd);
    return rc;
}

int download_file(struct download *dl, const char *name, uint32_t bytes_max,
                  struct chassis_buf *out, struct chassis_error *err)
{
    struct chassis_fetch_request r = {.headers = "Cache-Control: no-cache\0",
                                      .answer_bytes_max = bytes_max,
                                      .timeout_ms = silence_ms(dl)};
    int rc = download_is_url(dl->source)
                 ? get(dl, name, &r, err)
                 : read_range(dl, name, 0, (size_t)bytes_max + 1, &r.answer, err);
    if (rc == 0 && r.answer.len > bytes_max) {
        rc = chassis_error_set(err, CHASSIS_TOO_LARGE, "it is over %" PRIu32 " bytes", bytes_max);
    }
    if (rc == 0) {
        chassis_buf_append_view(out, chassis_buf_view(&r.answer));
    }
    chassis_fetch_request_fini(&r);
    return rc == 0 ? 0 : chassis_error_wrap(err, "get %s/%s", dl->source, name);
}

/* --- blobs --- */

static uint64_t size_of(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

static int wrong_size(const struct part *p, struct chassis_error *err)
{
    return chassis_error_set(
        err, CHASSIS_CORRUPT,
        "it is damaged: it does not have the %" PRIu64 " bytes that were signed", p->blob.size);
}

/* Each range is synced, so a power cut costs at most one. */
static int write_range(struct download *dl, struct part *p, uint64_t offset,
                       struct chassis_view bytes, struct chassis_error *err)
{
    if (bytes.len == 0 || bytes.len > p->blob.size - offset) {
        return wrong_size(p, err);
    }
    for (size_t done = 0; done < bytes.len;) {
        ssize_t n = pwrite(p->fd, bytes.data + done, bytes.len - done, (off_t)(offset + done));
        if (n < 0) {
            return chassis_error_code(err, -errno, "write '%s'", p->path);
        }
        done += (size_t)n;
    }
    if (fdatasync(p->fd) != 0) {
        return chassis_error_code(err, -errno, "sync '%s'", p->path);
    }
    p->size = offset + bytes.len;
    dl->received += bytes.len;
    return 0;
}

/* Such an answer says nothing about the part that has arrived, which is kept. */
static int not_the_file(const struct part *p, struct chassis_error *err)
{
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "the answer is not the file of %" PRIu64
        " bytes that was signed: a captive portal or a proxy may have sent a page instead",
        p->blob.size);
}

static int replace_part(struct part *p, const char *path, struct chassis_error *err)
{
    close(p->fd);
    p->fd = open(path, O_WRONLY | O_CLOEXEC);
    if (p->fd < 0 || fdatasync(p->fd) != 0 || rename(path, p->path) != 0) {
        return chassis_error_code(err, -errno, "write '%s'", p->path);
    }
    (void)fchmod(p->fd, 0644);
    p->size = p->blob.size;
    return 0;
}

/* For a server that knows no ranges. It starts at the first byte each time. */
static int get_whole(struct download *dl, struct part *p, struct chassis_error *err)
{
    const char *path = MACHINE_TEXT(dl->d, "%s.new", p->path);
    struct chassis_fetch_request r = {
        .answer_path = path, .file_bytes_max = p->blob.size, .stalled_s = silence_ms(dl) / 1000};
    int rc = get(dl, p->name, &r, err);
    uint64_t size = size_of(path);
    chassis_fetch_request_fini(&r);
    dl->received += size;
    if (rc == CHASSIS_TOO_LARGE || (rc == 0 && size != p->blob.size)) {
        rc = not_the_file(p, err);
    } else if (rc == 0) {
        rc = replace_part(p, path, err);
    }
    unlink(path);
    return rc;
}

/* RFC 9110, section 14. The hash reveals a server that sends other bytes than were asked for. */
static int get_range(struct download *dl, struct part *p, size_t len, struct chassis_error *err)
{
    char header[64] = {0}; /* two NULs end the list */
    snprintf(header, sizeof header - 1, "Range: bytes=%" PRIu64 "-%" PRIu64, p->size,
             p->size + len - 1);
    struct chassis_fetch_request r = {
        .headers = header, .answer_bytes_max = RANGE_MAX, .stalled_s = silence_ms(dl) / 1000};
    int rc = get(dl, p->name, &r, err);
    if (rc == CHASSIS_TOO_LARGE) {
        chassis_error_clear(err);
        rc = get_whole(dl, p, err);
    } else if (r.status == 200 && r.answer.len != p->blob.size) {
        rc = not_the_file(p, err);
    } else if (r.status == 416) {
        rc = wrong_size(p, err);
    } else if (rc == 0) {
        rc = write_range(dl, p, r.status == 206 ? p->size : 0, chassis_buf_view(&r.answer), err);
    }
    chassis_fetch_request_fini(&r);
    return rc;
}

static int copy_range(struct download *dl, struct part *p, size_t len, struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    int rc = read_range(dl, p->name, p->size, len, &bytes, err);
    if (rc == 0) {
        rc = write_range(dl, p, p->size, chassis_buf_view(&bytes), err);
    }
    chassis_buf_fini(&bytes);
    return rc;
}

static void report_progress(struct download *dl, const struct part *p)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (dl->reported_ns != 0 && now_ns - dl->reported_ns < REPORT_MS * CHASSIS_NS_PER_MS) {
        return;
    }
    if (dl->reported_ns != 0) {
        dctl_printf(dl->d->err, "blob %.12s: %.1f of %.1f MB\n", p->blob.digest,
                    (double)p->size / 1e6, (double)p->blob.size / 1e6);
    }
    dl->reported_ns = now_ns;
}

/* Fetches range after range. A broken connection quarters the next range, and a complete range
 * doubles it, so a link that never lasts for a megabyte still gets ahead. */
static int complete(struct download *dl, struct part *p, struct chassis_error *err)
{
    size_t range = RANGE_MAX;
    for (unsigned breaks = 0; p->size < p->blob.size;) {
        size_t len = (size_t)MIN(range, p->blob.size - p->size);
        int rc =
            download_is_url(dl->source) ? get_range(dl, p, len, err) : copy_range(dl, p, len, err);
        breaks = rc == 0 ? 0 : breaks + 1;
        if (rc != 0 && (rc != CHASSIS_UNAVAILABLE || breaks == BREAKS_MAX)) {
            return rc;
        }
        range = rc == 0 ? MIN(range * 2, (size_t)RANGE_MAX) : MAX(range / 4, (size_t)RANGE_MIN);
        if (rc != 0) {
            chassis_error_clear(err);
            dctl_pause(breaks);
        }
        report_progress(dl, p);
    }
    return 0;
}

static int verify_and_name(struct dctl *d, const struct part *p, const char *path,
                           struct chassis_error *err)
{
    struct release_blob found;
    if (release_hash_file(d, p->path, &found, err) != 0) {
        return dctl_code_of(err);
    }
    if (strcmp(found.digest, p->blob.digest) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "it is damaged: its hash is not the one that was signed");
    }
    return rename(p->path, path) == 0 ? 0 : chassis_error_code(err, -errno, "name '%s'", path);
}

int download_blob(struct download *dl, const char *folder, struct release_blob blob,
                  struct chassis_error *err)
{
    struct dctl *d = dl->d;
    const char *path = release_blob_path(d, folder, blob.digest);
    const char *parent = MACHINE_TEXT(d, "%s/blobs/sha256", folder);
    if (release_blob_verify(d, folder, blob, &(struct chassis_error){0}) == 0) {
        return 0;
    }
    unlink(path); /* a damaged one */
    struct part p = {.blob = blob,
                     .name = MACHINE_TEXT(d, "blobs/sha256/%s", blob.digest),
                     .path = MACHINE_TEXT(d, "%s.part", path)};
    if (host_make_folder(d, parent, 0755, err) != 0) {
        return dctl_code_of(err);
    }
    p.fd = open(p.path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (p.fd < 0) {
        return chassis_error_code(err, -errno, "create '%s'", p.path);
    }
    (void)fchmod(p.fd, 0644); /* a web server must read it, whatever the umask */
    p.size = size_of(p.path);
    int rc = complete(dl, &p, err);
    close(p.fd);
    if (rc == 0) {
        rc = verify_and_name(d, &p, path, err);
    }
    /* On a full disk the services need the room more. */
    if (rc == CHASSIS_CORRUPT || rc == -ENOSPC || p.size == 0) {
        unlink(p.path);
    }
    return rc == 0 ? host_sync_folder(parent, err)
                   : chassis_error_wrap(err, "get blob %.12s from %s", blob.digest, dl->source);
}
