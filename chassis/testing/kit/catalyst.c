/* Catalyst in memory, for the real client of broker/: publishing, subscriptions and groups.
 *
 * There are no rules of streams: an event that names no stream is in all of them.
 * Threads: the fakes' loop changes the state; the test's thread reads it.
 */
#include "base/json_text.h"
#include "base/view.h"
#include "broker/broker.h"
#include "broker/internal.h"
#include "proto/message.h"
#include "testing/kit/kit.h"

typedef Core__MessageBroker__Actors__V1__CloudEvent cloud_event;
typedef Draft__Events__V1__Filter filter;

enum { DEDUPE_S = 120, DELIVERIES = 5, CREDIT = 100 };

struct stored {
    struct chassis_list link;
    cloud_event *message;
    struct chassis_event event;
    const char *stream; /* "" = all */
    uint64_t stored_ns, due_ns;
    bool published; /* by the service */
};

/* A group, or a subscription without one. */
struct reader {
    struct chassis_list link, members, pending;
    const char *stream;
    const Draft__Events__V1__GroupConfig *group; /* NULL = none */
    filter *const *filters;
    size_t n_filters;
};

struct member {
    struct chassis_list link;
    struct reader *reader;
    struct chassis_call *call;
    uint64_t credit;
};

struct pending {
    struct chassis_list link;
    const struct stored *stored;
    const struct member *sent_to; /* NULL: it waits */
    uint64_t due_ns;
    unsigned deliveries, answers;
};

static struct {
    struct chassis_list events, readers;
    uint64_t sequence;
    unsigned dead_letters;
    struct chassis_timer timer;
} broker;

static void *copy_of(const void *message)
{
    struct chassis_buf bytes = {0};
    ProtobufCMessage *copy = NULL;
    chassis_message_encode(message, &bytes);
    int rc = chassis_message_decode(((const ProtobufCMessage *)message)->descriptor,
                                    chassis_arena_take(&kit.arena, &bytes), NULL, &kit.arena, &copy,
                                    NULL);
    CHASSIS_ASSERT(rc == 0);
    return copy;
}

/* ---- who gets what ---- */

static struct chassis_view attribute(const struct chassis_event *e, const char *name)
{
    return strcmp(name, "type") == 0              ? e->type
           : strcmp(name, "source") == 0          ? e->source
           : strcmp(name, "subject") == 0         ? e->subject
           : strcmp(name, "id") == 0              ? e->id
           : strcmp(name, "datacontenttype") == 0 ? e->content_type
                                                  : chassis_event_attribute(e, name);
}

static bool passes(const filter *f, const struct chassis_event *event)
{
    bool prefix = f->dialect_case == DRAFT__EVENTS__V1__FILTER__DIALECT_PREFIX, all = true;
    if (!prefix && f->dialect_case != DRAFT__EVENTS__V1__FILTER__DIALECT_EXACT) {
        kit_fail("the kit's Catalyst knows only the filters exact and prefix");
    }
    for (size_t i = 0; i < f->exact->n_values; i++) {
        struct chassis_view has = attribute(event, f->exact->values[i]->key);
        struct chassis_view wanted = chassis_view_str(f->exact->values[i]->value);
        all &= prefix ? chassis_view_starts_with(has, wanted) : chassis_view_eq(has, wanted);
    }
    return all;
}

static bool offer(struct reader *r, const struct stored *s)
{
    bool takes = s->stream[0] == '\0' || strcmp(s->stream, r->stream) == 0;
    for (size_t i = 0; takes && i < r->n_filters; i++) {
        takes = passes(r->filters[i], &s->event);
    }
    if (takes) {
        struct pending *p = chassis_arena_zalloc(&kit.arena, sizeof *p);
        p->stored = s;
        p->due_ns = s->due_ns;
        chassis_list_append(&r->pending, &p->link);
    }
    return takes;
}

/* ---- delivering ---- */

static struct member *member_with_credit(struct reader *r)
{
    struct member *picked = NULL;
    uint64_t n = 0;
    chassis_list_foreach (it, &r->members) {
        struct member *m = chassis_list_entry(it, struct member, link);
        if (m->credit != 0 && chassis_prng_below(threads_prng(), ++n) == 0) {
            picked = m;
        }
    }
    return picked;
}

