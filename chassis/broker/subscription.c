/* Subscriptions: one session each, as the member of a consumer group or alone.
 *
 * An answer is valid only on the stream that delivered its event. When a member's stream breaks, it
 * drops the events that no handler has begun. The group delivers all unanswered ones again.
 * Handlers that have begun go on. In an ordered group, the member's lease keeps their keys from others.
 * A subscription without a group keeps its events and continues after the last one. It asks again
 * for the delayed events that later ones have overtaken.
 */
#include <stdio.h>
#include <sys/param.h>

#include "base/prng.h"
#include "broker/metrics.h"
#include "broker/subscription.h"
#include "os/os.h"

typedef Draft__Events__V1__JoinRequest join_request;
typedef Draft__Events__V1__SubscribeRequest subscribe_request;

enum { IN_FLIGHT = 64, IN_FLIGHT_MAX = 1024, PROGRESS_MS = 5000, SLOW_CLOSE_MS = 2000 };
enum { LOSSES_TOLERATED = 3 }; /* in a row, before an outage counts as a problem */
enum { DELIVERIES_MAX = 1000, BACKOFFS_MAX = 16, BACKOFF_MS_MAX = 86400000 }; /* of Catalyst */

/* --- the stream --- */

/* Call first for each message. */
static void hear(struct subscription *s, const Draft__Events__V1__Gap *gap)
{
    session_succeeded(&s->session);
    s->problem[0] = '\0';
    broker_position_gap(&s->position, gap);
    if (gap != NULL) {
        chassis_counter_add(s->broker->gaps, 1);
        chassis_log_warn(s->broker->log,
                         gap->to_sequence < gap->from_sequence
                             ? "the stream was restored, was recreated or lost its newest events: "
                               "going back to an earlier sequence"
                             : "events are gone before they were received",
                         chassis_f_str("what", s->what), chassis_f_u64("from", gap->from_sequence),
                         chassis_f_u64("to", gap->to_sequence));
    }
}

static void note_diversion(struct subscription *s, const Draft__Events__V1__Diversion *diversion)
{
    if (diversion == NULL) {
        return;
    }
    chassis_buf_clear(&s->diverted_to);
    for (size_t i = 0; i < diversion->n_streams; i++) {
        chassis_buf_printf(&s->diverted_to, "%s'%s'", i != 0 ? ", " : "", diversion->streams[i]);
    }
    if (diversion->n_streams != 0) {
        chassis_log_warn(s->broker->log,
                         "a subscription reads the default stream, but rules send some of its "
                         "events to other streams",
                         chassis_f_str("what", s->what),
                         chassis_f_view("streams", chassis_buf_view(&s->diverted_to)));
    }
}

static void report_every(struct subscription *s, uint32_t ms)
{
    s->report_ms = ms;
    chassis_post_after(s->broker->loop, &s->still_working, ms * CHASSIS_NS_PER_MS);
}

static void on_joined(void *data, const void *message)
{
    struct subscription *s = data;
    const Draft__Events__V1__JoinResponse *res = message;
    hear(s, res->gap);
    note_diversion(s, res->diversion);
    if (res->ack_wait_ms != 0 && !s->stopped) { /* a running handler must not lose its key */
        report_every(s, MIN(res->ack_wait_ms / 3 + 1, RECEIVED_STILL_WORKING_MS));
    }
    received_take(s, res->deliveries, res->n_deliveries);
    broker_position_advance(&s->position, res->next_sequence, res->epoch);
}

static void on_subscribed(void *data, const void *message)
{
    struct subscription *s = data;
    const Draft__Events__V1__SubscribeResponse *res = message;
    hear(s, res->gap);
    note_diversion(s, res->diversion);
    received_take(s, res->deliveries, res->n_deliveries);
    broker_position_progress(&s->position, res);
}

static void on_writable(void *data)
{
    received_answer(data);
}

/* Unlike an outage, a refusal lasts until somebody acts. */
static bool is_refusal(int code)
{
    return code == CHASSIS_NOT_FOUND || code == CHASSIS_INVALID_ARGUMENT ||
           code == CHASSIS_FAILED_PRECONDITION || code == CHASSIS_PERMISSION_DENIED ||
           code == CHASSIS_UNAUTHENTICATED;
}

