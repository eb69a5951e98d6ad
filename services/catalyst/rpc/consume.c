/* Consumer.Consume: the events that fit a template, one in each message.
 *
 * Alone, a consumer has a reader, which stands still while the client does not read.
 * With the option `group` it is a member that acknowledges what it has sent.
 * A member gets the events that fit its template. The group skips those that fit no member's.
 * At most WINDOW events wait for a slow member.
 */
#include "base/assert.h"
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/reading.h"
#include "catalyst/rpc/template.h"
#include "core/message_broker/actors/v1/actors.chassis.h"
#include "catalyst/rpc/access.h"
#include "rpc/relay.h"
#include "rpc/slow_clients.h"

enum { GAPS_MAX = 16 /* in a message */, GAPS_WAITING_MAX = 1024, WINDOW = 32 };

struct gap {
    uint64_t from, to;
    char stream[CAT_NAME_MAX + 1];
};

struct waiting {
    uint64_t sequence;
    struct chassis_buf message;
};

struct consumer {
    struct cat_reading r; /* first */
    struct cat_template template;
    struct chassis_buf gaps; /* of struct gap: not yet sent, oldest first */
    /* As a member: */
    struct cat_member *member;
    struct cat_filter_scratch scratch;
    struct waiting waiting[WINDOW]; /* not taken by the client, oldest first */
    uint32_t n;
    uint32_t used; /* credit to be given again */
};

static size_t count_gaps(const struct consumer *c)
{
    return c->gaps.len / sizeof(struct gap);
}

/* From GAPS_MAX on, a gap is merged into the last one of its stream. */
static void add_gap(struct consumer *c, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct gap *gaps = (struct gap *)(void *)c->gaps.data, new = {.from = from, .to = to};
    size_t n = count_gaps(c);
    for (size_t i = n < GAPS_MAX ? 0 : n; i-- > 0;) {
        if (chassis_view_eq(chassis_view_str(gaps[i].stream), stream)) {
            cat_gap_merge(&gaps[i].from, &gaps[i].to, from, to);
            return;
        }
    }
    if (n == GAPS_WAITING_MAX) {
        chassis_call_fail(c->r.call, CHASSIS_DATA_LOSS,
                          "events of too many streams were removed before this consumer got them");
        return;
    }
    CHASSIS_ASSERT(stream.len < sizeof new.stream);
    memcpy(new.stream, stream.data, stream.len);
    chassis_buf_append(&c->gaps, &new, sizeof new);
}

/* Forgets those that the last message has told. */
static void drop_told_gaps(struct consumer *c)
{
    if (count_gaps(c) > GAPS_MAX) {
        c->gaps.len -= GAPS_MAX * sizeof(struct gap);
        memmove(c->gaps.data, c->gaps.data + GAPS_MAX * sizeof(struct gap), c->gaps.len);
    } else {
        chassis_buf_fini(&c->gaps);
    }
}

static void build_message(struct consumer *c, const struct cat_log_event *stored)
{
    const struct gap *gaps = (const struct gap *)(void *)c->gaps.data;
    chassis_buf_clear(&c->r.out);
    wire_append_bytes(&c->r.out, 1, stored->bytes);
    for (size_t i = 0; i < count_gaps(c) && i < GAPS_MAX; i++) {
        struct chassis_buf field = {0};
        wire_append_bytes(&field, 1, chassis_view_str(gaps[i].stream));
        wire_append_nonzero(&field, 2, gaps[i].from);
        wire_append_nonzero(&field, 3, gaps[i].to);
        wire_append_bytes(&c->r.out, 100, chassis_buf_view(&field));
        chassis_buf_fini(&field);
    }
}

/* ---- alone ---- */

static bool may_get(struct consumer *c, struct chassis_view stream)
{
    return c->template.stream.len != 0 ||
           access_shows(c->r.call, &(struct access_need){ACCESS_CONSUME_STREAMS, .name = stream},
                        true);
}

static int on_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                    const struct cat_event *event)
{
    struct consumer *c = data;
    if (!cat_template_fits(&c->template, event) || !may_get(c, stream)) {
        return 0;
    }
    build_message(c, stored);
    if (c->template.stream.len != 0) {
        uint64_t after = cat_reader_after(c->r.reader, stored->sequence);
        wire_append_nonzero(&c->r.out, 101, stored->sequence);
        cat_put_fixed64(&c->r.out, 102, cat_reader_epoch(c->r.reader, stored->sequence));
        wire_append_nonzero(&c->r.out, 103, after < stored->sequence ? after : 0);
    }
    if (!cat_reading_send(&c->r)) {
        return 1;
    }
    drop_told_gaps(c);
    return 0;
}

static void on_gap(void *data, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct consumer *c = data;
    if (c->template.stream.len == 0 &&
        !access_passes(c->r.call, &(struct access_need){ACCESS_CONSUME_STREAMS, .name = stream})) {
        return;
    }
    chassis_log_warn(chassis_call_logger(c->r.call),
                     to < from ? "the stream has lost events that a consumer had read: it goes back"
                               : "consumer fell behind what is kept: events are missing for it",
                     chassis_f_view("stream", stream), chassis_f_u64("from", from),
                     chassis_f_u64("to", to));
    add_gap(c, stream, from, to);
}

static const struct cat_reader_ops reader_ops = {on_event, NULL, on_gap, cat_reading_ended};

static void read_on(struct chassis_call *call, void *reader)
{
    cat_reader_wake(reader);
}

/* ---- as a member ---- */

static void done_with(struct consumer *c, uint64_t sequence)
{
    cat_member_answer(c->member, &(struct cat_answer){.sequence = sequence, .kind = CAT_ACK});
    c->used++;
}