static bool send_to(struct member *m, struct pending *p)
{
    Draft__Events__V1__Delivery d = DRAFT__EVENTS__V1__DELIVERY__INIT, *list = &d;
    Draft__Events__V1__JoinResponse joined = DRAFT__EVENTS__V1__JOIN_RESPONSE__INIT;
    Draft__Events__V1__SubscribeResponse alone = DRAFT__EVENTS__V1__SUBSCRIBE_RESPONSE__INIT;
    d.sequence = p->stored->event.sequence;
    d.time_ns = p->stored->event.stored_ns;
    d.event = p->stored->message;
    d.attempt = p->deliveries + 1;
    joined.deliveries = alone.deliveries = &list;
    joined.n_deliveries = alone.n_deliveries = 1;
    if (chassis_call_send(m->call, m->reader->group != NULL ? (void *)&joined : &alone) != 0) {
        return false;
    }
    m->credit--;
    p->deliveries++;
    p->sent_to = m;
    if (m->reader->group == NULL) {
        chassis_list_remove(&p->link);
    }
    return true;
}

static void deliver(struct chassis_timer *timer)
{
    uint64_t next_ns = THREADS_NEVER, now_ns = threads_now_ns();
    chassis_list_foreach (it, &broker.readers) {
        struct reader *r = chassis_list_entry(it, struct reader, link);
        chassis_list_foreach_safe (at, &r->pending) {
            struct pending *p = chassis_list_entry(at, struct pending, link);
            struct member *m = p->sent_to == NULL ? member_with_credit(r) : NULL;
            if (m != NULL && p->due_ns > now_ns) {
                next_ns = p->due_ns < next_ns ? p->due_ns : next_ns;
            } else if (m != NULL && !send_to(m, p)) {
                break;
            }
        }
    }
    if (next_ns != THREADS_NEVER) {
        chassis_post_after(fakes_loop(), &broker.timer, next_ns - now_ns);
    }
    threads_wake(&broker);
}

static void fail_delivery(const struct reader *r, struct pending *p, bool for_good)
{
    const Draft__Events__V1__GroupConfig *g = r->group;
    size_t step = p->deliveries < g->n_backoff_ms ? p->deliveries : g->n_backoff_ms;
    p->sent_to = NULL;
    p->due_ns = threads_now_ns() + (step != 0 ? g->backoff_ms[step - 1] : 0) * CHASSIS_NS_PER_MS;
    if (for_good || p->deliveries >= (g->deliveries_max != 0 ? g->deliveries_max : DELIVERIES)) {
        chassis_list_remove(&p->link);
        broker.dead_letters++;
    }
}

static void take_answer(const struct member *m, const Draft__Events__V1__Answer *answer)
{
    chassis_list_foreach_safe (it, &m->reader->pending) {
        struct pending *p = chassis_list_entry(it, struct pending, link);
        if (p->sent_to != m || p->stored->event.sequence != answer->sequence ||
            answer->kind == DRAFT__EVENTS__V1__ANSWER__KIND__IN_PROGRESS) {
            continue;
        }
        p->answers++;
        if (answer->kind == DRAFT__EVENTS__V1__ANSWER__KIND__ACK) {
            chassis_list_remove(it);
        } else {
            fail_delivery(m->reader, p, answer->kind == DRAFT__EVENTS__V1__ANSWER__KIND__TERM);
        }
    }
}

/* ---- storing ---- */

static uint64_t delay_ns_of(const struct chassis_event *event)
{
    uint64_t ms;
    int64_t seconds, now_ns = threads_wall_ns();
    int32_t nanos;
    if (chassis_view_decimal(chassis_event_attribute(event, "delayms"), UINT32_MAX, &ms)) {
        return ms * CHASSIS_NS_PER_MS;
    }
    if (!text_parse_timestamp(chassis_event_attribute(event, "notbefore"), &seconds, &nanos) ||
        seconds < 0 || seconds >= INT64_MAX / (int64_t)CHASSIS_NS_PER_S) {
        return 0;
    }
    int64_t due_ns = seconds * (int64_t)CHASSIS_NS_PER_S + nanos;
    return due_ns > now_ns ? (uint64_t)(due_ns - now_ns) : 0;
}

static struct stored *stored_new(cloud_event *message, const char *stream, bool published)
{
    struct stored *s = chassis_arena_zalloc(&kit.arena, sizeof *s);
    s->message = message;
    broker_decode(message, &kit.arena, &s->event);
    s->stream = chassis_arena_strdup(&kit.arena, stream);
    s->published = published;
    s->stored_ns = threads_now_ns();
    s->due_ns = s->stored_ns + delay_ns_of(&s->event);
    s->event.stored_ns = (uint64_t)threads_wall_ns();
    return s;
}

