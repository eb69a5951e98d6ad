#include "fuse/haproxy/handover.h"

#include "base/hash.h"
#include "fuse/haproxy/deadline.h"
#include "fuse/haproxy/files.h"
#include "fuse/haproxy/text.h"

/* txn.late = the request has come after the worker was replaced. */
#define IS_LATE "{ var(txn.late) -m found }"

static const uint8_t script[] = {
#include "handover.lua.inc"
};

void fuse_handover_write_global(struct fuse_plan *plan, const char *directory,
                                struct chassis_buf *out)
{
    fuse_files_write_script(plan, directory, "handover", chassis_view(script, sizeof script), out);
}

static void write_probe_socket(const char *directory, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "'unix@");
    fuse_text_inner(out, directory);
    chassis_buf_append_str(out, "/probe.sock'");
}

void fuse_handover_probe(const char *directory, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "frontend probe\n    bind ");
    write_probe_socket(directory, out);
    chassis_buf_append_str(out, " mode 600\n    http-request return status 200\n\n");
}

static void write_socket(const struct fuse_plan_options *options, unsigned number,
                         struct chassis_buf *out)
{
    const struct fuse_socket_listener *listener = &options->statics->listeners[number];
    struct chassis_buf key = {0};
    chassis_buf_printf(&key, "%s %d %d", listener->name, fuse_listener_has_tls(listener),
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
}

void fuse_handover_choice(unsigned number, struct chassis_buf *out)
{
    chassis_buf_printf(out, "    use_backend handover-f%u if " IS_LATE "\n", number);
}

/* A second pass (deadline.h) stays one. */
void fuse_handover_backend(const struct fuse_plan_options *options, unsigned number,
                           struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "backend handover-f%u\n"
                       "    http-reuse never\n"
                       "    option abortonclose\n"
                       ".if feature(LUA)\n"
                       "    http-request lua.await_worker ",
                       number);
    write_probe_socket(options->directory, out);
    chassis_buf_append_str(out, "\n.endif\n");
    for (unsigned major = 1; major <= 2; major++) {
        const char *protocol = major == 2 ? " proto h2 max-reuse 0" : ""; /* see pools.h */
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
    chassis_buf_append_byte(out, '\n');
}
