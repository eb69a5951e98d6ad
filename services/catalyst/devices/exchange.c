/* One call of a device. Each arrow waits until the device's writes are durable.
 *
 *     NEW ──health, answers, mark──▶ REPORTED ──events──▶ PUBLISHED ──news, or wait_ms──▶ done
 */
#include "catalyst/devices/attempts.h"
#include "catalyst/devices/internal.h"

enum { EXCHANGES_MAX = 4 }; /* of one device; those of dead connections stay until wait_ms */
#define SKEW_NS (2 * (int64_t)CHASSIS_NS_PER_S) /* other engines have other clocks */

static const char refusal[] =
    "this key is not the device's present one, or the device is unknown: see dctl devices add";

static int64_t wall_ns(const struct cat_devices *all)
{
    return cat_clock_wall(cat_broker_clock(all->options.broker));
}

/* A site prefers the centre's time. 0 while the clock cannot be right: a board without NTP starts in
 * the past. */
static uint64_t known_time_ms(const struct cat_devices *all)
{
    struct cat_clock *clock = cat_broker_clock(all->options.broker);
    if (clock->has_centre) {
        return (uint64_t)cat_clock_centre(clock) / CHASSIS_NS_PER_MS;
    }
    struct chassis_time time = cat_clock_time(clock);
    int64_t now_ns = wall_ns(all);
    bool known = time.confirmed || time.fault == CHASSIS_CLOCK_RIGHT;
    return known && now_ns + SKEW_NS >= all->newest_ns ? (uint64_t)now_ns / CHASSIS_NS_PER_MS : 0;
}

static void finish(struct cat_exchange *x, const struct cat_device_reply *reply,
                   const struct chassis_error *err)
{
    struct cat_device *d = x->device;
    if (d != NULL) {
        d->heard_ns = chassis_now_ns(d->all->options.loop);
        chassis_list_remove(&x->link);
        chassis_cancel(d->all->options.loop, &x->timer);
        chassis_gauge_add(d->all->metrics.waiting, -1);
    }
    x->done(x, reply, err);
}

void cat_exchange_fail(struct cat_exchange *x, int code, const char *text)
{
    struct chassis_error err = {0};
    chassis_error_set(&err, code, "%s", text);
    finish(x, NULL, &err);
}

static bool allowed(const struct cat_device *d, const struct cat_exchange *x)
{
    return d != NULL && !d->row.removed && d->row.generation == x->identity.generation;
}

void cat_exchanges_revoke(struct cat_device *d)
{
    chassis_list_foreach_safe (link, &d->exchanges) {
        struct cat_exchange *x = chassis_list_entry(link, struct cat_exchange, link);
        if (!allowed(d, x)) {
            cat_exchange_fail(x, CHASSIS_UNAUTHENTICATED, refusal);
        }
    }
}

/* Moves the mark of this device memory to the front. A new mark evicts the least recently used. */
static void use_mark(struct cat_device *d, uint64_t store)
{
    struct cat_device_mark *at = cat_device_mark(d, store);
    if (at == NULL) {
        d->n_marks += d->n_marks < CAT_DEVICE_MARKS;
        at = &d->marks[d->n_marks - 1];
        *at = (struct cat_device_mark){.store = store};
        d->dirty = d->must_save = true;
    } else if (at != d->marks) {
        cat_device_warn(
            d, "two devices seem to use one key",
            "the id of the device's memory keeps changing: give each device its own name");
    }
    struct cat_device_mark mark = *at;
    memmove(d->marks + 1, d->marks, (size_t)(at - d->marks) * sizeof mark);
    d->marks[0] = mark;
}

