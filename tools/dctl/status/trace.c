/* dctl trace: one trace as a tree, or the recent slow and failed ones. */
#include "trace.h"

#include <stdlib.h>
#include <sys/param.h>

#include <chassis/executor.h>

#include "base/array.h"
#include "base/hex.h"
#include "base/view.h"
#include "metrics/trace.h"
#include "cli/value.h"

enum { SPANS_MAX = 1000, RECORDS_MAX = 2000, LISTED = 20, INDENT_MAX = 32 };

/* ---- the processes ---- */

/* Says on standard error what the result lacks. Returns the first process's failure, or 0. */
static int tell_gaps(struct dctl *d, const struct dctl_parts *parts, size_t *ret_answered)
{
    int code = 0;
    *ret_answered = 0;
    for (const struct dctl_part *p = parts->items; p < parts->items + parts->n; p++) {
        if (p->code != 0) {
            dctl_printf(d->err, "dctl: %s at %s did not answer: %s\n",
                        p->name != p->address ? p->name : "the process", p->address, p->error);
        }
        code = code != 0 ? code : p->code;
        *ret_answered += p->code == 0;
    }
    return code;
}

static struct dctl_node *processes_node(struct dctl *d, const struct dctl_parts *parts)
{
    struct dctl_node *list = dctl_list(&d->arena);
    for (const struct dctl_part *p = parts->items; p < parts->items + parts->n; p++) {
        struct dctl_node *node = dctl_add(list, NULL, dctl_map(&d->arena));
        dctl_add_text(&d->arena, node, "name", p->name);
        dctl_add_text(&d->arena, node, "pid", p->pid);
        dctl_add_text(&d->arena, node, "address", p->address);
        dctl_add_text(&d->arena, node, "error", p->error);
        dctl_add_u64(&d->arena, node, "left_out", p->left_out);
        dctl_add_ms(d, node, "clock_ms", p->clock_ns);
    }
    return list;
}

/* ---- the tree as a table ---- */

static const char *text_at(const struct dctl_node *map, const char *key)
{
    const struct dctl_node *node = dctl_find(map, key);
    return node != NULL && node->text.len != 0 ? (const char *)node->text.data : "";
}

/* "  key=value" for each member that the line does not show otherwise. */
static void append_members(struct dctl *d, const struct dctl_node *map, struct chassis_buf *out)
{
    static const char *const shown[] = {"time",
                                        "level",
                                        "module",
                                        "msg",
                                        "method",
                                        "trace_id",
                                        "span_id",
                                        "service",
                                        "draft.transport",
                                        "draft.status",
                                        "error.type",
                                        "rpc.system",
                                        "rpc.service",
                                        "rpc.method",
                                        "rpc.grpc.status_code",
                                        "http.request.method",
                                        "http.route",
                                        "db.operation.name"};
    for (const struct dctl_node *m = map->first; m != NULL; m = m->next) {
        size_t i = 0;
        while (i < ARRAY_LEN(shown) && strcmp(m->key, shown[i]) != 0) {
            i++;
        }
        const char *text = m->kind == DCTL_TEXT ? text_at(map, m->key) : "";
        bool bare = text[0] != '\0' && strpbrk(text, " \"\n\t") == NULL;
        if (strcmp(m->key, "draft.waited_ns") == 0) {
            double ms = strtod(text_at(map, m->key), NULL) / 1e6;
            if (ms >= 1) {
                chassis_buf_printf(out, "  waited=%.0fms", ms);
            }
        } else if (i == ARRAY_LEN(shown)) {
            chassis_buf_printf(out, "  %s=%s", m->key + (strncmp(m->key, "draft.", 6) == 0 ? 6 : 0),
                               bare ? text : dctl_json_text(&d->arena, m));
        }
    }
}

static struct dctl_node *add_row(struct dctl *d, struct dctl_node *rows, const char *service,
                                 int depth, const char *title, const struct dctl_node *members)
{
    struct chassis_buf what = {0};
    struct dctl_node *row = dctl_add(rows, NULL, dctl_map(&d->arena));
    chassis_buf_printf(&what, "%*s%s", 2 * MIN(depth, INDENT_MAX), "", title);
    append_members(d, members, &what);
    dctl_add_text(&d->arena, row, "service", service);
    dctl_add_view(&d->arena, row, "span", chassis_buf_view(&what));
    chassis_buf_fini(&what);
    return row;
}

static void add_records(struct dctl *d, struct dctl_node *rows, const struct dctl_node *records,
                        const char *service, int depth)
{
    for (const struct dctl_node *r = records->first; r != NULL; r = r->next) {
        const char *title =
            chassis_arena_printf(&d->arena, "%s: %s", text_at(r, "level"), text_at(r, "msg"));
        struct dctl_node *row =
            add_row(d, rows, service != NULL ? service : text_at(r, "service"), depth, title, r);
        dctl_add_text(&d->arena, row, "status", "log");
    }
}

