/* Reads the records that the living instances of a service keep in memory: one stream from each. */
#include <poll.h>
#include <stdatomic.h>

#include "base/host_port.h"
#include "base/json_text.h"
#include "base/view.h"
#include "cli/connect.h"
#include "logs.h"
#include "os/os.h"
#include "status/trace.h"

enum { RECORDS_MAX = 2000, ANSWER_MS = 5000 };
enum instance_state { INSTANCE_IDLE, INSTANCE_ASKED, INSTANCE_ANSWERING, INSTANCE_ENDED };

/* Whatever process has this address. While it is asked or answering, the fields below `state` belong to
 * the executor's thread. */
struct instance {
    struct instance *next;
    struct logs_merge *merge;
    const char *address, *machine, *port;
    struct chassis_client *client;
    bool reported; /* that it does not answer */
    _Atomic enum instance_state state;
    struct chassis_error status;
    bool answered;
    int64_t lines;
    uint64_t last_ns; /* the time of the last record, and how many had it */
    size_t n_at_last;
};

static const char *time_of(const char *record, struct chassis_arena *a, uint64_t *ret_ns)
{
    struct dctl_node *node;
    int64_t seconds = 0;
    int32_t nanos = 0;
    const char *text = "";
    if (dctl_json_parse(a, chassis_view_str(record), &node, &(struct chassis_error){0}) == 0 &&
        node->kind == DCTL_MAP) {
        text = logs_text_at(node, "time");
    }
    (void)text_parse_timestamp(chassis_view_str(text), &seconds, &nanos);
    *ret_ns = (uint64_t)seconds * CHASSIS_NS_PER_S + (uint64_t)nanos;
    return text;
}

/* The first message of a stream has the past, and so repeats what an earlier stream has brought. */
static void on_records(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    const Draft__Process__V1__LogsResponse *res = message;
    struct instance *in = data;
    FILE *err = in->merge->d->err;
    uint64_t seen_ns = in->answered ? 0 : in->last_ns;
    size_t repeats = in->n_at_last;
    struct chassis_arena a;
    chassis_arena_init(&a, NULL, 0, 0);
    for (size_t i = 0; i < res->n_records; i++) {
        struct logs_line line = {.machine = in->machine,
                                 .instance = in->port,
                                 .text = chassis_view_str(res->records[i]),
                                 .order = in->lines++};
        const char *time = time_of(res->records[i], &a, &line.time_ns);
        if (i == 0 && !in->answered && line.time_ns > seen_ns &&
            line.time_ns > in->merge->query.since_ns) {
            dctl_printf(err, "dctl: the records of %s begin at %s\n", in->address, time);
        }
        if (line.time_ns < seen_ns || (line.time_ns == seen_ns && repeats != 0)) {
            repeats -= line.time_ns == seen_ns;
            continue;
        }
        in->n_at_last = line.time_ns == in->last_ns ? in->n_at_last + 1 : 1;
        in->last_ns = line.time_ns;
        (void)logs_add(in->merge, &line);
    }
    chassis_arena_fini(&a);
    if (in->answered && res->left_out != 0) {
        dctl_printf(err, "dctl: %llu records of %s are left out, because it logs too fast\n",
                    (unsigned long long)res->left_out, in->address);
    }
    in->answered = true;
    in->state = INSTANCE_ANSWERING;
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct instance *in = data;
    in->status = (struct chassis_error){0};
    if (status->code != 0) {
        chassis_error_set(&in->status, status->code, "%s", status->text);
    }
    in->state = INSTANCE_ENDED;
}

static void ask(struct instance *in)
{
    static const struct chassis_stream_handlers handlers = {.message = on_records,
                                                            .closed = on_closed};
    Draft__Process__V1__LogsRequest req = DRAFT__PROCESS__V1__LOGS_REQUEST__INIT;
    struct chassis_client_stream *stream;
    struct chassis_error err = {0};
    req.last = RECORDS_MAX;
    req.follow = in->merge->query.follow;
    in->answered = false;
    in->state = INSTANCE_ASKED;
    if (chassis_stream_open(in->client, &process_service_logs_method,
                            &(struct chassis_call_options){.closed_after_half_close = true},
                            &handlers, in, &stream, &err) != 0) {
        in->status = err;
        in->state = INSTANCE_ENDED;
        return;
    }
    chassis_stream_send_last(stream, &req);
}

