#include "broker/kafka/group.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/json_text.h"
#include "base/view.h"
#include "os/os.h"

#define SUBSCRIPTION_OF(it) chassis_list_entry(it, struct kafka_subscription, link)

enum { PARALLEL_MAX = 64, IN_FLIGHT = 64, IN_FLIGHT_MAX = 1024 };
enum { TURN_MS = 1, SLOW_CLOSE_MS = 2000, BURY_WAIT_MS = 2000, DEAD_ATTRIBUTES = 8 };
enum { UNBURIED_MS = 5000 }; /* a letter that is too large needs a second attempt */

struct kafka_group *kafka_group_new(const struct kafka_context *context, const char *topic,
                                    const char *name, bool ordered)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (fd < 0) {
        return NULL;
    }
    struct kafka_group *g = chassis_base_zalloc(sizeof *g);
    g->context = context;
    g->topic = chassis_base_strdup(topic);
    g->name = name != NULL ? chassis_base_strdup(name) : NULL;
    if (name != NULL) {
        const char *prefix = context->settings.group_prefix;
        struct chassis_buf id = {0};
        chassis_buf_printf(&id, "%s%s", prefix != NULL ? prefix : "", name);
        g->id = chassis_base_strdup((const char *)id.data);
        chassis_buf_fini(&id);
    }
    struct chassis_view type = kafka_find_plain_type(&context->settings, topic);
    if (type.len != 0) {
        g->plain_type = memcpy(chassis_base_zalloc(type.len + 1), type.data, type.len);
    }
    g->wake_fd = fd;
    g->references = 1;
    g->since_ms = chassis_wall_ns(chassis_clock_posix()) / (int64_t)CHASSIS_NS_PER_MS;
    pthread_mutex_init(&g->mutex, NULL);
    pthread_cond_init(&g->changed, NULL);
    chassis_list_init(&g->link);
    chassis_list_init(&g->subscriptions);
    kafka_window_init(&g->window, ordered);
    kafka_filters_init(&g->wanted);
    return g;
}

void kafka_group_unref(struct kafka_group *g)
{
    if (--g->references != 0) {
        return;
    }
    kafka_window_fini(&g->window);
    kafka_filters_fini(&g->wanted);
    chassis_buf_fini(&g->problems);
    pthread_cond_destroy(&g->changed);
    pthread_mutex_destroy(&g->mutex);
    close(g->wake_fd);
    free(g->topic);
    free(g->name);
    free(g->id);
    free(g->plain_type);
    free(g);
}

void kafka_group_wake_member(struct kafka_group *g)
{
    (void)eventfd_write(g->wake_fd, 1);
}

/* --- handlers --- */

/* Starts a worker for each ready item, as far as `parallel` allows. The caller holds the mutex. */
static void wake_workers(struct kafka_group *g)
{
    chassis_list_foreach (it, &g->subscriptions) {
        struct kafka_subscription *s = SUBSCRIPTION_OF(it);
        unsigned needed = MIN(s->n_workers, s->n_running + s->queue.n_ready);
        for (struct kafka_worker *w = s->workers;
             s->n_busy < needed && !s->stopping && !g->window.draining; w++) {
            if (!w->busy) {
                w->busy = true;
                s->n_busy++;
                chassis_post(s->executor, &w->task);
            }
        }
    }
}

/* Goes on after an item has left the window or has failed. The member is woken for half a window,
 * not for each item. The caller holds the mutex. */
static void continue_group(struct kafka_group *g, bool is_idle)
{
    wake_workers(g);
    if (g->is_full && (is_idle || g->window.n_items <= g->refill_below)) {
        g->is_full = false;
        kafka_group_wake_member(g);
    }
    if (g->window.draining) {
        pthread_cond_broadcast(&g->changed);
    }
}

/* Runs the handler without the mutex, which the caller holds. Returns the time. */
static uint64_t handle_item(struct kafka_subscription *s, struct kafka_item *item)
{
    struct kafka_group *g = s->group;
    struct chassis_error why;
    why.code = 0;
    why.text[0] = '\0';
    s->n_running++;
    pthread_mutex_unlock(&g->mutex);
    int result = g->context->host->handler_run(s->handler, &item->event, &why);
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&g->mutex);
    s->n_running--;
    kafka_window_finish(&g->window, item, result, why.text, now_ns);
    if (result != 0) {
        kafka_group_wake_member(g); /* it has the timer */
    }
    continue_group(g, s->queue.n_ready == 0);
    return now_ns;
}

