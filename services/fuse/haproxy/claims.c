#include "fuse/haproxy/claims.h"

#include "fuse/haproxy/deadline.h"
#include "fuse/haproxy/text.h"

/* The expression leaves the address of the last entry, or an empty text. Without the header, the variable stays. */
void fuse_claims_write_client(const char *variable, struct chassis_buf *out)
{
    chassis_buf_printf(
        out,
        "    http-request set-var(%s) src\n"
        "    http-request set-var(%s) 'req.fhdr(x-forwarded-for,-1),regsub(\"^(?:.*,)?[ \\x09]*"
        "(?:([0-9.]+)(?::[0-9]+)?|\\x5b([0-9a-fA-F:.]+)\\x5d(?::[0-9]+)?|([0-9a-fA-F:.]+))$|.+\","
        "\"\\1\\2\\3\")' if " FUSE_IS_BALANCER "\n",
        variable, variable);
}

void fuse_claims_write_arrival(const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    for (unsigned i = 0; i < listener->n_trusted; i++) {
        chassis_buf_printf(out, "    acl balancer src %s/%u\n", listener->trusted[i].address,
                           listener->trusted[i].bits);
    }
    if (listener->n_trusted != 0) {
        chassis_buf_append_str(out, "    http-request set-var(txn.balancer) int(1) if balancer\n");
    }
    if (listener->access_log != NULL) {
        fuse_claims_write_client("txn.a", out);
    }
}

/* After an upgrade HAProxy only copies bytes. If those are HTTP again, no route sees their requests, so
 * the request is served without that upgrade.
 * A further proxy would drop the headers that Connection names, even ours. HAProxy has taken "close" and
 * "keep-alive" out of it already, so only "upgrade" is left to keep. */
static const char limit_connection[] =
    "    acl no_upgrade req.fhdr_cnt(upgrade) eq 0\n"
    "    acl no_upgrade req.fhdr(upgrade) -i -m reg '\\b(?:h2|http|tls)'\n"
    "    http-request del-header '^(?:upgrade|connection)$' -m reg if " FUSE_HAS_ODD_HEADER
    " no_upgrade\n"
    "    http-request replace-header connection '(?i)^(?:.*(upgrade))?.*' '\\1' "
    "if " FUSE_HAS_ODD_HEADER "\n";

static void write_alternatives(enum fuse_trust trust, bool of_hints, struct chassis_buf *out)
{
    const char *before = "";
    for (unsigned i = 0; i < FUSE_DROPPED_KINDS; i++) {
        const struct fuse_dropped_headers *kind = &fuse_dropped_headers[i];
        if (trust <= kind->up_to) {
            chassis_buf_printf(out, "%s%s", before, of_hints ? kind->hint : kind->pattern);
            before = "|";
        }
    }
}

/* `clients` is a condition, or empty. In the second pass the headers are our own. */
static void write_drop(enum fuse_trust trust, const char *clients, const char *more_hints,
                       struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "    http-request set-var(txn.odd) int(1) if%s { req.hdr_names -m reg '%s",
                       clients, more_hints);
    write_alternatives(trust, true, out);
    chassis_buf_append_str(out, "' }\n    http-request del-header '^(?:");
    write_alternatives(trust, false, out);
    chassis_buf_printf(out, ")$' -m reg if " FUSE_HAS_ODD_HEADER "%s !" FUSE_SECOND_PASS "\n",
                       clients);
}

/* Appends the names that other rules look for, each with a "|". With too many, every request is odd. */
static void append_hints(const struct fuse_logins *logins, struct chassis_buf *out)
{
    enum { HINT_BYTES_MAX = 2000 };
    struct fuse_texts seen = {0};
    chassis_buf_append_str(out, "upgrade|connection|");
    for (size_t i = 0; i < logins->n && out->len <= HINT_BYTES_MAX; i++) {
        bool is_new = false;
        fuse_texts_put(&seen, chassis_view_str(logins->items[i].name), 0, &is_new);
        if (is_new) {
            fuse_forwarding_append_spellings(logins->items[i].name, out);
            chassis_buf_append_byte(out, '|');
        }
    }
    chassis_buf_append_str(out, out->len > HINT_BYTES_MAX ? ".|" : "");
    fuse_texts_fini(&seen);
}

/* HAProxy leaves a request one Host, so the search ends at the first. */
void fuse_claims_write_headers(const struct fuse_statics *statics, const struct fuse_logins *logins,
                               const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    chassis_buf_printf(
        out,
        "    http-request return status 400 content-type text/plain"
        " string \"invalid host\\n\" if { req.fhdr(host,1) -m reg '^(?!(?:%s)$)' }\n",
        FUSE_VALID_HOST);
    struct chassis_buf hints = {0};
    append_hints(logins, &hints);
    write_drop(FUSE_TRUST_NOTHING, listener->n_trusted != 0 ? " !balancer" : "",
               (const char *)hints.data, out);
    if (listener->n_trusted != 0) {
        write_drop(fuse_listener_trust(listener), " balancer", (const char *)hints.data, out);
    }
    chassis_buf_fini(&hints);
    chassis_buf_append_str(out, limit_connection);
    chassis_buf_printf(
        out,
        "    http-request add-header x-forwarded-proto %s"
        " unless { req.fhdr(x-forwarded-proto) -m found }\n"
        "    http-request add-header x-forwarded-host %%[req.fhdr(host,1)]"
        " if { req.fhdr(host,1) -m found } !{ req.fhdr(x-forwarded-host) -m found }\n",
        fuse_listener_has_tls(listener) ? "https" : "http");
    if (statics->upstream.certificate.len != 0) {
        chassis_buf_append_str(out, "    http-request set-header " FUSE_PROXY_HEADER " 1\n");
    }
}