static void print_tree(struct dctl *d, const struct dctl_node *trace)
{
    const struct dctl_node *spans = dctl_find(trace, "spans");
    struct dctl_node *rows = dctl_list(&d->arena);
    for (const struct dctl_node *s = spans->first; s != NULL; s = s->next) {
        int depth = (int)strtol(text_at(s, "depth"), NULL, 10);
        const char *service = text_at(s, "service");
        struct dctl_node *row =
            add_row(d, rows, service, depth, text_at(s, "name"), dctl_find(s, "attributes"));
        dctl_add_copy(&d->arena, row, "start", dctl_find(s, "start_ms"));
        dctl_add_copy(&d->arena, row, "ms", dctl_find(s, "duration_ms"));
        dctl_add_copy(&d->arena, row, "status", dctl_find(s, "status"));
        add_records(d, rows, dctl_find(s, "records"), service, depth + 1);
    }
    add_records(d, rows, dctl_find(trace, "records"), NULL, 0);
    if (spans->first != NULL) {
        dctl_printf(d->out, "trace %s at %s\n", text_at(trace, "trace_id"),
                    text_at(spans->first, "time"));
    }
    dctl_print_table(d, rows, "START,MS,STATUS,SERVICE,SPAN");
}

static void tell_corrections(struct dctl *d, const struct dctl_parts *parts)
{
    for (const struct dctl_part *p = parts->items; p < parts->items + parts->n; p++) {
        if (p->clock_ns != 0) {
            dctl_printf(d->err,
                        "dctl: the clock of %s at %s differs by %+.0f ms: its spans were moved\n",
                        p->name, p->address, (double)p->clock_ns / 1e6);
        }
        if (p->left_out != 0) {
            dctl_printf(d->err, "dctl: %llu older spans and records of %s at %s are left out\n",
                        (unsigned long long)p->left_out, p->name, p->address);
        }
    }
}

/* 32 hexadecimal digits, or a whole traceparent. */
static bool parse_id(const char *text, uint8_t ret_id[16])
{
    struct chassis_trace trace;
    if (chassis_trace_parse(chassis_view_str(text), &trace) == 0) {
        memcpy(ret_id, trace.trace_id, 16);
        return true;
    }
    return hex_decode(text, 16, HEX_ANY_CASE, ret_id) &&
           text[32 + strspn(text + 32, " \r\n")] == '\0';
}

static int show(struct dctl *d, const char *id_text, struct chassis_error *err)
{
    Draft__Process__V1__SpansRequest spans = DRAFT__PROCESS__V1__SPANS_REQUEST__INIT;
    Draft__Process__V1__LogsRequest logs = DRAFT__PROCESS__V1__LOGS_REQUEST__INIT;
    struct dctl_parts parts;
    uint8_t id[16];
    if (!parse_id(id_text, id)) {
        return dctl_usage(d, "'%s' is no trace id: 32 hexadecimal digits are expected", id_text);
    }
    spans.trace_id = logs.trace_id = (ProtobufCBinaryData){sizeof id, id};
    spans.limit = SPANS_MAX;
    logs.last = RECORDS_MAX;
    int rc = dctl_trace_ask(d, &spans, &logs, &parts, err);
    if (rc != 0) {
        return rc;
    }
    size_t answered;
    int failure = tell_gaps(d, &parts, &answered);
    struct dctl_node *trace = dctl_map(&d->arena), *records;
    dctl_add_hex(d, trace, "trace_id", spans.trace_id);
    const struct dctl_node *tree = dctl_add(trace, "spans", dctl_trace_tree(d, &parts, &records));
    dctl_add(trace, "records", records);
    dctl_add(trace, "processes", processes_node(d, &parts));
    if (answered == 0) {
        return chassis_error_set(err, failure, "no process answered");
    }
    if (tree->first == NULL && records->first == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no process that answered has this trace: it was neither sampled "
                                 "nor slow nor failed, newer ones have displaced it, or its "
                                 "process has ended");
    }
    tell_corrections(d, &parts);
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, trace, NULL);
    }
    print_tree(d, trace);
    return DCTL_OK;
}

/* ---- the list ---- */

struct found {
    const dctl_span *span;
    const struct dctl_part *part;
};

/* Within a trace the longest comes first. It stands for the trace. */
static int by_trace(const void *a, const void *b)
{
    const dctl_span *x = ((const struct found *)a)->span, *y = ((const struct found *)b)->span;
    int order = memcmp(x->trace_id.data, y->trace_id.data, 16);
    uint64_t x_ns = dctl_span_duration_ns(x), y_ns = dctl_span_duration_ns(y);
    return order != 0 ? order : (x_ns < y_ns) - (x_ns > y_ns);
}

static int newest_first(const void *a, const void *b)
{
    uint64_t x = ((const struct found *)a)->span->start_time_unix_nano;
    uint64_t y = ((const struct found *)b)->span->start_time_unix_nano;
    return (x < y) - (x > y);
}