/* Handles events for a short turn, then requeues itself so that other tasks can run. */
static void run_worker(struct chassis_task *task)
{
    struct kafka_worker *w = chassis_container_of(task, struct kafka_worker, task);
    struct kafka_subscription *s = w->subscription;
    struct kafka_group *g = s->group;
    uint64_t until_ns = chassis_os_monotonic_ns() + TURN_MS * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&g->mutex);
    struct kafka_item *item;
    while ((item = s->stopping ? NULL : kafka_window_take(&g->window, &s->queue)) != NULL) {
        if (handle_item(s, item) >= until_ns && s->queue.n_ready != 0) {
            chassis_post(s->executor, task);
            pthread_mutex_unlock(&g->mutex);
            return;
        }
    }
    w->busy = false;
    s->n_busy--;
    pthread_cond_broadcast(&g->changed);
    pthread_mutex_unlock(&g->mutex);
}

/* A filter means to skip only events whose type it can know, and only those that no other program in
 * the group may want. */
static void skip_item(struct kafka_group *g, struct kafka_item *item)
{
    const struct kafka_host *host = g->context->host;
    bool is_untyped =
        kafka_event_is_plain(&item->event) &&
        (g->plain_type == NULL || !chassis_view_is(item->event.type, g->plain_type)) &&
        !kafka_filters_name_type(&g->wanted, item->event.type);
    if (is_untyped || g->has_foreign_member) {
        host->counter_add(host->gaps, 1);
        g->must_log_losses |=
            kafka_losses_add(&g->losses, is_untyped ? KAFKA_LOSS_PLAIN : KAFKA_LOSS_FOREIGN, 1,
                             chassis_os_monotonic_ns());
    }
    kafka_window_skip(&g->window, item);
}

void kafka_group_dispatch(struct kafka_group *g, struct kafka_item *const *items, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct kafka_queue *queue = NULL;
        chassis_list_foreach (it, &g->subscriptions) {
            if (kafka_filters_match(&SUBSCRIPTION_OF(it)->filter, &items[i]->event) != NULL) {
                queue = &SUBSCRIPTION_OF(it)->queue;
                break;
            }
        }
        items[i]->owner = g;
        if (queue != NULL || kafka_filters_match(&g->wanted, &items[i]->event) != NULL) {
            kafka_window_add(&g->window, items[i], queue);
        } else {
            skip_item(g, items[i]);
        }
    }
    wake_workers(g);
}

unsigned kafka_group_drain(struct kafka_group *g, uint64_t wait_ms)
{
    struct kafka_window *w = &g->window;
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&g->mutex);
    w->draining = true;
    while (w->n_running + w->n_burying != 0) {
        uint64_t ms = w->n_running != 0 ? wait_ms : MIN(wait_ms, BURY_WAIT_MS);
        if (!chassis_os_cond_wait_until(&g->changed, &g->mutex, now_ns + ms * CHASSIS_NS_PER_MS)) {
            break;
        }
    }
    unsigned left = w->n_running;
    pthread_mutex_unlock(&g->mutex);
    return left;
}

/* --- dead letters --- */

static void on_buried(int status, const char *text, void *data)
{
    struct kafka_item *item = data;
    struct kafka_group *g = item->owner;
    const struct kafka_host *host = g->context->host;
    if (status == 0) {
        host->counter_add(host->dead_letters, 1);
        kafka_log(host, WARN, "an event has become a dead letter", chassis_f_str("topic", g->topic),
                  chassis_f_str("group", g->name), chassis_f_view("id", item->event.id),
                  chassis_f_i64("partition", item->partition),
                  chassis_f_i64("offset", item->offset), chassis_f_str("reason", item->reason));
    }
    bool shortens = status == CHASSIS_TOO_LARGE && !item->too_large;
    bool is_news =
        status != 0 && !shortens && (item->refusal == NULL || strcmp(item->refusal, text) != 0);
    if (is_news) {
        kafka_log(host, WARN, "a dead letter is refused", chassis_f_str("topic", g->topic),
                  chassis_f_str("group", g->name), chassis_f_i64("partition", item->partition),
                  chassis_f_i64("offset", item->offset), chassis_f_str("text", text));
    }
    pthread_mutex_lock(&g->mutex);
    if (status == 0) {
        (void)kafka_losses_add(&g->losses, KAFKA_LOSS_DEAD_LETTER, 1, chassis_os_monotonic_ns());
    }
    item->too_large = item->too_large || shortens;
    if (is_news) {
        item->refusal = chassis_arena_strdup(&item->arena, text);
    }
    kafka_window_buried(&g->window, item, status == 0, chassis_os_monotonic_ns());
    continue_group(g, true);
    kafka_group_wake_member(g);
    pthread_mutex_unlock(&g->mutex);
    kafka_group_unref(g);
}