static bool is_duplicate(const struct stored *s)
{
    chassis_list_foreach (it, &broker.events) {
        const struct stored *old = chassis_list_entry(it, struct stored, link);
        if (chassis_view_eq(old->event.id, s->event.id) &&
            chassis_view_eq(old->event.source, s->event.source) &&
            s->stored_ns - old->stored_ns < DEDUPE_S * CHASSIS_NS_PER_S) {
            return true;
        }
    }
    return false;
}

static void store(void *data)
{
    struct stored *s = data;
    bool taken = false;
    s->event.sequence = ++broker.sequence;
    chassis_list_append(&broker.events, &s->link);
    chassis_list_foreach (it, &broker.readers) {
        taken |= offer(chassis_list_entry(it, struct reader, link), s);
    }
    if (!taken && !s->published) {
        kit_fail("no subscription of the service takes this event of the type '%.*s'",
                 CHASSIS_VIEW_ARG(s->event.type));
    }
    deliver(NULL);
}

/* ---- the methods ---- */

static void on_publish(struct chassis_call *call, const Draft__Events__V1__PublishRequest *req)
{
    Draft__Events__V1__PublishResponse res = DRAFT__EVENTS__V1__PUBLISH_RESPONSE__INIT;
    res.request = req->request;
    for (; req->batch != NULL && res.accepted < req->batch->n_events; res.accepted++) {
        struct stored *s = stored_new(copy_of(req->batch->events[res.accepted]), req->stream, true);
        if (is_duplicate(s)) {
            res.duplicates++;
        } else {
            store(s);
            res.last_sequence = s->event.sequence;
        }
    }
    if (chassis_call_method(call)->kind == CHASSIS_UNARY) {
        chassis_call_reply(call, &res);
    } else {
        chassis_call_send(call, &res);
    }
}

static struct reader *reader_new(const char *stream, filter *const *filters, size_t n_filters,
                                 const Draft__Events__V1__Start *start)
{
    struct reader *r = chassis_arena_zalloc(&kit.arena, sizeof *r);
    r->stream = stream[0] != '\0' ? stream : "default";
    r->filters = filters;
    r->n_filters = n_filters;
    chassis_list_init(&r->members);
    chassis_list_init(&r->pending);
    chassis_list_append(&broker.readers, &r->link);
    uint64_t from = start == NULL                                             ? UINT64_MAX
                    : start->at_case == DRAFT__EVENTS__V1__START__AT_EARLIEST ? 0
                    : start->at_case == DRAFT__EVENTS__V1__START__AT_SEQUENCE ? start->sequence
                                                                              : UINT64_MAX;
    chassis_list_foreach (it, &broker.events) {
        const struct stored *s = chassis_list_entry(it, struct stored, link);
        if (s->event.sequence >= from) {
            offer(r, s);
        }
    }
    return r;
}

static void on_left(struct chassis_call *call, void *data)
{
    struct member *m = data;
    chassis_list_remove(&m->link);
    if (m->reader->group == NULL) {
        chassis_list_remove(&m->reader->link);
    }
    chassis_list_foreach (it, &m->reader->pending) {
        struct pending *p = chassis_list_entry(it, struct pending, link);
        p->sent_to = p->sent_to != m ? p->sent_to : NULL;
    }
    chassis_post_after(fakes_loop(), &broker.timer, 0);
}

static void on_writable(struct chassis_call *call, void *data)
{
    deliver(NULL);
}

static struct member *member_new(struct chassis_call *call, struct reader *r, uint64_t credit)
{
    struct member *m = chassis_arena_zalloc(&kit.arena, sizeof *m);
    *m = (struct member){.reader = r, .call = call, .credit = credit == 0 ? CREDIT : 0};
    chassis_list_append(&r->members, &m->link);
    chassis_call_set_state(call, m);
    chassis_call_on_end(call, on_left, m);
    chassis_call_on_writable(call, on_writable, NULL);
    return m;
}

static void on_subscribe(struct chassis_call *call, const Draft__Events__V1__SubscribeRequest *req)
{
    struct member *m = chassis_call_state(call);
    if (m == NULL) {
        req = copy_of(req);
        m = member_new(call, reader_new(req->stream, req->filters, req->n_filters, req->start),
                       req->credit);
    }
    m->credit += req->credit;
    deliver(NULL);
}

static struct reader *group_of(const Draft__Events__V1__JoinRequest *req)
{
    chassis_list_foreach (it, &broker.readers) {
        struct reader *r = chassis_list_entry(it, struct reader, link);
        if (r->group != NULL && strcmp(r->group->name, req->group) == 0 &&
            strcmp(r->group->stream, req->stream) == 0) {
            return r;
        }
    }
    if (req->create == NULL) {
        kit_fail("the group '%s' is joined without being created", req->group);
    }
    const Draft__Events__V1__GroupConfig *config = copy_of(req->create);
    struct reader *r =
        reader_new(config->stream, config->filters, config->n_filters, config->start);
    r->group = config;
    return r;
}

