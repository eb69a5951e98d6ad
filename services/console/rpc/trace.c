/* ConsoleService.Trace and Traces. */
#include <sys/param.h>

#include "base/hex.h"
#include "console/rpc/service.h"
#include "console/traces/gather.h"
#include "runtime/runtime.h"

enum { SPANS_MAX = 1000, RECORDS_MAX = 2000 };

static void add_part(CONSOLE(TraceResponse) * res, const struct console_target *target,
                     const struct traces_question *q, struct chassis_arena *arena)
{
    if (q->spans != NULL && q->spans->n_spans == 0 && q->logs->n_records == 0) {
        return;
    }
    CONSOLE(Part) *part = chassis_arena_alloc(arena, sizeof *part);
    *part = (CONSOLE(Part))CONSOLE_INIT(PART);
    part->name = target->name;
    part->pid = target->pid;
    part->address = target->address;
    if (q->spans == NULL) {
        part->error = console_text(chassis_error_text(&q->error));
    } else {
        part->spans = q->spans->spans;
        part->n_spans = q->spans->n_spans;
        part->records = q->logs->records;
        part->n_records = q->logs->n_records;
        part->left_out = q->spans->left_out + q->logs->left_out;
    }
    res->parts[res->n_parts++] = part;
}

/* `service`: "" = all but the console, NULL = all. Ends the call. */
static void answer(struct chassis_call *call, const char *service,
                   const Draft__Process__V1__SpansRequest *spans,
                   const Draft__Process__V1__LogsRequest *logs)
{
    const struct console *console = chassis_call_data(call);
    const char *own = chassis_runtime_settings(console->chassis)->name;
    const struct chassis_call_options options = {.timeout_ms = TRACES_TIMEOUT_MS};
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct console_target_list all = {0};
    CONSOLE(TraceResponse) res = CONSOLE_INIT(TRACE_RESPONSE);
    console_targets_list(console->targets, &all);
    struct console_target **asked = chassis_arena_alloc(arena, (all.n + 1) * sizeof(void *));
    struct traces_question *questions =
        chassis_arena_zalloc(arena, (all.n + 1) * sizeof *questions);
    size_t n = 0;
    for (size_t i = 0; i < all.n; i++) {
        const char *name = all.items[i]->name;
        if (service == NULL ||
            (service[0] != '\0' ? strcmp(name, service) == 0 : strcmp(name, own) != 0)) {
            asked[n] = all.items[i];
            console_target_client(asked[n], &questions[n].client, &questions[n].error);
            n++;
        }
    }
    for (size_t at = 0; at < n; at += TRACES_AT_ONCE) {
        traces_gather(questions + at, MIN(n - at, TRACES_AT_ONCE), spans, logs, &options, arena);
    }
    res.parts = chassis_arena_alloc(arena, (n + 1) * sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        add_part(&res, asked[i], &questions[i], arena);
    }
    console_trace_reply(call, &res);
    console_target_list_fini(&all);
}

void console_rpc_trace(struct chassis_call *call, const CONSOLE(TraceRequest) * req)
{
    Draft__Process__V1__SpansRequest spans = DRAFT__PROCESS__V1__SPANS_REQUEST__INIT;
    Draft__Process__V1__LogsRequest logs = DRAFT__PROCESS__V1__LOGS_REQUEST__INIT;
    struct console_caller caller;
    uint8_t id[16];
    if (!console_admit(call, CONSOLE_VIEWER, &caller)) {
        return;
    }
    if (strlen(req->trace_id) != 2 * sizeof id ||
        !hex_decode(req->trace_id, sizeof id, HEX_ANY_CASE, id)) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "trace_id must have 32 hexadecimal digits");
        return;
    }
    spans.trace_id = logs.trace_id = (ProtobufCBinaryData){sizeof id, id};
    spans.limit = SPANS_MAX;
    logs.last = RECORDS_MAX;
    answer(call, NULL, &spans, &logs);
}

void console_rpc_traces(struct chassis_call *call, const CONSOLE(TracesRequest) * req)
{
    Draft__Process__V1__SpansRequest any = DRAFT__PROCESS__V1__SPANS_REQUEST__INIT;
    struct console_caller caller;
    if (console_admit(call, CONSOLE_VIEWER, &caller)) {
        answer(call, req->service, req->spans != NULL ? req->spans : &any, NULL);
    }
}
