#include "fuse/haproxy/claims.h"

#include "fuse/haproxy/deadline.h"

/* Leaves the address of the last entry, or nothing. ipmask fails on what is no address, and the variable
 * then stays. */
static const char read_last_address[] =
    "    http-request set-var(txn.a) str(-) if balancer { req.fhdr(x-forwarded-for) -m found }\n"
    "    http-request set-var(txn.a) 'req.fhdr(x-forwarded-for,-1),regsub(\"^(?:.*,)?[ \\x09]*"
    "(?:([0-9.]+)(?::[0-9]+)?|\\x5b([0-9a-fA-F:.]+)\\x5d(?::[0-9]+)?|([0-9a-fA-F:.]+))$|.+\","
    "\"\\1\\2\\3\"),ipmask(32,128)' if balancer\n";

void fuse_claims_write_client(const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    if (listener->access_log != NULL) {
        chassis_buf_append_str(out, "    http-request set-var(txn.a) src\n");
    }
    for (unsigned i = 0; i < listener->n_trusted; i++) {
        chassis_buf_printf(out, "    acl balancer src %s/%u\n", listener->trusted[i].address,
                           listener->trusted[i].bits);
    }
    if (listener->n_trusted != 0) {
        chassis_buf_append_str(out, read_last_address);
    }
}

/* After an upgrade HAProxy only copies bytes. If those are HTTP again, no route sees their requests, so
 * the request is served without that upgrade.
 * A further proxy would drop the headers that Connection names, even ours. HAProxy has taken "close" and
 * "keep-alive" out of it already, so only "upgrade" is left to keep. */
static const char limit_connection[] =
    "    http-request del-header upgrade if { req.fhdr(upgrade) -i -m reg '\\b(?:h2|http|tls)' }\n"
    "    http-request del-header connection"
    " unless { req.fhdr(upgrade) -m found } { req.fhdr(connection) -i -m sub upgrade }\n"
    "    http-request set-header connection upgrade if { req.fhdr(connection) -m found }\n";

/* In the second pass the headers are our own. */
static void write_drop(enum fuse_trust trust, const char *condition, struct chassis_buf *out)
{
    const char *patterns[FUSE_DROPPED_MAX];
    unsigned n = fuse_forwarding_list_dropped(trust, patterns);
    chassis_buf_append_str(out, "    http-request del-header '^(?:");
    for (unsigned i = 0; i < n; i++) {
        chassis_buf_printf(out, "%s%s", i != 0 ? "|" : "", patterns[i]);
    }
    chassis_buf_printf(out, ")$' -m reg if%s !" FUSE_SECOND_PASS "\n", condition);
}

void fuse_claims_write_headers(const struct fuse_statics *statics,
                               const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "    http-request return status 400 content-type text/plain"
                       " string \"invalid host\\n\" if { req.fhdr(host) -m reg '^(?!(?:%s)$)' }\n",
                       FUSE_VALID_HOST);
    chassis_buf_append_str(out, limit_connection);
    write_drop(FUSE_TRUST_NOTHING, listener->n_trusted != 0 ? " !balancer" : "", out);
    if (listener->n_trusted != 0) {
        write_drop(fuse_listener_trust(listener), " balancer", out);
    }
    chassis_buf_printf(out,
                       "    http-request add-header x-forwarded-proto %s"
                       " unless { req.fhdr(x-forwarded-proto) -m found }\n"
                       "    http-request add-header x-forwarded-host %%[req.fhdr(host)]"
                       " if { req.fhdr(host) -m found } !{ req.fhdr(x-forwarded-host) -m found }\n",
                       fuse_listener_has_tls(listener) ? "https" : "http");
    if (statics->upstream.certificate.len != 0) {
        chassis_buf_append_str(out, "    http-request set-header " FUSE_PROXY_HEADER " 1\n");
    }
}
