/* Devices by name: adding and removing, their health, opening and closing. */
#include "catalyst/broker/catalog.h"
#include "catalyst/devices/internal.h"

enum { CHECKPOINT_TICKS = 10 }; /* a tick is a second */

static size_t lower_bound(const struct cat_devices *all, const char *name)
{
    size_t low = 0;
    for (size_t high = all->n; low < high;) {
        size_t middle = (low + high) / 2;
        if (strcmp(all->sorted[middle]->name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct cat_device *cat_device_find(struct cat_devices *all, const char *name)
{
    size_t at = lower_bound(all, name);
    return at < all->n && strcmp(all->sorted[at]->name, name) == 0 ? all->sorted[at] : NULL;
}

struct cat_device *cat_device_new(struct cat_devices *all, struct chassis_view name)
{
    struct cat_device *d = chassis_base_zalloc(sizeof *d);
    d->all = all;
    d->row.removed = d->check_group = true;
    d->heard_ns = chassis_now_ns(all->options.loop);
    snprintf(d->name, sizeof d->name, "%.*s", CHASSIS_VIEW_ARG(name));
    chassis_list_init(&d->woken);
    chassis_list_init(&d->exchanges);
    chassis_list_init(&d->commands);
    size_t at = lower_bound(all, d->name);
    all->sorted = chassis_base_realloc(all->sorted, (all->n + 1) * sizeof *all->sorted);
    memmove(all->sorted + at + 1, all->sorted + at, (all->n++ - at) * sizeof *all->sorted);
    return all->sorted[at] = d;
}

void cat_device_warn(struct cat_device *d, const char *what, const char *why)
{
    uint64_t now_ns = chassis_now_ns(d->all->options.loop);
    if (now_ns >= d->warn_again_ns) {
        d->warn_again_ns = now_ns + 60 * CHASSIS_NS_PER_S;
        chassis_log_warn(d->all->options.log, what, chassis_f_str("device", d->name),
                         chassis_f_str("why", why));
    }
}

/* ---- work ---- */

void cat_device_wake(struct cat_device *d)
{
    chassis_list_remove(&d->woken);
    chassis_list_append(&d->all->woken, &d->woken);
    chassis_defer(d->all->options.loop, &d->all->task);
}

void cat_devices_wake(struct cat_devices *all)
{
    for (size_t i = 0; i < all->n; i++) {
        cat_device_wake(all->sorted[i]);
    }
}

void cat_devices_hold(struct cat_devices *all, struct cat_device *d)
{
    all->holds++;
    if (d != NULL) {
        d->holds++;
    }
}

void cat_devices_release(struct cat_devices *all, struct cat_device *d)
{
    all->holds--;
    chassis_defer(all->options.loop, &all->task);
    if (d != NULL) {
        d->holds--;
        cat_device_wake(d);
    }
}

static void advance(struct cat_device *d)
{
    if (d->holds == 0 && d->check_group && d->all->closed == NULL) {
        d->check_group = false;
        cat_commands_reconcile(d);
    }
    if (d->holds == 0 && d->done != NULL) {
        cat_done_cb done = d->done;
        struct chassis_error err = {0};
        d->done = NULL;
        chassis_error_set(&err, d->all->lost,
                          "the leader changed meanwhile, so this may or may not be done");
        done(d->done_data, err.code, err.code != 0 ? &err : NULL);
    }
    cat_commands_renew(d);
    cat_exchanges_advance(d);
}

static void devices_free(struct cat_devices *all)
{
    cat_catalog_before_removal(cat_broker_catalog(all->options.broker), CAT_SAVER_DEVICES, NULL,
                               NULL);
    cat_broker_on_stream_opened(all->options.broker, NULL, NULL);
    chassis_gauge_set(all->metrics.healthy, 0); /* the next leader reports them */
    chassis_gauge_set(all->metrics.trouble, 0);
    chassis_gauge_set(all->metrics.silent, 0);
    chassis_gauge_set(all->metrics.unseen, 0);
    for (size_t i = 0; i < all->n; i++) {
        chassis_buf_fini(&all->sorted[i]->keys);
        free(all->sorted[i]);
    }
    for (size_t i = 0; i < all->n_settings; i++) {
        free(all->settings[i]);
    }
    free(all->settings);
    free(all->sorted);
    free(all);
}

static void on_task(struct chassis_task *task)
{
    struct cat_devices *all = chassis_container_of(task, struct cat_devices, task);
    if (all->settings_changed) {
        all->settings_changed = false;
        cat_devices_wake(all);
    }
    while (!chassis_list_empty(&all->woken)) {
        struct cat_device *d = chassis_list_entry(all->woken.next, struct cat_device, woken);
        chassis_list_remove(&d->woken);
        advance(d);
    }
    if (all->closed != NULL && all->holds == 0 && !task->queued) {
        void (*closed)(void *) = all->closed;
        void *data = all->closed_data;
        devices_free(all);
        closed(data);
    }
}

static void check_silence(struct cat_device *d, uint64_t now_ns)
{
    if (!d->row.silent && d->row.silence_ms != 0 && chassis_list_empty(&d->exchanges) &&
        now_ns - d->heard_ns > d->row.silence_ms * CHASSIS_NS_PER_MS) {
        d->row.silent = d->dirty = true;
        cat_device_announce(d, "silent", 1);
    }
}

static void on_tick(struct chassis_timer *timer)
{
    struct cat_devices *all = chassis_container_of(timer, struct cat_devices, timer);
    uint64_t now_ns = chassis_now_ns(all->options.loop);
    int64_t healthy = 0, trouble = 0, silent = 0, unseen = 0;
    for (size_t i = 0; i < all->n; i++) {
        struct cat_device *d = all->sorted[i];
        if (d->row.removed) {
            continue;
        }
        check_silence(d, now_ns);
        (*(d->row.seen_ms == 0   ? &unseen
           : d->row.silent       ? &silent
           : d->row.trouble != 0 ? &trouble
                                 : &healthy))++;
        d->check_group = d->member == NULL;
        if (d->check_group ||
            (all->ticks % CHECKPOINT_TICKS == 0 && !chassis_list_empty(&d->commands))) {
            cat_device_wake(d);
        }
    }
    chassis_gauge_set(all->metrics.healthy, healthy);
    chassis_gauge_set(all->metrics.trouble, trouble);
    chassis_gauge_set(all->metrics.silent, silent);
    chassis_gauge_set(all->metrics.unseen, unseen);
    if (all->ticks++ % CHECKPOINT_TICKS == 0) {
        cat_devices_checkpoint(all);
    }
    chassis_post_after(all->options.loop, timer, CHASSIS_NS_PER_S);
}

/* ---- for operators ---- */

static int check_name(const char *field, const char *name, struct chassis_error *err)
{
    return cat_device_name_valid(name)
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "%s '%.80s': must be 1 to %d letters, digits, '.', '_' and '-', "
                                   "beginning with a letter or digit",
                                   field, name, CAT_DEVICE_NAME_MAX);
}

static int check_room(const struct cat_devices *all, struct chassis_error *err)
{
    size_t n = 0;
    for (size_t i = 0; i < all->n; i++) {
        n += !all->sorted[i]->row.removed;
    }
    return n < CAT_DEVICES_MAX
               ? 0
               : chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                   "there are %zu devices, the most: remove some", n);
}

static int check_idle(const struct cat_device *d, struct chassis_error *err)
{
    if (d == NULL || d->done == NULL) {
        return 0;
    }
    chassis_error_set(err, CHASSIS_BUSY, "device '%s' is being changed: try again", d->name);
    return cat_catalog_explain_wait(cat_broker_catalog(d->all->options.broker), err);
}

static int next_generation(struct cat_device *d, const char *class_name, uint32_t command_stream,
                           struct chassis_error *err)
{
    struct cat_device before = *d;
    if (d->row.removed || class_name[0] != '\0') {
        snprintf(d->class_name, sizeof d->class_name, "%s", class_name);
    }
    if (d->row.removed) {
        d->row = (struct cat_device_row){.generation = d->row.generation,
                                         .command_stream = command_stream};
    }
    d->row.generation++;
    int rc = before.row.removed ? cat_device_save(d, err) : cat_device_save_urgent(d, err);
    if (rc != 0) {
        *d = before;
    }
    return rc;
}

static void finish_change(struct cat_device *d, int rc, const struct chassis_error *err,
                          cat_done_cb done, void *data)
{
    if (d != NULL) {
        cat_exchanges_revoke(d);
    }
    if (d == NULL || rc != 0) {
        done(data, rc, err);
        return;
    }
    chassis_log_info(
        d->all->options.log, d->row.removed ? "device removed" : "device has a new key",
        chassis_f_str("device", d->name), chassis_f_u64("generation", d->row.generation));
    d->check_group = true;
    d->done = done;
    d->done_data = data;
}

void cat_device_add(struct cat_devices *all, const char *name, const char *class_name,
                    cat_done_cb done, void *data)
{
    struct chassis_error err = {0};
    struct cat_device *d = cat_device_find(all, name);
    uint32_t command_stream = 0;
    int rc = check_name("name", name, &err);
    rc = rc == 0 && class_name[0] != '\0' ? check_name("class", class_name, &err) : rc;
    rc = rc == 0 ? check_idle(d, &err) : rc;
    if (rc == 0 && (d == NULL || d->row.removed)) {
        rc = check_room(all, &err);
        rc = rc == 0 ? cat_commands_admit(all, name, &command_stream, &err) : rc;
    }
    if (rc == 0 && all->n == 0) { /* without devices nothing ticks */
        chassis_post_after(all->options.loop, &all->timer, 0);
    }
    if (rc == 0) {
        d = d != NULL ? d : cat_device_new(all, chassis_view_str(name));
        rc = next_generation(d, class_name, command_stream, &err);
    }
    finish_change(d, rc, &err, done, data);
}

void cat_device_remove(struct cat_devices *all, const char *name, cat_done_cb done, void *data)
{
    struct chassis_error err = {0};
    struct cat_device *d = cat_device_find(all, name);
    int rc = check_idle(d, &err);
    if (d == NULL || (rc == 0 && d->row.removed && !d->dirty)) {
        rc = chassis_error_set(&err, CHASSIS_NOT_FOUND, "no device '%.80s'", name);
    } else if (rc == 0) {
        d->row.removed = d->dirty = true;
        rc = cat_device_save_urgent(d, &err);
        if (rc != 0) {
            chassis_error_wrap(&err, "device '%s' is blocked, but a restart may undo that", name);
        }
    }
    finish_change(d, rc, &err, done, data);
}

bool cat_device_first(struct cat_devices *all, const char *from, struct cat_device_info *ret_info)
{
    for (size_t i = lower_bound(all, from); i < all->n; i++) {
        const struct cat_device *d = all->sorted[i];
        if (!d->row.removed) {
            *ret_info = (struct cat_device_info){.identity.generation = d->row.generation,
                                                 .seen_ms = d->row.seen_ms,
                                                 .stored = d->row.stored,
                                                 .lost = d->row.lost,
                                                 .trouble = d->row.trouble,
                                                 .commands = cat_commands_count(d),
                                                 .silent = d->row.silent};
            memcpy(ret_info->identity.name, d->name, sizeof d->name);
            memcpy(ret_info->class_name, d->class_name, sizeof d->class_name);
            return true;
        }
    }
    return false;
}

/* ---- opening and closing ---- */

static struct chassis_gauge *by_health(const char *health)
{
    return chassis_gauge("catalyst_devices", "Devices by their health.",
                         &(struct chassis_label){"health", health}, 1);
}

static struct chassis_counter *events_that_are(const char *outcome)
{
    return chassis_counter("catalyst_device_events_total", "Events of devices.",
                           &(struct chassis_label){"outcome", outcome}, 1);
}

static struct chassis_counter *commands_that_are(const char *outcome)
{
    return chassis_counter("catalyst_device_commands_total", "Commands for devices.",
                           &(struct chassis_label){"outcome", outcome}, 1);
}

int cat_devices_open(const struct cat_devices_options *options, struct cat_devices **ret_devices,
                     struct chassis_error *err)
{
    struct cat_devices *all = chassis_base_zalloc(sizeof *all);
    *all = (struct cat_devices){
        .options = *options,
        .task.run = on_task,
        .timer.run = on_tick,
        .metrics = {.healthy = by_health("healthy"),
                    .trouble = by_health("trouble"),
                    .silent = by_health("silent"),
                    .unseen = by_health("unseen"),
                    .waiting = chassis_gauge("catalyst_device_exchanges", "Open calls of devices.",
                                             NULL, 0),
                    .stored = events_that_are("stored"),
                    .repeated = events_that_are("repeated"),
                    .lost = events_that_are("lost"),
                    .done = commands_that_are("done"),
                    .refused = commands_that_are("refused")},
    };
    chassis_list_init(&all->woken);
    int rc = cat_devices_load(all, err);
    if (rc != 0) {
        devices_free(all);
        return rc;
    }
    cat_catalog_before_removal(cat_broker_catalog(options->broker), CAT_SAVER_DEVICES,
                               cat_devices_checkpoint, all);
    cat_broker_on_stream_opened(options->broker, cat_devices_scan, all);
    if (all->n != 0) {
        chassis_post_after(options->loop, &all->timer, 0);
    }
    *ret_devices = all;
    return 0;
}

void cat_devices_close(struct cat_devices *all, void (*closed)(void *data), void *data)
{
    all->closed = closed;
    all->closed_data = data;
    chassis_cancel(all->options.loop, &all->timer);
    for (size_t i = 0; i < all->n; i++) {
        struct cat_device *d = all->sorted[i];
        CHASSIS_ASSERT(chassis_list_empty(&d->exchanges));
        cat_commands_leave(d);
        d->dirty = d->dirty || !d->row.removed; /* also saves a mere change of the time last seen */
    }
    cat_devices_checkpoint(all);
    chassis_defer(all->options.loop, &all->task);
}