/* The event with the attributes of Catalyst's dead letters. If that is too large for Kafka, it is
 * shortened: the whole event still is at the offset that it names. */
static struct chassis_event make_dead_letter(const struct kafka_group *g,
                                             const struct kafka_item *item,
                                             struct chassis_arena *arena)
{
    struct chassis_event letter = item->event;
    if (item->too_large) {
        kafka_event_shorten(&letter);
    }
    struct chassis_buf now = {0};
    text_print_timestamp(chassis_wall_ns(chassis_clock_posix()) / (int64_t)CHASSIS_NS_PER_S, 0,
                         &now);
    const char *const added[DEAD_ATTRIBUTES][2] = {
        {"deadreason", item->reason},
        {"deadstream", g->topic},
        {"deadgroup", g->name},
        {"deadpartition", chassis_arena_printf(arena, "%" PRId32, item->partition)},
        {"deadsequence", chassis_arena_printf(arena, "%" PRIu64, letter.sequence)},
        {"deadattempts", chassis_arena_printf(arena, "%" PRIu32, letter.attempt)},
        {"deadshortened", item->too_large ? "true" : ""}, /* an empty one is not written */
        {"deadtime", chassis_arena_strndup(arena, now.data + 1, now.len - 2)}};
    chassis_buf_fini(&now);
    struct chassis_event_attribute *all =
        chassis_arena_alloc(arena, (letter.n_attributes + DEAD_ATTRIBUTES) * sizeof *all);
    size_t n = 0;
    for (; n < DEAD_ATTRIBUTES; n++) {
        all[n] = (struct chassis_event_attribute){chassis_view_str(added[n][0]),
                                                  chassis_view_str(added[n][1])};
    }
    for (size_t i = 0; i < letter.n_attributes; i++) {
        bool replaced = false;
        for (size_t k = 0; k < DEAD_ATTRIBUTES; k++) {
            replaced = replaced || chassis_view_eq(all[k].name, letter.attributes[i].name);
        }
        if (!replaced) {
            all[n++] = letter.attributes[i];
        }
    }
    letter.attributes = all;
    letter.n_attributes = n;
    return letter;
}

static void bury_item(struct kafka_group *g, struct kafka_item *item)
{
    struct chassis_error err = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct chassis_event letter = make_dead_letter(g, item, &arena);
    struct chassis_view key = item->key;
    key.len = item->too_large ? MIN(key.len, KAFKA_SHORT_LEN) : key.len;
    g->references++;
    int rc = kafka_producer_send(g->producer, g->context->settings.dead_letters, key, &letter,
                                 on_buried, item, &err);
    chassis_arena_fini(&arena);
    if (rc != 0) {
        on_buried(rc, err.text, item);
    }
}

uint64_t kafka_group_advance(struct kafka_group *g, uint64_t now_ns)
{
    for (;;) {
        pthread_mutex_lock(&g->mutex);
        struct kafka_item *dead = kafka_window_advance(&g->window, now_ns);
        uint64_t due_ns = kafka_window_due_ns(&g->window);
        wake_workers(g);
        pthread_mutex_unlock(&g->mutex);
        if (dead == NULL) {
            return due_ns;
        }
        bury_item(g, dead);
    }
}

/* --- subscriptions --- */

/* A dead letter of the dead letters' own topic would come back for ever. */
static bool makes_dead_letters(const struct kafka_group *g)
{
    return g->name != NULL && strcmp(g->topic, g->context->settings.dead_letters) != 0;
}

