#include "fuse/haproxy/handover.h"

#include "base/hash.h"
#include "fuse/haproxy/deadline.h"
#include "fuse/haproxy/text.h"

/* txn.late = the request has come after the worker was replaced.
 * txn.interim = it asks for a 100, and is not the first on its connection. */
#define IS_LATE       "{ var(txn.late) -m found }"
#define WANTS_INTERIM "{ var(txn.interim) -m found }"

static void write_socket(const struct fuse_plan_options *options, unsigned number,
                         struct chassis_buf *out)
{
    const struct fuse_socket_listener *listener = &options->statics->listeners[number];
    struct chassis_buf key = {0};
    chassis_buf_printf(&key, "%s %d %d", listener->name, listener->n_secrets != 0,
                       fuse_listener_ca(options->statics, listener) != NULL);
    chassis_buf_append_str(out, "'unix@");
    fuse_text_inner(out, options->directory);
    chassis_buf_printf(out, "/h%08x.sock'", (unsigned)chassis_fnv1a(key.data, key.len));
    chassis_buf_fini(&key);
}

void fuse_handover_frontend(const struct fuse_plan_options *options, unsigned number,
                            struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    bind ");
    write_socket(options, number, out);
    chassis_buf_append_str(out, " mode 600 accept-proxy\n"
                                "    http-request set-var(txn.late) int(1) if { stopping }\n"
                                "    http-request allow if " IS_LATE "\n");
    chassis_buf_append_str(out, "    http-request set-var(txn.interim) int(1)"
                                " if { req.fhdr(expect) -m found } { fc_http_major 1 }"
                                " !{ http_first_req } !" FUSE_SECOND_PASS);
    if (options->max_connections != 0) { /* it needs one more, and must not wait for that */
        chassis_buf_printf(out, " { fe_conn le %u }", options->max_connections / 2);
    }
    chassis_buf_append_str(out, "\n    http-request allow if " WANTS_INTERIM "\n");
}

void fuse_handover_choice(unsigned number, struct chassis_buf *out)
{
    chassis_buf_printf(out, "    use_backend handover-f%u if " IS_LATE "\n", number);
    chassis_buf_printf(out, "    use_backend interim-f%u if " WANTS_INTERIM "\n", number);
}

/* The new worker reports the request. A second pass (deadline.h) stays one. */
void fuse_handover_backend(const struct fuse_plan_options *options, unsigned number,
                           struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "backend handover-f%u\n"
                       "    http-reuse never\n"
                       "    option abortonclose\n"
                       "    http-request set-log-level silent if " FUSE_SECOND_PASS "\n"
                       "    http-response set-log-level silent\n",
                       number);
    for (unsigned major = 1; major <= 2; major++) {
        const char *protocol = major == 2 ? " proto h2" : "";
        chassis_buf_printf(out, "    server first-h%u ", major);
        write_socket(options, number, out);
        chassis_buf_printf(out, " send-proxy-v2%s\n    server second-h%u ", protocol, major);
        fuse_deadline_socket(options->directory, number, out);
        chassis_buf_printf(out,
                           " send-proxy-v2%s\n"
                           "    use-server second-h%u if { fc_http_major %u } " FUSE_SECOND_PASS
                           "\n"
                           "    use-server first-h%u if { fc_http_major %u }\n",
                           protocol, major, major, major, major);
    }
    chassis_buf_printf(out,
                       "\nbackend interim-f%u\n"
                       "    http-reuse never\n"
                       "    option http-server-close\n"
                       "    http-request set-log-level silent\n"
                       "    server first ",
                       number);
    write_socket(options, number, out);
    chassis_buf_append_str(out, " send-proxy-v2\n\n");
}
