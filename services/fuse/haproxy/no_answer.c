#include "fuse/haproxy/no_answer.h"

#include "fuse/haproxy/files.h"

enum { CLOCK_SLACK_MS = 3 }; /* timers count whole milliseconds */

static const uint8_t script[] = {
#include "no_answer.lua.inc"
};

const char fuse_no_answer_rules[] = ".if feature(LUA)\n"
                                    "    tcp-response inspect-delay 24d\n"
                                    "    tcp-response content lua.no_answer if !{ http_first_req }"
                                    " !{ var(txn.again) -m found } !{ status -m found }\n"
                                    ".endif\n";

void fuse_no_answer_write_global(struct fuse_plan *plan, const char *directory,
                                 struct chassis_buf *out)
{
    fuse_files_write_script(plan, directory, "no_answer", chassis_view(script, sizeof script), out);
    chassis_buf_append_str(out, ".if !feature(LUA)\n    node " FUSE_NODE_WITHOUT_LUA "\n.endif\n");
}

void fuse_no_answer_write_route(const struct fuse_route *route, struct chassis_buf *out)
{
    uint64_t ms = route->attempt_timeout_ms != 0 ? route->attempt_timeout_ms : route->timeout_ms;
    if (ms != 0) {
        chassis_buf_printf(out, "    http-request set-var(txn.due) date(%lld,ms)\n",
                           (long long)ms - CLOCK_SLACK_MS);
    }
    if (ms != 0 && !route->outlier.set) {
        chassis_buf_append_str(
            out, "    http-request set-var(txn.upload) int(1) unless " FUSE_IS_SAFE_METHOD "\n");
    }
    if ((route->retry.on & FUSE_RETRY_SENT) != 0) {
        chassis_buf_printf(out, "    http-request set-var(txn.again) int(1)%s\n",
                           route->retry.all_methods ? "" : " if " FUSE_IS_SAFE_METHOD);
    }
}