struct kafka_subscription *kafka_group_subscribe(struct kafka_group *g, const char *type,
                                                 const struct chassis_subscribe_options *o,
                                                 chassis_event_fn handler, void *data)
{
    unsigned n_workers = MIN(MAX(o->parallel, 1), PARALLEL_MAX);
    struct kafka_subscription *s = chassis_base_zalloc(sizeof *s + n_workers * sizeof *s->workers);
    struct chassis_buf name = {0};
    chassis_buf_printf(&name, "%s of %s%s%s", type, g->topic, g->name != NULL ? "/" : "",
                       g->name != NULL ? g->name : "");
    s->handler = g->context->host->handler_new((const char *)name.data, g->name, handler, data);
    chassis_buf_fini(&name);
    s->base.broker = g->broker;
    s->group = g;
    s->executor = o->executor;
    for (; s->n_workers < n_workers; s->n_workers++) {
        s->workers[s->n_workers] = (struct kafka_worker){.task.run = run_worker, .subscription = s};
    }
    kafka_filters_init(&s->filter);
    kafka_filters_add(&s->filter, kafka_types_parse(chassis_view_str(type)), o->tags, o->n_tags);
    kafka_queue_init(&s->queue, o);
    if (g->name != NULL && !makes_dead_letters(g)) {
        s->queue.deliveries = UINT_MAX;
        s->queue.reject_invalid = false;
    }
    unsigned in_flight = MIN(o->in_flight != 0 ? o->in_flight : IN_FLIGHT, IN_FLIGHT_MAX);
    const char *other = kafka_find_other_topic(&g->context->settings, g->topic,
                                               kafka_types_parse(chassis_view_str(type)));
    pthread_mutex_lock(&g->mutex);
    g->other_topic = other != NULL ? other : g->other_topic;
    chassis_list_append(&g->subscriptions, &s->link);
    g->in_flight = MAX(g->in_flight, in_flight);
    g->since_ms = o->earliest ? 0 : g->since_ms;
    g->resubscribed = true;
    pthread_mutex_unlock(&g->mutex);
    kafka_group_wake_member(g);
    return s;
}

/* A handler's own time has no limit here. The chassis ends a process whose stop takes a minute. */
void kafka_group_await_handlers(struct kafka_subscription *s)
{
    struct kafka_group *g = s->group;
    uint64_t until_ns = chassis_os_monotonic_ns() + SLOW_CLOSE_MS * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&g->mutex);
    s->stopping = true;
    while (s->n_busy != 0) {
        if (!chassis_os_cond_wait_until(&g->changed, &g->mutex, until_ns)) {
            until_ns = UINT64_MAX;
            pthread_mutex_unlock(&g->mutex); /* a log sink may publish */
            kafka_log(g->context->host, WARN, "closing waits for the handler of an event",
                      chassis_f_str("topic", g->topic), chassis_f_str("group", g->name));
            pthread_mutex_lock(&g->mutex);
        }
    }
    pthread_mutex_unlock(&g->mutex);
}

bool kafka_group_unsubscribe(struct kafka_subscription *s)
{
    struct kafka_group *g = s->group;
    pthread_mutex_lock(&g->mutex);
    CHASSIS_ASSERT(s->stopping && s->n_busy == 0);
    kafka_window_remove_queue(&g->window, &s->queue);
    chassis_list_remove(&s->link);
    bool was_last = chassis_list_empty(&g->subscriptions);
    g->resubscribed = true;
    kafka_group_wake_member(g);
    pthread_mutex_unlock(&g->mutex);
    kafka_filters_fini(&s->filter);
    free(s->handler);
    free(s);
    return was_last;
}

/* --- health --- */

void kafka_group_note_gap(struct kafka_group *g)
{
    pthread_mutex_lock(&g->mutex);
    (void)kafka_losses_add(&g->losses, KAFKA_LOSS_GAP, 1, chassis_os_monotonic_ns());
    pthread_mutex_unlock(&g->mutex);
}

int64_t kafka_group_review(struct kafka_group *g, uint64_t now_ns)
{
    pthread_mutex_lock(&g->mutex);
    struct kafka_losses losses = g->losses;
    bool must_log = g->must_log_losses;
    g->must_log_losses = false;
    pthread_mutex_unlock(&g->mutex); /* a log sink may publish */
    for (enum kafka_loss kind = KAFKA_LOSS_PLAIN; must_log && kind <= KAFKA_LOSS_FOREIGN; kind++) {
        struct chassis_buf text = {0};
        kafka_losses_describe(&losses, kind, g->topic, g->name, now_ns, &text);
        if (text.len != 0) {
            kafka_log(g->context->host, WARN, "records are skipped",
                      chassis_f_u64("records", losses.of[kind].n),
                      chassis_f_str("text", (const char *)text.data));
        }
        chassis_buf_fini(&text);
    }
    return (int64_t)kafka_losses_count(&losses, KAFKA_LOSS_BACKLOG, now_ns);
}