static void on_lost(void *data, int code, const char *text)
{
    struct subscription *s = data;
    struct catalyst_broker *b = s->broker;
    chassis_cancel(b->loop, &s->still_working);
    if (!session_awaits_token(&s->session, code) &&
        (is_refusal(code) || s->session.backoff.attempts > LOSSES_TOLERATED)) {
        snprintf(s->problem, sizeof s->problem, "%s",
                 is_refusal(code) ? text : chassis_status_text(code));
    }
    if (s->stopped) {
        session_stop(&s->session);
        subscription_free_if_over(s);
    } else if (s->group != NULL) {
        pthread_mutex_lock(&b->mutex);
        received_drop(&s->held, false);
        pthread_mutex_unlock(&b->mutex);
    }
}

static void set_start(const struct subscription *s, Draft__Events__V1__Start *start)
{
    if (s->group == NULL && s->position.next != 0) {
        broker_position_start(&s->position, start);
    } else if (s->earliest) {
        start->at_case = DRAFT__EVENTS__V1__START__AT_EARLIEST;
        start->earliest = 1;
    } else {
        start->at_case = DRAFT__EVENTS__V1__START__AT_NEW;
        start->new_ = 1;
    }
}

static bool shares_group(const struct subscription *s, const struct subscription *other)
{
    return other != s && !other->stopped && other->group != NULL &&
           strcmp(other->group, s->group) == 0 && strcmp(other->stream, s->stream) == 0;
}

static struct broker_filters asked_by(const struct subscription *s, struct chassis_arena *arena)
{
    return s->filters.n != 0 ? s->filters : broker_filters_every_type(arena);
}

/* What the subscriptions of this process ask of the group together. Nothing if that is what `s` asks
 * for. So a lone subscription with `ignore_type` takes the group as it is. */
static struct broker_filters asked_of_group(const struct subscription *s,
                                            struct chassis_arena *arena)
{
    struct broker_filters all = {0};
    bool differ = s->every_type;
    chassis_list_foreach (it, &s->broker->subscriptions) {
        const struct subscription *other = chassis_list_entry(it, struct subscription, link);
        if (other != s && !shares_group(s, other)) {
            continue;
        }
        struct broker_filters asked = asked_by(other, arena);
        differ = differ || !broker_filters_imply(other->filters, s->filters) ||
                 !broker_filters_imply(s->filters, other->filters);
        all = all.n != 0 ? broker_filters_either(arena, all, asked) : asked;
    }
    return differ ? all : (struct broker_filters){0};
}

/* Whichever subscription of this process makes the group, it gets the order that one of them needs. */
static bool group_needs_order(const struct subscription *s)
{
    bool ordered = s->ordered_by_key;
    chassis_list_foreach (it, &s->broker->subscriptions) {
        const struct subscription *other = chassis_list_entry(it, struct subscription, link);
        ordered = ordered || (shares_group(s, other) && other->ordered_by_key);
    }
    return ordered;
}

static int send_subscribe(struct subscription *s)
{
    Draft__Events__V1__Start start = DRAFT__EVENTS__V1__START__INIT;
    subscribe_request req = DRAFT__EVENTS__V1__SUBSCRIBE_REQUEST__INIT;
    size_t held = 0;
    set_start(s, &start);
    pthread_mutex_lock(&s->broker->mutex);
    chassis_list_foreach (it, &s->held) { /* these return their credit on the new stream */
        chassis_list_entry(it, struct received, link)->generation = s->session.generation;
        held++;
    }
    pthread_mutex_unlock(&s->broker->mutex);
    req.stream = s->stream;
    req.start = &start;
    req.delayed_from_sequence = s->position.delayed_from;
    req.filters = s->filters.items;
    req.n_filters = s->filters.n;
    req.credit = held < s->in_flight ? s->in_flight - held : 1;
    req.batch_max = s->in_flight;
    req.progress_ms = PROGRESS_MS;
    req.watch_rules = !s->names_stream;
    return chassis_stream_send(s->session.stream, &req);
}