static struct found *one_of_each_trace(struct dctl *d, const struct dctl_parts *parts,
                                       size_t *ret_n)
{
    size_t n = 0;
    for (size_t i = 0; i < parts->n; i++) {
        n += parts->items[i].n_spans;
    }
    struct found *all = chassis_arena_alloc(&d->arena, (n + 1) * sizeof *all);
    n = *ret_n = 0;
    for (const struct dctl_part *p = parts->items; p < parts->items + parts->n; p++) {
        for (size_t i = 0; i < p->n_spans; i++) {
            all[n++] = (struct found){p->spans[i], p};
        }
    }
    qsort(all, n, sizeof *all, by_trace);
    for (size_t i = 0; i < n; i++) {
        if (i == 0 ||
            memcmp(all[i].span->trace_id.data, all[*ret_n - 1].span->trace_id.data, 16) != 0) {
            all[(*ret_n)++] = all[i];
        }
    }
    qsort(all, *ret_n, sizeof *all, newest_first);
    return all;
}

static int list(struct dctl *d, struct chassis_error *err)
{
    Draft__Process__V1__SpansRequest req = DRAFT__PROCESS__V1__SPANS_REQUEST__INIT;
    struct dctl_parts parts;
    req.method = dctl_field(d, "method");
    req.at_least_ns = MIN(dctl_duration_ms(d, "at-least", 0), UINT32_MAX) * CHASSIS_NS_PER_MS;
    req.failed = dctl_flag(d, "failed");
    req.slow_or_failed = !dctl_flag(d, "all") && !dctl_flag(d, "at-least");
    req.limit = SPANS_MAX;
    int rc = dctl_trace_ask(d, &req, NULL, &parts, err);
    if (rc != 0) {
        return rc;
    }
    size_t answered, n;
    int failure = tell_gaps(d, &parts, &answered);
    if (answered == 0) {
        return chassis_error_set(err, failure, "no process answered");
    }
    const struct found *all = one_of_each_trace(d, &parts, &n);
    struct dctl_node *rows = dctl_list(&d->arena);
    for (size_t i = 0; i < n && i < dctl_number(d, "limit", LISTED); i++) {
        struct dctl_node *row = dctl_add(rows, NULL, dctl_map(&d->arena));
        dctl_add_hex(d, row, "trace_id", all[i].span->trace_id);
        dctl_add_time_ns(&d->arena, row, "time", all[i].span->start_time_unix_nano);
        dctl_add_ms(d, row, "duration_ms", (int64_t)dctl_span_duration_ns(all[i].span));
        dctl_add_text(&d->arena, row, "status", dctl_span_status(all[i].span));
        dctl_add_text(&d->arena, row, "service", all[i].part->name);
        dctl_add_text(&d->arena, row, "name", all[i].span->name);
    }
    return dctl_print_table(d, rows, "TRACE=trace_id,TIME,MS=duration_ms,STATUS,SERVICE,SPAN=name");
}

static int cmd_trace(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char *const of_list[] = {"failed", "at-least", "method", "all", "limit"};
    for (size_t i = 0; argc != 0 && i < ARRAY_LEN(of_list); i++) {
        if (dctl_flag(d, of_list[i])) {
            return dctl_usage(d, "--%s is for the list: leave out the id", of_list[i]);
        }
    }
    return argc != 0 ? show(d, argv[0], err) : list(d, err);
}

/* clang-format off */
static const struct dctl_option trace_options[] = {
    {"service", 's', DCTL_STRING, "NAME", "Ask only the processes of this service.", NULL, true},
    {"address", 0, DCTL_STRING, "HOST:PORT",
     "Ask the process with this gRPC address, instead of the registered ones.", NULL, true},
    {"registered", 0, DCTL_FLAG, NULL, "With --address: ask the registered processes, too.", NULL,
     false},
    {"failed", 0, DCTL_FLAG, NULL, "List only traces in which something failed.", NULL, false},
    {"at-least", 0, DCTL_DURATION, "TIME", "List only traces with a span as long as this.", NULL,
     false},
    {"method", 0, DCTL_STRING, "TEXT", "List only traces with a span whose name contains this.", NULL,
     false},
    {"all", 0, DCTL_FLAG, NULL, "List the sampled traces, too.", NULL, false},
    {"limit", 0, DCTL_NUMBER, "N", "List at most so many (20).", NULL, false},
    {0},
};

const struct dctl_command dctl_trace_commands[] = {
    {"trace", "[ID]", "Show a trace through all processes, or list the slow and failed ones.",
     "ID is the header draft-trace-id of an answer, or the trace_id of a log record. It needs the "
     "rights of an operator in each process. A process has 3s to answer, or --timeout.",
     0, 1, trace_options, cmd_trace},
    {0},
};
/* clang-format on */