static void explain_losses(struct kafka_group *g, struct chassis_buf *why)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    for (enum kafka_loss kind = 0; kind < KAFKA_LOSS_KINDS; kind++) {
        struct chassis_buf text = {0};
        kafka_losses_describe(&g->losses, kind, g->topic, g->name, now_ns, &text);
        if (text.len != 0) {
            kafka_add_problem(why, "%s", (const char *)text.data);
        }
        chassis_buf_fini(&text);
    }
}

/* Another program may write the topic, so it counts only while that has never had a record. */
static void explain_other_topic(struct kafka_group *g, const char *other, struct chassis_buf *why)
{
    int32_t n = kafka_monitor_count_partitions(g->monitor, g->topic);
    bool is_empty = n != 0;
    for (int32_t i = 0; i < n; i++) {
        is_empty = is_empty && kafka_monitor_get_end(g->monitor, g->topic, i) == 0;
    }
    if (is_empty) {
        kafka_add_problem(
            why,
            "a subscription reads the empty topic '%s', but " KAFKA_KEY
            "topics sends its types to '%s': remove its stream, or give the stream that "
            "topic in " KAFKA_KEY "streams",
            g->topic, other);
    }
}

static void explain_foreign(struct kafka_group *g, struct chassis_buf *why)
{
    const struct kafka_item *item = kafka_window_find_foreign(&g->window);
    const struct kafka_filter *filter =
        item != NULL && !g->resubscribed ? kafka_filters_match(&g->wanted, &item->event) : NULL;
    if (filter != NULL) {
        kafka_add_problem(why,
                          "the group '%s' cannot commit partition %" PRId32 " of '%s': another "
                          "member has asked for '%.*s', and this one has no handler for it. Give "
                          "all members the same subscriptions, or add '%.*s%s' to " KAFKA_KEY
                          "retired_types",
                          g->name, item->partition, g->topic, CHASSIS_VIEW_ARG(filter->item),
                          CHASSIS_VIEW_ARG(filter->types.text), filter->types.prefix ? "*" : "");
    }
}

static void explain_unburied(struct kafka_group *g, struct chassis_buf *why)
{
    uint64_t before_ns = chassis_os_monotonic_ns() - UNBURIED_MS * CHASSIS_NS_PER_MS;
    struct chassis_buf places = {0};
    const char *cause = NULL;
    for (int32_t i = 0; (size_t)i < g->window.n_partitions; i++) {
        const struct kafka_item *item = kafka_window_find_unburied(&g->window, i, before_ns);
        if (item != NULL) {
            chassis_buf_printf(&places, "%spartition %" PRId32 " at offset %" PRId64,
                               places.len != 0 ? ", " : "", i, item->offset);
            cause = cause != NULL ? cause : item->refusal;
        }
    }
    if (places.len != 0) {
        kafka_add_problem(why, "the group '%s' waits for a dead letter of '%s' in %s: %s", g->name,
                          g->topic, (const char *)places.data,
                          cause != NULL ? cause : "Kafka has not stored it yet");
    }
    chassis_buf_fini(&places);
}

void kafka_group_explain(struct kafka_group *g, struct chassis_buf *why)
{
    if (kafka_monitor_explain_cluster(g->monitor, why)) {
        return;
    }
    kafka_monitor_explain_topic(g->monitor, g->topic, why);
    kafka_monitor_explain_silence(g->monitor, g->topic, why);
    if (makes_dead_letters(g)) {
        kafka_monitor_explain_topic(g->monitor, g->context->settings.dead_letters, why);
    }
    pthread_mutex_lock(&g->mutex);
    if (g->problems.len != 0) {
        kafka_add_problem(why, "%s", (const char *)g->problems.data);
    }
    explain_unburied(g, why);
    explain_foreign(g, why);
    explain_losses(g, why);
    const char *other = g->other_topic;
    pthread_mutex_unlock(&g->mutex);
    if (other != NULL) {
        explain_other_topic(g, other, why);
    }
}