static int send_join(struct subscription *s)
{
    Draft__Events__V1__Start start = DRAFT__EVENTS__V1__START__INIT, resume;
    join_request req = DRAFT__EVENTS__V1__JOIN_REQUEST__INIT;
    Draft__Events__V1__GroupConfig config = DRAFT__EVENTS__V1__GROUP_CONFIG__INIT;
    Draft__Events__V1__Lease lease = DRAFT__EVENTS__V1__LEASE__INIT;
    uint64_t hashes[SUBSCRIPTION_PARALLEL_MAX];
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct broker_filters together = asked_of_group(s, &arena);
    set_start(s, &start);
    req.stream = config.stream = s->stream;
    req.group = config.name = s->group;
    req.member = s->broker->service;
    req.create = &config;
    req.resume = broker_position_start(&s->position, &resume);
    req.credit = s->in_flight;
    req.batch_max = s->in_flight;
    req.group_filters = together.items;
    req.n_group_filters = together.n;
    req.watch_rules = !s->names_stream;
    req.require_order = s->ordered_by_key;
    config.ordered_by_key = group_needs_order(s);
    while (config.ordered_by_key && s->lease_id == 0) {
        chassis_base_random_bytes(&s->lease_id, sizeof s->lease_id);
    }
    if (s->lease_id != 0) {
        lease.id = s->lease_id;
        lease.connection = s->session.generation;
        received_lease(s, &lease, hashes);
        req.lease = &lease;
    }
    config.start = &start;
    config.filters = s->filters.items;
    config.n_filters = s->filters.n;
    config.deliveries_max = s->deliveries;
    config.backoff_ms = s->backoff_ms;
    config.n_backoff_ms = s->n_backoff_ms;
    broker_group_defaults(&config);
    int rc = chassis_stream_send(s->session.stream, &req);
    chassis_arena_fini(&arena);
    return rc;
}

static void on_connect(void *data)
{
    struct subscription *s = data;
    if (!broker_open(&s->session, s->group != NULL ? &events_group_service_join_method
                                                   : &events_event_service_subscribe_method)) {
        return;
    }
    s->credit_due = 0;
    chassis_buf_clear(&s->diverted_to);
    (void)(s->group != NULL ? send_join(s) : send_subscribe(s)); /* fails only if `lost` is due */
    if (s->group != NULL) {
        report_every(s, RECEIVED_STILL_WORKING_MS);
    }
}

/* --- lifecycle --- */

static void subscription_free(struct subscription *s)
{
    session_stop(&s->session);
    chassis_cancel(s->broker->loop, &s->still_working);
    received_drop(&s->held, true);
    received_drop(&s->answered, true);
    chassis_list_remove(&s->link);
    chassis_arena_fini(&s->arena);
    chassis_buf_fini(&s->diverted_to);
    handler_stats_reset(s->stats);
    pthread_mutex_lock(&s->broker->mutex);
    s->broker->subscribed--;
    pthread_cond_broadcast(&s->broker->changed);
    pthread_mutex_unlock(&s->broker->mutex);
    free(s->workers);
    free(s->stream);
    free(s->group);
    free(s->what);
    free(s);
}

void subscription_free_if_over(struct subscription *s)
{
    pthread_mutex_lock(&s->broker->mutex);
    bool over = s->stopped && s->session.stream == NULL && s->running == 0 && !s->answers_posted;
    pthread_mutex_unlock(&s->broker->mutex);
    if (over) {
        subscription_free(s);
    }
}

static void start_session(struct subscription *s)
{
    if (!s->started && !s->stopped) {
        s->started = true;
        session_start(&s->session);
    }
}

void subscriptions_gather(void *broker)
{
    struct catalyst_broker *b = broker;
    b->gathering = true;
}

void subscriptions_start(void *broker)
{
    struct catalyst_broker *b = broker;
    b->gathering = false;
    chassis_list_foreach (it, &b->subscriptions) {
        start_session(chassis_list_entry(it, struct subscription, link));
    }
}

static void begin_on_loop(void *data)
{
    static const struct session_ops member = {on_connect, on_joined, on_writable, on_lost};
    static const struct session_ops alone = {on_connect, on_subscribed, on_writable, on_lost};
    struct subscription *s = data;
    chassis_list_append(&s->broker->subscriptions, &s->link);
    s->session = broker_session(s->broker, s->what, s->group != NULL ? &member : &alone, s);
    if (!s->broker->gathering) {
        start_session(s);
    }
}

static void make_filters(struct subscription *s, const char *type,
                         const struct chassis_subscribe_options *o)
{
    struct broker_filters *f = &s->filters;
    f->items =
        chassis_arena_alloc(&s->arena, (o->n_tags + 1) * sizeof(Draft__Events__V1__Filter *));
    f->items[0] = o->ignore_type ? NULL : broker_filter_of_type(&s->arena, type);
    f->n = f->items[0] != NULL;
    for (size_t i = 0; i < o->n_tags; i++) {
        const char *name = chassis_arena_text(&s->arena, o->tags[i].name);
        f->items[f->n++] = broker_filter_of_attribute(&s->arena, name, o->tags[i].value, false);
    }
    s->every_type = f->n == 0 && !o->ignore_type;
}

