/* Received events. Each is kept until its handler has returned and its answer is sent. */
#include "base/hash.h"
#include "broker/subscription.h"
#include "broker/tracing.h"

typedef Draft__Events__V1__JoinRequest join_request;
typedef Draft__Events__V1__SubscribeRequest subscribe_request;
typedef Draft__Events__V1__Answer answer;

enum {
    ANSWERS_MAX = 256, /* in one message */
    REASON_SIZE = 256, /* Catalyst ends the stream of a member that sends a longer reason */
};

static void received_free(struct received *r)
{
    struct chassis_arena arena = r->arena; /* `r` is allocated in this arena */
    chassis_list_remove(&r->link);
    chassis_arena_fini(&arena);
}

void received_drop(struct chassis_list *list, bool begun_too)
{
    chassis_list_foreach_safe (it, list) {
        struct received *r = chassis_list_entry(it, struct received, link);
        if (begun_too || !r->begun) {
            received_free(r);
        }
    }
}

/* --- handlers --- */

static struct chassis_view key_of(const struct chassis_event *event)
{
    struct chassis_view key = chassis_event_attribute(event, "partitionkey");
    return key.len != 0 ? key : event->subject;
}

/* When a connection is lost or the ack wait has passed, Catalyst takes events back, but their handlers
 * go on. An event of the same key must wait for them, also if Catalyst is too old for leases or the
 * lease has expired. They are held before it. */
static bool key_is_busy(const struct subscription *s, const struct received *r)
{
    struct chassis_view key = key_of(&r->event);
    if (key.len == 0) {
        return false;
    }
    chassis_list_foreach (it, &s->held) {
        const struct received *other = chassis_list_entry(it, struct received, link);
        if (other == r) {
            break;
        }
        if (other->begun && chassis_view_eq(key, key_of(&other->event))) {
            return true;
        }
    }
    return false;
}

/* The oldest event that no handler has started, and that may start. The caller holds the mutex. */
static struct received *next_waiting(struct subscription *s)
{
    chassis_list_foreach (it, &s->held) {
        struct received *r = chassis_list_entry(it, struct received, link);
        if (!r->begun && !(s->ordered_by_key && key_is_busy(s, r))) {
            return r;
        }
    }
    return NULL;
}

static void post_answers(struct subscription *s)
{
    if (!s->answers_posted) {
        s->answers_posted = true;
        chassis_post(s->broker->loop, &s->answers);
    }
}

/* The first failure is a warning, and so are the second, the fourth and so on. */
static void log_failure(const struct subscription *s, const struct received *r,
                        const struct chassis_error *why)
{
    uint64_t n = chassis_counter_value(s->failed);
    chassis_log_at(s->broker->log, (n & (n - 1)) == 0 ? CHASSIS_LOG_WARN : CHASSIS_LOG_DEBUG,
                   "a handler did not take an event", chassis_f_str("what", s->what),
                   chassis_f_view("id", r->event.id), chassis_f_code(r->result), chassis_f_err(why),
                   chassis_f_u64("failures", n));
}

/* Cuts the text before a character that does not fit. */
static char *copy_reason(struct chassis_arena *arena, const char *text)
{
    size_t len = strnlen(text, REASON_SIZE - 1);
    while (len != 0 && ((uint8_t)text[len] & 0xc0) == 0x80) {
        len--;
    }
    return chassis_arena_strndup(arena, text, len);
}

/* Handles one event, then requeues itself so that other tasks can run. */
void received_run_worker(struct chassis_task *task)
{
    struct worker *w = chassis_container_of(task, struct worker, task);
    struct subscription *s = w->subscription;
    struct catalyst_broker *b = s->broker;
    pthread_mutex_lock(&b->mutex);
    struct received *r = s->stopping ? NULL : next_waiting(s);
    if (r == NULL) {
        w->busy = false;
        s->running--;
        b->running--;
        pthread_cond_broadcast(&b->changed);
        pthread_mutex_unlock(&b->mutex);
        return;
    }
    r->begun = true;
    pthread_mutex_unlock(&b->mutex);
    chassis_counter_add(b->received, 1);
    struct chassis_error why;
    r->result = broker_run_handler(&r->event, s->group, s->handler, s->data, s->stats, &why);
    chassis_counter_add(r->result == 0 ? s->succeeded : s->failed, 1);
    if (r->result != 0) {
        chassis_counter_add(b->failed, 1);
        log_failure(s, r, &why);
        r->reason = copy_reason(&r->arena, why.text);
    }
    pthread_mutex_lock(&b->mutex);
    chassis_list_remove(&r->link);
    chassis_list_append(&s->answered, &r->link);
    post_answers(s);
    pthread_mutex_unlock(&b->mutex);
    chassis_post(s->executor, &w->task);
}