/* Blueprint stays dctl's own client. */
static int add_instance(struct logs_merge *m, struct instance **all, const struct dctl_part *part,
                        struct chassis_error *err)
{
    struct dctl *d = m->d;
    struct chassis_client *blueprint = d->client;
    const char *target = d->target;
    struct instance *in = chassis_arena_zalloc(&d->arena, sizeof *in);
    struct chassis_view host;
    in->merge = m;
    in->address = chassis_arena_strdup(&d->arena, part->address);
    const char *port = host_port_cut(in->address, &host);
    in->port = port != NULL ? port - 1 : "";
    in->machine = chassis_arena_text(&d->arena, host);
    d->client = NULL;
    int rc = dctl_client_named(d, in->address, part->server_name, err);
    in->client = d->client;
    d->client = blueprint;
    d->target = target;
    if (rc == 0) {
        in->next = *all;
        *all = in;
        ask(in);
    }
    return rc;
}

/* Asks the instances that are registered now, unless they have a stream. This repeats for as long as
 * the command follows, so the listing has an arena of its own. */
static int ask_registered(struct logs_merge *m, struct instance **all, struct chassis_error *err)
{
    struct dctl *d = m->d;
    struct dctl_parts parts = {0};
    struct chassis_arena kept = d->arena;
    chassis_arena_init(&d->arena, NULL, 0, 0);
    int rc = dctl_parts_find(d, m->query.service, &parts, err);
    struct chassis_arena listing = d->arena;
    d->arena = kept;
    for (size_t i = 0; rc == 0 && i < parts.n; i++) {
        struct instance *in = *all;
        while (in != NULL && strcmp(in->address, parts.items[i].address) != 0) {
            in = in->next;
        }
        if (in == NULL) {
            rc = add_instance(m, all, &parts.items[i], err);
        } else if (in->state == INSTANCE_IDLE) {
            ask(in);
        }
    }
    chassis_arena_fini(&listing);
    return rc;
}

static bool any_is(const struct instance *in, enum instance_state state)
{
    while (in != NULL && in->state != state) {
        in = in->next;
    }
    return in != NULL;
}

/* Names each instance once that has failed, or with `overdue` is still silent. Returns whether there is one. */
static bool report_failures(struct dctl *d, struct instance *all, bool overdue)
{
    bool any = false;
    for (struct instance *in = all; in != NULL; in = in->next) {
        enum instance_state state = in->state;
        bool failed =
            state == INSTANCE_ENDED ? in->status.code != 0 : state == INSTANCE_ASKED && overdue;
        if (failed && !in->reported) {
            dctl_printf(d->err, "dctl: no records from %s: %s\n", in->address,
                        state == INSTANCE_ENDED ? chassis_error_text(&in->status)
                                                : "it does not answer");
        }
        in->reported = failed || (in->reported && state != INSTANCE_ANSWERING);
        if (state == INSTANCE_ENDED) {
            in->state = INSTANCE_IDLE;
        }
        any = any || failed;
    }
    return any;
}

static void follow(struct logs_merge *m, struct instance **all)
{
    int last_rc = 0;
    for (unsigned step = 1; logs_print(m); step++) {
        struct chassis_error err = {0};
        poll(NULL, 0, LOGS_STEP_MS);
        if (step % (LOGS_RETRY_MS / LOGS_STEP_MS) != 0) {
            continue;
        }
        (void)report_failures(m->d, *all, false);
        int rc = ask_registered(m, all, &err);
        if (rc != 0 && last_rc == 0) {
            dctl_printf(m->d->err, "dctl: %s; trying again\n", chassis_error_text(&err));
        }
        last_rc = rc;
    }
}

static int show(struct logs_merge *m, struct instance **all, struct chassis_error *err)
{
    if (ask_registered(m, all, err) != 0) {
        return chassis_error_wrap(
            err, "without --env or --ssh, only living instances on the chassis are asked");
    }
    uint64_t end_ns = chassis_os_monotonic_ns() +
                      dctl_duration_ms(m->d, "timeout", ANSWER_MS) * CHASSIS_NS_PER_MS;
    while (any_is(*all, INSTANCE_ASKED) && chassis_os_monotonic_ns() < end_ns) {
        poll(NULL, 0, 10);
    }
    (void)logs_print(m);
    bool incomplete = report_failures(m->d, *all, true);
    if (m->query.follow) {
        follow(m, all);
    }
    return incomplete ? DCTL_UNAVAILABLE : DCTL_OK;
}

int logs_read_instances(struct logs_merge *m, struct chassis_error *err)
{
    struct instance *all = NULL;
    if (!dctl_connect(m->d, NULL, err)) {
        return dctl_code_of(err);
    }
    int rc = show(m, &all, err);
    for (struct instance *in = all; in != NULL; in = in->next) {
        chassis_client_free(in->client);
    }
    while (any_is(all, INSTANCE_ASKED) ||
           any_is(all, INSTANCE_ANSWERING)) { /* they are cancelled */
        poll(NULL, 0, 1);
    }
    return rc;
}