static void on_join(struct chassis_call *call, const Draft__Events__V1__JoinRequest *req)
{
    struct member *m = chassis_call_state(call);
    if (m == NULL) {
        m = member_new(call, group_of(req), req->credit);
        chassis_call_send(call,
                          &(Draft__Events__V1__JoinResponse)DRAFT__EVENTS__V1__JOIN_RESPONSE__INIT);
    }
    for (size_t i = 0; i < req->n_answers; i++) {
        take_answer(m, req->answers[i]);
    }
    m->credit += req->credit;
    deliver(NULL);
}

void catalyst_open(void)
{
    static const struct chassis_method_options options[] = {
        {.method = "*", .runs_on = CHASSIS_ON_LOOP}, {0}};
    static const struct events_event_service_handlers events = {
        .publish = on_publish,
        .publish_stream = {.message = on_publish, .end = chassis_call_finish},
        .subscribe = {.message = on_subscribe, .end = chassis_call_finish},
    };
    static const struct events_group_service_handlers groups = {
        .join = {.message = on_join, .end = chassis_call_finish}};
    struct chassis_service services[] = {events_event_service_service(&events, NULL),
                                         events_group_service_service(&groups, NULL)};
    chassis_list_init(&broker.events);
    chassis_list_init(&broker.readers);
    broker.timer.run = deliver;
    for (size_t i = 0; i < 2; i++) {
        services[i].options = options;
        chassis_test_serve(&kit, "catalyst", services[i]);
    }
}

/* ---- what a test asks for ---- */

static bool awaits_first_answer(const struct stored *s)
{
    chassis_list_foreach (it, &broker.readers) {
        const struct reader *r = chassis_list_entry(it, struct reader, link);
        chassis_list_foreach (at, &r->pending) {
            const struct pending *p = chassis_list_entry(at, struct pending, link);
            if (p->stored == s && p->answers == 0 && !chassis_list_empty(&r->members)) {
                return true;
            }
        }
    }
    return false;
}

void chassis_test_event(struct chassis_test *t, const struct chassis_event *event)
{
    struct chassis_buf bytes = {0};
    struct chassis_error err = {0};
    ProtobufCMessage *message = NULL;
    service_running();
    if (broker_encode(event, "/test", &bytes, &err) != 0 ||
        chassis_message_decode(&core__message_broker__actors__v1__cloud_event__descriptor,
                               chassis_arena_take(&kit.arena, &bytes), NULL, &kit.arena, &message,
                               &err) != 0) {
        kit_fail("the event is wrong: %s", err.text);
    }
    struct stored *s = stored_new((cloud_event *)message, "", false);
    uint64_t until_ns = s->stored_ns + THREADS_PATIENCE_S * CHASSIS_NS_PER_S;
    chassis_os_call(fakes_loop(), store, s);
    kit.doing = "the handler of the event has not returned";
    while (s->due_ns == s->stored_ns && awaits_first_answer(s)) {
        if (!threads_wait(&broker, until_ns)) {
            kit_stuck();
        }
    }
    kit.doing = NULL;
    service_settle();
}

const char *chassis_test_published(struct chassis_test *t, const char *type, unsigned times)
{
    struct chassis_buf seen = {0};
    struct chassis_view data = {0};
    unsigned n = 0;
    service_running();
    service_settle();
    chassis_list_foreach (it, &broker.events) {
        const struct stored *s = chassis_list_entry(it, struct stored, link);
        if (s->published) {
            chassis_buf_printf(&seen, "\n  event:    %.*s", CHASSIS_VIEW_ARG(s->event.type));
        }
        if (s->published && chassis_view_is(s->event.type, type)) {
            data = s->event.data;
            n++;
        }
    }
    if (n != times) {
        kit_differs(chassis_test_format(t, "the number of events '%s' differs", type),
                    chassis_test_format(t, "%u", times),
                    chassis_test_format(t, "%u%.*s", n, CHASSIS_VIEW_ARG(chassis_buf_view(&seen))));
    }
    chassis_buf_fini(&seen);
    return chassis_arena_text(&kit.arena, data);
}

void chassis_test_dead_letters(struct chassis_test *t, unsigned times)
{
    service_running();
    service_settle();
    if (broker.dead_letters != times) {
        kit_differs("the number of dead letters differs", chassis_test_format(t, "%u", times),
                    chassis_test_format(t, "%u", broker.dead_letters));
    }
}