static unsigned bounded(unsigned value, unsigned otherwise, unsigned max)
{
    value = value != 0 ? value : otherwise;
    return value < max ? value : max;
}

int subscription_check_options(const char *type, const struct chassis_subscribe_options *o,
                               struct chassis_error *err)
{
    bool fits = o->deliveries <= DELIVERIES_MAX && o->n_backoff_ms <= BACKOFFS_MAX;
    for (size_t i = 0; fits && i < o->n_backoff_ms; i++) {
        fits = o->backoff_ms != NULL && o->backoff_ms[i] <= BACKOFF_MS_MAX;
    }
    const char *why = NULL;
    if ((type == NULL || type[0] == '\0') && !o->ignore_type) {
        why = "needs a type, or ignore_type";
    } else if (!fits) {
        why = "has at most 1000 deliveries, and at most 16 pauses of up to a day in backoff_ms";
    } else if (o->backoff_ms != NULL && o->n_backoff_ms == 0) {
        why = "with backoff_ms needs n_backoff_ms";
    } else if (o->group == NULL &&
               (o->deliveries != 0 || o->n_backoff_ms != 0 || o->reject_invalid)) {
        why = "needs a group for deliveries, backoff_ms and reject_invalid";
    } else if (o->group == NULL && o->ordered_by_key) {
        why = "needs a group for ordered_by_key";
    }
    return why != NULL ? chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a subscription %s", why)
                       : 0;
}

static void copy_retries(struct subscription *s, const struct chassis_subscribe_options *o)
{
    s->reject_invalid = o->reject_invalid;
    s->deliveries = o->deliveries;
    s->n_backoff_ms = o->n_backoff_ms;
    if (o->n_backoff_ms != 0) {
        s->backoff_ms = chassis_arena_alloc(&s->arena, o->n_backoff_ms * sizeof *s->backoff_ms);
        memcpy(s->backoff_ms, o->backoff_ms, o->n_backoff_ms * sizeof *s->backoff_ms);
    }
}

static void init_metrics(struct subscription *s, const char *name)
{
    struct broker_handler_metrics m = broker_get_handler_metrics(name);
    s->succeeded = m.succeeded;
    s->failed = m.failed;
    s->stats = m.stats;
}

int subscription_open(struct chassis_broker *broker, const char *type,
                      const struct chassis_subscribe_options *o, chassis_event_fn handler,
                      void *data, struct chassis_subscription **ret_subscription,
                      struct chassis_error *err)
{
    struct catalyst_broker *b = chassis_container_of(broker, struct catalyst_broker, broker);
    char what[400];
    int rc = subscription_check_options(type, o, err);
    if (rc != 0) {
        return rc;
    }
    struct subscription *s = chassis_base_zalloc(sizeof *s);
    s->base.broker = broker;
    s->broker = b;
    s->stream = chassis_base_strdup(o->stream != NULL ? o->stream : "default");
    s->group = o->group != NULL ? chassis_base_strdup(o->group) : NULL;
    chassis_arena_init(&s->arena, NULL, 0, 0);
    const char *name =
        chassis_arena_printf(&s->arena, "%s of %s%s%s", type != NULL ? type : "*", s->stream,
                             s->group != NULL ? "/" : "", s->group != NULL ? s->group : "");
    snprintf(what, sizeof what, "subscription %s at %s", name, b->url);
    s->what = chassis_base_strdup(what);
    init_metrics(s, name);
    make_filters(s, type, o);
    copy_retries(s, o);
    s->earliest = o->earliest;
    s->ordered_by_key = o->ordered_by_key;
    s->names_stream = o->stream != NULL;
    s->handler = handler;
    s->data = data;
    s->executor = o->executor != NULL ? o->executor : b->workers;
    s->n_workers = bounded(o->parallel, 1, SUBSCRIPTION_PARALLEL_MAX);
    s->in_flight = bounded(o->in_flight, IN_FLIGHT, IN_FLIGHT_MAX);
    s->workers = chassis_base_zalloc(s->n_workers * sizeof *s->workers);
    for (unsigned i = 0; i < s->n_workers; i++) {
        s->workers[i].task.run = received_run_worker;
        s->workers[i].subscription = s;
    }
    chassis_list_init(&s->held);
    chassis_list_init(&s->answered);
    chassis_list_init(&s->link);
    s->answers.run = received_run_answers;
    s->still_working.run = received_still_working;
    pthread_mutex_lock(&b->mutex);
    b->subscribed++;
    pthread_mutex_unlock(&b->mutex);
    if (ret_subscription != NULL) {
        *ret_subscription = &s->base;
    }
    chassis_os_post_call(b->loop, begin_on_loop, s);
    return 0;
}