/* Starts up to `n` idle workers. The caller holds the mutex. */
static void wake_workers(struct subscription *s, unsigned n)
{
    for (unsigned i = 0; i < s->n_workers && n != 0 && !s->stopping; i++) {
        struct worker *w = &s->workers[i];
        if (!w->busy) {
            w->busy = true;
            s->running++;
            s->broker->running++;
            n--;
            chassis_post(s->executor, &w->task);
        }
    }
}

void received_take(struct subscription *s, Draft__Events__V1__Delivery *const *deliveries, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const Draft__Events__V1__Delivery *d = deliveries[i];
        struct chassis_arena arena;
        if (d->event == NULL) {
            continue;
        }
        chassis_arena_init(&arena, NULL, 0, 0);
        struct received *r = chassis_arena_zalloc(&arena, sizeof *r);
        broker_decode(d->event, &arena, &r->event);
        r->event.sequence = d->sequence;
        r->event.stored_ns = d->time_ns;
        r->event.attempt = d->attempt != 0 ? d->attempt : 1;
        r->generation = s->session.generation;
        r->arena = arena;
        chassis_list_init(&r->link);
        pthread_mutex_lock(&s->broker->mutex);
        if (s->stopping) {
            received_free(r);
        } else {
            chassis_list_append(&s->held, &r->link);
            wake_workers(s, 1);
        }
        pthread_mutex_unlock(&s->broker->mutex);
        broker_position_advance(&s->position, d->sequence + 1, d->epoch);
    }
}

/* --- the lease --- */

void received_lease(struct subscription *s, Draft__Events__V1__Lease *lease,
                    uint64_t hashes[SUBSCRIPTION_PARALLEL_MAX])
{
    lease->key_hashes = hashes;
    pthread_mutex_lock(&s->broker->mutex);
    chassis_list_foreach (it, &s->held) {
        const struct received *r = chassis_list_entry(it, struct received, link);
        if (r->generation == s->session.generation) {
            break;
        }
        struct chassis_view key = key_of(&r->event);
        if (key.len != 0) { /* it has begun, or it would have been dropped */
            CHASSIS_ASSERT(lease->n_key_hashes < SUBSCRIPTION_PARALLEL_MAX);
            hashes[lease->n_key_hashes++] = chassis_fnv1a(key.data, key.len);
        }
    }
    pthread_mutex_unlock(&s->broker->mutex);
}

/* If the queue is full, `writable` tries again. */
static void send_lease(struct subscription *s, bool release)
{
    join_request req = DRAFT__EVENTS__V1__JOIN_REQUEST__INIT;
    Draft__Events__V1__Lease lease = DRAFT__EVENTS__V1__LEASE__INIT;
    uint64_t hashes[SUBSCRIPTION_PARALLEL_MAX];
    if (s->lease_id == 0 || s->session.stream == NULL || s->stopped) {
        return;
    }
    received_lease(s, &lease, hashes);
    lease.release = release;
    req.lease = &lease;
    s->lease_due = chassis_stream_send(s->session.stream, &req) != 0;
}

void received_release(struct subscription *s)
{
    send_lease(s, true);
}

/* --- answers and credit --- */

static Draft__Events__V1__Answer__Kind kind_of(const struct subscription *s, int result)
{
    if (result == 0) {
        return DRAFT__EVENTS__V1__ANSWER__KIND__ACK;
    }
    return s->reject_invalid && chassis_status_class(result) == CHASSIS_CLASS_CALLER
               ? DRAFT__EVENTS__V1__ANSWER__KIND__TERM
               : DRAFT__EVENTS__V1__ANSWER__KIND__NACK;
}