static bool asks_for(void *data, const struct cat_event *event)
{
    struct consumer *c = data;
    return cat_template_fits(&c->template, event) &&
           cat_filter_matches(c->r.filter, event, &c->scratch);
}

static void deliver(void *data, const struct cat_log_event *stored, uint32_t attempt)
{
    struct consumer *c = data;
    build_message(c, stored);
    drop_told_gaps(c);
    if (c->n == 0 && chassis_call_send_bytes(c->r.call, chassis_buf_view(&c->r.out)) == 0) {
        done_with(c, stored->sequence);
        return;
    }
    CHASSIS_ASSERT(c->n < WINDOW); /* no more than the credit */
    c->waiting[c->n++] = (struct waiting){stored->sequence, chassis_buf_move(&c->r.out)};
}

static void give_credit(void *data)
{
    struct consumer *c = data;
    if (c->n == 0 && c->used != 0) {
        uint32_t more = c->used;
        c->used = 0;
        cat_member_credit(c->member, more);
    }
}

static void send_waiting(struct chassis_call *call, void *data)
{
    struct consumer *c = data;
    uint32_t i = 0;
    for (; i < c->n; i++) {
        struct waiting *w = &c->waiting[i];
        if (chassis_call_send_bytes(call, chassis_buf_view(&w->message)) != 0) {
            break;
        }
        chassis_buf_fini(&w->message);
        done_with(c, w->sequence);
    }
    memmove(c->waiting, c->waiting + i, (c->n - i) * sizeof *c->waiting);
    c->n -= i;
    give_credit(c);
}

static void ended(void *data, int status, const struct chassis_error *err)
{
    struct consumer *c = data;
    c->member = NULL;
    chassis_call_fail_error(c->r.call, err);
}

static void gap(void *data, uint64_t from, uint64_t to)
{
    struct consumer *c = data;
    add_gap(c, c->template.stream, from, to);
}

static const struct cat_member_ops member_ops = {deliver, give_credit, ended, gap};

static void join(struct chassis_call *call)
{
    struct consumer *c = chassis_call_state(call);
    struct chassis_error err = {0};
    uint64_t next;
    const struct cat_template *t = &c->template;
    bool takes_all = t->source.len + t->type.len + t->subject.len == 0 && c->r.filter == NULL;
    const char *address = chassis_call_peer(call)->address;
    const struct cat_member_options options = {.stream = c->template.stream,
                                               .group = c->template.group,
                                               .name = chassis_view_str(address),
                                               .address = chassis_view_str(address),
                                               .asks_for = takes_all ? NULL : asks_for,
                                               .ops = &member_ops,
                                               .data = c};
    if (cat_member_join(cat_service_of(call)->groups, &options, &c->member, &next, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    rpc_call_set_takes_work(call);
    chassis_call_on_writable(call, send_waiting, c);
    cat_member_credit(c->member, WINDOW);
}

static void created(void *call, int status, const struct chassis_error *err)
{
    if (cat_join_resume(call, status, err)) {
        join(call);
    }
}

/* ---- the call ---- */

static void on_end(struct chassis_call *call, void *data)
{
    struct consumer *c = data;
    if (c->member != NULL && rpc_relay_is_draining(call)) {
        cat_groups_stop(cat_service_of(call)->groups);
    }
    if (c->member != NULL) {
        cat_member_leave(c->member);
    }
    for (uint32_t i = 0; i < c->n; i++) {
        chassis_buf_fini(&c->waiting[i].message);
    }
    cat_filter_scratch_fini(&c->scratch);
    chassis_buf_fini(&c->gaps);
    cat_reading_fini(call, &c->r);
}

static int prepare(struct chassis_call *call, const void *request, struct chassis_error *err)
{
    const Core__MessageBroker__Actors__V1__ConsumeRequest *req = request;
    struct consumer *c = chassis_call_state(call);
    cat_reading_init(&c->r, call);
    int rc = cat_template_of(req->message, &c->template, err);
    c->r.start = c->template.start;
    const struct cat_filter_spec spec = {.dialect = CAT_DIALECT_SQL, .sql = c->template.sql};
    return rc == 0 && spec.sql.len != 0 ? cat_filter_compile(&spec, &c->r.filter, err) : rc;
}

static void consume(struct chassis_call *call,
                    const Core__MessageBroker__Actors__V1__ConsumeRequest *req)
{
    struct consumer *c = chassis_call_state(call);
    struct cat_groups *groups = cat_service_of(call)->groups;
    const struct cat_template *t = &c->template;
    struct cat_group_info info;
    chassis_call_on_end(call, on_end, c);
    if (t->group.len != 0 && !cat_may_consume(call, t->stream)) {
        return;
    }
    if (t->group.len == 0) {
        const struct cat_reader_options options = {.stream = t->stream, .ops = &reader_ops};
        if (cat_reading_open(&c->r, options)) {
            chassis_call_on_writable(call, read_on, c->r.reader);
        }
    } else if (cat_group_get(groups, t->stream, t->group, &info, NULL) == 0) {
        join(call);
    } else {
        const struct cat_group_config config = {
            .stream = t->stream, .name = t->group, .start = t->start};
        chassis_call_hold(call);
        cat_group_create(groups, &config, created, call);
    }
}

static const struct actors_consumer_handlers handlers = {.consume = consume};
static const struct chassis_method_options options[] = {
    {.method = "Consume",
     .access = CHASSIS_ACCESS_SERVICE,
     .runs_on = CHASSIS_ON_LOOP,
     .state_bytes = sizeof(struct consumer),
     .prepare = prepare},
    {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = NULL},
};

struct chassis_service cat_consumer_service(struct cat_service *data)
{
    struct chassis_service service = actors_consumer_service(&handlers, data);
    service.options = options;
    return service;
}