static void report(struct cat_device *d, const struct cat_exchange *x)
{
    struct chassis_error err = {0};
    if (d->row.silent) {
        cat_device_announce(d, "silent", 0);
    }
    if (d->row.trouble != x->trouble) {
        cat_device_announce(d, "trouble", x->trouble);
    }
    d->dirty = d->dirty || d->row.silent || d->row.trouble != x->trouble ||
               d->row.silence_ms != x->silence_ms;
    d->row.silent = false;
    d->row.trouble = x->trouble;
    d->row.silence_ms = x->silence_ms;
    d->row.seen_ms = (uint64_t)wall_ns(d->all) / CHASSIS_NS_PER_MS;
    use_mark(d, x->store);
    cat_device_lose(d, x->oldest != 0 ? cat_mark_raise(d->marks, x->oldest - 1) : 0);
    if (d->must_save && cat_device_save(d, &err) != 0) {
        cat_device_warn(d, "cannot save which events of a device are stored: the device keeps them",
                        chassis_error_text(&err));
    }
    cat_commands_answer(d, x);
}

static void reply_if_due(struct cat_device *d, struct cat_exchange *x)
{
    const struct cat_device_mark *mark = cat_device_mark(d, x->store);
    struct cat_device_reply reply = {.time_ms = known_time_ms(d->all),
                                     .stored = mark != NULL ? mark->sequence : 0};
    cat_commands_skip_done(d, x);
    cat_settings_fill(d, x->settings_revision, &reply);
    if (d->holds != 0) {
        return;
    }
    cat_commands_fill(d, x->commands_max, &reply);
    if (x->wait_ms == 0 || reply.n_commands != 0 || reply.n_settings != 0) {
        finish(x, &reply, NULL);
    }
}

void cat_exchanges_advance(struct cat_device *d)
{
    chassis_list_foreach_safe (link, &d->exchanges) {
        struct cat_exchange *x = chassis_list_entry(link, struct cat_exchange, link);
        if (d->all->lost != 0) {
            cat_exchange_fail(x, d->all->lost, "the leader has changed: call again");
            continue;
        }
        if (d->holds == 0 && x->stage == CAT_EXCHANGE_NEW && d->all->scans == 0) {
            x->stage = CAT_EXCHANGE_REPORTED;
            report(d, x);
        }
        if (d->holds == 0 && x->stage == CAT_EXCHANGE_REPORTED && d->all->scans == 0) {
            x->stage = CAT_EXCHANGE_PUBLISHED;
            if (x->n_events != 0 && !d->must_save) {
                cat_device_publish(d, x);
            }
        }
        if (d->holds == 0 && x->stage == CAT_EXCHANGE_PUBLISHED) {
            reply_if_due(d, x);
        }
    }
}

static void on_waited(struct chassis_timer *timer)
{
    struct cat_exchange *x = chassis_container_of(timer, struct cat_exchange, timer);
    x->wait_ms = 0;
    cat_device_wake(x->device);
}

void cat_exchange_start(struct cat_devices *all, struct cat_exchange *x)
{
    struct cat_device *d = cat_device_find(all, x->identity.name);
    size_t n = 0;
    if (!allowed(d, x)) {
        cat_exchange_fail(x, CHASSIS_UNAUTHENTICATED, refusal);
        return;
    }
    cat_attempts_clear(x->identity.name);
    chassis_list_foreach (link, &d->exchanges) {
        n++;
    }
    if (n == EXCHANGES_MAX) {
        cat_exchange_fail(chassis_list_entry(d->exchanges.next, struct cat_exchange, link),
                          CHASSIS_ABORTED, "newer calls of this device have replaced this one");
    }
    x->device = d;
    x->came_ms = known_time_ms(all);
    x->wait_ms = x->n_events != 0 || x->n_answers != 0 ? 0
                 : x->wait_ms < CAT_DEVICE_WAIT_MAX_MS ? x->wait_ms
                                                       : CAT_DEVICE_WAIT_MAX_MS;
    x->timer.run = on_waited;
    if (x->wait_ms != 0) {
        chassis_post_after(all->options.loop, &x->timer, x->wait_ms * CHASSIS_NS_PER_MS);
    }
    chassis_list_append(&d->exchanges, &x->link);
    chassis_gauge_add(all->metrics.waiting, 1);
    cat_device_wake(d);
}
