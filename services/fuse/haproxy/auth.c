#include "fuse/haproxy/auth.h"

#include <stdio.h>

#include "fuse/haproxy/early_answer.h"
#include "fuse/haproxy/text.h"

#define IF_LUA ".if feature(LUA)\n"

/* The buffer holds the headers, the largest body, and more. So a body that fills it is too large. */
enum { HEAD_BYTES_MAX = 16384, SPARE_BYTES = 8192 };

enum { COOKIES_MAX = 8 }; /* that the client gets of an answer that allows its request */

static const uint8_t script[] = {
#include "auth.lua.inc"
};

struct chassis_view fuse_auth_script(void)
{
    return chassis_view(script, sizeof script);
}

static void write_path(const char *before, const char *directory, const char *name,
                       struct chassis_buf *out)
{
    chassis_buf_printf(out, "'%s", before);
    fuse_text_inner(out, directory);
    chassis_buf_printf(out, "/%s'", name);
}

void fuse_auth_write_frontend(const char *directory, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "frontend auth\n    bind ");
    write_path("unix@", directory, "auth.sock", out);
    chassis_buf_append_str(out, " mode 600\n"
                                "    http-request set-var(txn.n) req.fhdr(x-fuse-backend,1)\n"
                                "    http-request del-header x-fuse-backend\n"
                                "    use_backend %[var(txn.n)]\n\n");
}

/* The script's wait begins again with each byte, so it gets a refusal only when that is whole or fills
 * the buffer. The script ends every wait; HAProxy may overlook that, and then closes the connection
 * at these limits. Above 500 the status is HAProxy's own. */
const char fuse_auth_server_lines[] =
    "    option abortonclose\n"
    "    http-request set-timeout server req.hdr_val(x-envoy-expected-rq-timeout-ms)\n"
    "    http-response set-status 500 if { status gt 500 }\n"
    "    http-response wait-for-body time 61s if { status 201:499 }\n"
    "    http-response set-header x-fuse-length %[res.body_len] if { status 201:499 }\n";

void fuse_auth_write_unsupported(const char *why, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    http-request set-var(txn.q) str(unsupported)\n");
    chassis_buf_printf(
        out, "    http-request return status 503 content-type text/plain string \"%s\\n\"\n", why);
}

/* An argument cannot be empty, so each name follows a comma, and another ends the list. */
static void write_names(const char *const *names, unsigned n, struct chassis_buf *out)
{
    chassis_buf_append_str(out, " '");
    for (unsigned i = 0; i < n; i++) {
        chassis_buf_append_byte(out, ',');
        fuse_text_inner(out, names[i]);
    }
    chassis_buf_append_str(out, ",'");
}

void fuse_auth_write_rules(const struct fuse_auth *auth, const char *directory, const char *backend,
                           struct chassis_buf *out)
{
    if (auth->body_bytes_max != 0) {
        chassis_buf_printf(
            out,
            "    http-request return status 414 if { url,length gt %d }\n"
            "    http-request return status 431 if { req.hdrs,length gt %d }\n"
            "    http-request wait-for-body time 30s unless { req.body_size gt %u }\n",
            SPARE_BYTES / 2, HEAD_BYTES_MAX, (unsigned)auth->body_bytes_max);
        char too_large[40];
        snprintf(too_large, sizeof too_large, " { req.body_size gt %u }",
                 (unsigned)auth->body_bytes_max);
        fuse_early_answer_return("status 413", too_large, out);
    }
    chassis_buf_append_str(out, IF_LUA "    http-request lua.authorize ");
    write_path("unix@", directory, "auth.sock", out);
    chassis_buf_printf(out, " %s '", backend);
    fuse_text_inner(out, auth->path_prefix);
    chassis_buf_append_str(out, "/'");
    write_names(auth->request_headers, auth->n_request_headers, out);
    write_names(auth->response_headers, auth->n_response_headers, out);
    chassis_buf_printf(out, " %s %llu %d %d\n%s.else\n",
                       auth->body_bytes_max != 0 ? "body" : "none",
                       (unsigned long long)auth->timeout_ms, auth->allows_2xx ? 299 : 200,
                       auth->forwards_cookies ? COOKIES_MAX : 0, fuse_early_answer_service);
    fuse_auth_write_unsupported("HAProxy needs Lua to ask an authorization server", out);
    chassis_buf_append_str(
        out, ".endif\n"
             "    http-request set-var(txn.q) str(internal) unless { var(txn.q) -m found }\n");
    fuse_early_answer_return("status 503 content-type text/plain"
                             " string \"the authorization server has failed\\n\"",
                             " !{ var(txn.y) -m found }", out);
    for (unsigned i = 1; auth->forwards_cookies && i <= COOKIES_MAX; i++) {
        chassis_buf_printf(out,
                           "    http-after-response add-header set-cookie %%[var(txn.cookie%u)]"
                           " if { var(txn.cookie%u) -m found }\n",
                           i, i);
    }
}

uint32_t fuse_auth_buffer(const struct fuse_auth *auth)
{
    enum { KIB = 1024 };
    return auth->body_bytes_max == 0
               ? 0
               : (auth->body_bytes_max + KIB - 1) / KIB * KIB + HEAD_BYTES_MAX + SPARE_BYTES;
}