/* A member waits for the server to end the stream: a cancellation could overtake its last answers.
 * Runs a second time if the broker closes meanwhile. */
static void stop_on_loop(void *data)
{
    struct subscription *s = data;
    chassis_cancel(s->broker->loop, &s->still_working);
    received_answer(s);
    received_release(s);
    s->stopped = true;
    if (s->session.stream != NULL && s->group != NULL) {
        s->session.log = NULL; /* do not log this end as an outage */
        chassis_stream_half_close(s->session.stream);
    } else {
        session_stop(&s->session);
    }
    subscription_free_if_over(s);
}

/* False if some still run at `until_ns`. The caller holds the mutex. */
static bool await_handlers(struct subscription *s, uint64_t until_ns)
{
    while (s->running != 0 &&
           chassis_os_cond_wait_until(&s->broker->changed, &s->broker->mutex, until_ns)) {
    }
    return s->running == 0;
}

void subscription_close(struct chassis_subscription *subscription)
{
    struct subscription *s = chassis_container_of(subscription, struct subscription, base);
    struct catalyst_broker *b = s->broker;
    CHASSIS_ASSERT(!chassis_is_current(b->loop));
    pthread_mutex_lock(&b->mutex);
    s->stopping = true;
    received_drop(&s->held, false);
    if (!await_handlers(s, chassis_os_monotonic_ns() + SLOW_CLOSE_MS * CHASSIS_NS_PER_MS)) {
        pthread_mutex_unlock(&b->mutex); /* a log sink may publish */
        chassis_log_warn(b->log, "closing waits for the handler of an event",
                         chassis_f_str("what", s->what));
        pthread_mutex_lock(&b->mutex);
    }
    while (s->running != 0) {
        pthread_cond_wait(&b->changed, &b->mutex);
    }
    pthread_mutex_unlock(&b->mutex);
    chassis_os_post_call(b->loop, stop_on_loop, s);
}

void subscriptions_problems(struct chassis_broker *broker, struct chassis_buf *ret_why)
{
    struct catalyst_broker *b = chassis_container_of(broker, struct catalyst_broker, broker);
    chassis_list_foreach (it, &b->subscriptions) {
        const struct subscription *s = chassis_list_entry(it, struct subscription, link);
        if (s->problem[0] != '\0' && !s->stopped) {
            chassis_buf_printf(ret_why, "%sa subscription to stream '%s' gets no events: %s",
                               ret_why->len != 0 ? "; " : "", s->stream, s->problem);
        } else if (s->diverted_to.len != 0 && !s->stopped) {
            chassis_buf_printf(ret_why,
                               "%sthe %s misses the events that the rules of %s take: subscribe to "
                               "that stream, or give the stream 'default' the same rule",
                               ret_why->len != 0 ? "; " : "", s->what,
                               (const char *)s->diverted_to.data);
        }
    }
}

void subscriptions_quiesce(struct catalyst_broker *b)
{
    pthread_mutex_lock(&b->mutex);
    while (b->running != 0) {
        pthread_cond_wait(&b->changed, &b->mutex);
    }
    pthread_mutex_unlock(&b->mutex);
}

void subscriptions_refuse(void *broker)
{
    struct catalyst_broker *b = broker;
    pthread_mutex_lock(&b->mutex);
    chassis_list_foreach (it, &b->subscriptions) {
        struct subscription *s = chassis_list_entry(it, struct subscription, link);
        s->stopping = true;
        received_drop(&s->held, false);
    }
    pthread_mutex_unlock(&b->mutex);
}

void subscriptions_stop(void *broker)
{
    struct catalyst_broker *b = broker;
    chassis_list_foreach_safe (it, &b->subscriptions) {
        stop_on_loop(chassis_list_entry(it, struct subscription, link));
    }
}

void subscriptions_free(struct catalyst_broker *b)
{
    chassis_list_foreach_safe (it, &b->subscriptions) {
        struct subscription *s = chassis_list_entry(it, struct subscription, link);
        CHASSIS_ASSERT(s->running == 0);
        subscription_free(s);
    }
}
