#include "fuse/haproxy/deadline.h"

#include "fuse/haproxy/early_answer.h"
#include "fuse/haproxy/no_answer.h"
#include "fuse/haproxy/pools.h"
#include "fuse/haproxy/report.h"

/* With a margin, a single slow attempt times out in the second pass, where it counts against its
 * server. A shorter limit of attempts does that too. */
uint64_t fuse_deadline_ms(const struct fuse_route *route)
{
    enum { MARGIN_MS = 50 };
    bool exact =
        (route->attempt_timeout_ms != 0 && route->attempt_timeout_ms < route->timeout_ms) ||
        (route->gateway_api && !route->outlier.set);
    return route->timeout_ms + (route->timeout_ms == 0 || exact ? 0 : MARGIN_MS);
}

void fuse_deadline_socket(const char *directory, unsigned number, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "'unix@");
    fuse_text_inner(out, directory);
    chassis_buf_printf(out, "/f%u.sock'", number);
}

void fuse_deadline_frontend(const char *directory, unsigned number, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    bind ");
    fuse_deadline_socket(directory, number, out);
    chassis_buf_append_str(out, " mode 600 accept-proxy name second\n");
}

static void write_server(const char *directory, unsigned number, const char *name,
                         const char *options, struct chassis_buf *out)
{
    chassis_buf_printf(out, "    server %s ", name);
    fuse_deadline_socket(directory, number, out);
    chassis_buf_printf(out, " send-proxy-v2%s\n", options);
}

/* Sends the requests of HTTP/2 to the second pass by HTTP/2. HAProxy 2.6.12 stops reading for good if a
 * chunk of HTTP/1.1 exactly fills its buffer (its issue 2262), and those of the second pass often do.
 * Large uploads keep HTTP/1.1, which loses no early answer (early_answer.h). */
static void write_unchunked_server(const char *directory, unsigned number, struct chassis_buf *out)
{
    chassis_buf_append_str(out, ".if version_before(2.7)\n" FUSE_POOL_NO_SHARING);
    write_server(directory, number, "unchunked",
                 " weight 0 proto h2" FUSE_POOL_PLAIN(FUSE_POOL_OPTION_ANY), out);
    chassis_buf_printf(out,
                       "    use-server unchunked if { fc_http_major 2 }"
                       " !{ req.hdr(upgrade) -m found } !{ var(txn.length) -m int gt %d }\n"
                       ".endif\n",
                       FUSE_AWAITED_BYTES);
}

/* Between attempts HAProxy may overlook that a connection of HTTP/1.1 was closed, and then makes all
 * of them. It always sees the reset of a stream of HTTP/2, which cannot carry every upgrade. */
void fuse_deadline_backend(const char *directory, unsigned number,
                           const struct fuse_backend *backend, struct chassis_buf *out)
{
    chassis_buf_printf(out, "backend %s-f%u\n    timeout server %llums\n", backend->name, number,
                       (unsigned long long)backend->timeout_ms);
    chassis_buf_append_str(out, FUSE_RULE_SKIP_ADDED);
    chassis_buf_append_str(
        out, "    http-after-response set-var(txn.i) res.fhdr(" FUSE_INSTANCE_HEADER ")\n"
             "    http-after-response set-var(txn.q) var(txn.i),field(2,;)\n"
             "    http-after-response del-header " FUSE_INSTANCE_HEADER "\n");
    chassis_buf_append_str(out, backend->first_pass);
    bool http2 = backend->http2 || backend->retries;
    if (http2) {
        chassis_buf_append_str(out, backend->http2 ? FUSE_POOL_RULES : FUSE_POOL_NO_SHARING);
    }
    write_server(directory, number, "second",
                 http2 ? " proto h2" FUSE_POOL_PLAIN(FUSE_POOL_OPTION_ANY) : "", out);
    if (http2) {
        write_server(directory, number, "upgrade", " weight 0", out);
        chassis_buf_append_str(out, "    use-server upgrade if { req.hdr(upgrade) -m found }\n");
    } else {
        write_unchunked_server(directory, number, out);
    }
    chassis_buf_append_byte(out, '\n');
}