/* Moves up to ANSWERS_MAX answered events to `taken`. */
static unsigned take_answers(struct subscription *s, answer *list, struct chassis_list *taken)
{
    unsigned n = 0;
    pthread_mutex_lock(&s->broker->mutex);
    chassis_list_foreach_safe (it, &s->answered) {
        struct received *r = chassis_list_entry(it, struct received, link);
        if (n == ANSWERS_MAX) {
            break;
        }
        chassis_list_remove(it);
        chassis_list_append(taken, it);
        if (r->generation != s->session.generation || s->session.stream == NULL) {
            s->lease_due = s->lease_id != 0;
            continue; /* its connection is gone: the consumer group redelivers it */
        }
        draft__events__v1__answer__init(&list[n]);
        list[n].sequence = r->event.sequence;
        list[n].kind = kind_of(s, r->result);
        if (r->result != 0) {
            list[n].reason = r->reason;
        }
        n++;
    }
    pthread_mutex_unlock(&s->broker->mutex);
    return n;
}

static int send_join(struct subscription *s, answer *list, size_t n, uint32_t credit)
{
    join_request req = DRAFT__EVENTS__V1__JOIN_REQUEST__INIT;
    answer *answers[ANSWERS_MAX];
    for (size_t i = 0; i < n; i++) {
        answers[i] = &list[i];
    }
    req.answers = answers;
    req.n_answers = n;
    req.credit = credit;
    return chassis_stream_send(s->session.stream, &req);
}

static int send_credit(struct subscription *s, uint32_t credit)
{
    subscribe_request req = DRAFT__EVENTS__V1__SUBSCRIBE_REQUEST__INIT;
    req.credit = credit;
    return chassis_stream_send(s->session.stream, &req);
}

/* Returns answers to the front of the list, to be sent when there is room. */
static void put_back(struct subscription *s, struct chassis_list *taken)
{
    pthread_mutex_lock(&s->broker->mutex);
    while (!chassis_list_empty(taken)) {
        struct chassis_list *it = taken->prev;
        chassis_list_remove(it);
        chassis_list_prepend(&s->answered, it);
    }
    pthread_mutex_unlock(&s->broker->mutex);
}

static void send_answers(struct subscription *s)
{
    answer list[ANSWERS_MAX];
    for (;;) {
        struct chassis_list taken;
        int rc = 0;
        chassis_list_init(&taken);
        unsigned credit = take_answers(s, list, &taken); /* one for each answer */
        if (chassis_list_empty(&taken)) {
            return;
        }
        s->credit_due += credit;
        if (credit != 0 && s->group != NULL) {
            rc = send_join(s, list, credit, credit);
        } else if (s->session.stream != NULL && s->group == NULL &&
                   s->credit_due * 2 >= s->in_flight) {
            rc = send_credit(s, s->credit_due);
            s->credit_due = rc == 0 ? 0 : s->credit_due - credit;
        }
        if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
            put_back(s, &taken); /* retried on `writable` */
            return;
        }
        received_drop(&taken, true);
    }
}

void received_answer(struct subscription *s)
{
    send_answers(s);
    if (s->lease_due) {
        send_lease(s, false);
    }
}

void received_run_answers(struct chassis_task *task)
{
    struct subscription *s = chassis_container_of(task, struct subscription, answers);
    pthread_mutex_lock(&s->broker->mutex);
    s->answers_posted = false;
    pthread_mutex_unlock(&s->broker->mutex);
    received_answer(s);
    subscription_free_if_over(s);
}

/* Reports the events that a member still has, so that the group does not deliver them again. */
void received_still_working(struct chassis_timer *timer)
{
    struct subscription *s = chassis_container_of(timer, struct subscription, still_working);
    answer list[ANSWERS_MAX];
    size_t n = 0;
    pthread_mutex_lock(&s->broker->mutex);
    chassis_list_foreach (it, &s->held) {
        struct received *r = chassis_list_entry(it, struct received, link);
        if (n == ANSWERS_MAX) {
            (void)send_join(s, list, n, 0);
            n = 0;
        }
        if (r->generation == s->session.generation) {
            draft__events__v1__answer__init(&list[n]);
            list[n].sequence = r->event.sequence;
            list[n++].kind = DRAFT__EVENTS__V1__ANSWER__KIND__IN_PROGRESS;
        } else {
            s->lease_due = s->lease_id != 0;
        }
    }
    pthread_mutex_unlock(&s->broker->mutex);
    if (n != 0) {
        (void)send_join(s, list, n, 0); /* if the queue is full, the next timer retries */
    }
    if (s->lease_due) {
        send_lease(s, false);
    }
    chassis_post_after(s->broker->loop, timer, s->report_ms * CHASSIS_NS_PER_MS);
}
