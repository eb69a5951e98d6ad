#include "draco/executions/schedules.h"

#include "draco/catalog/values.h"
#include "draco/executions/local_time.h"

#define COUNTER_SERIAL "schedule serial"

static const struct replica_counter nothing = {0};

struct draco_when draco_when_of(struct chassis_view text, const struct when *w)
{
    return (struct draco_when){text,
                               (uint64_t)w->every_ms,
                               w->bits[WHEN_MINUTE],
                               w->bits[WHEN_HOUR],
                               w->bits[WHEN_DAY],
                               w->bits[WHEN_MONTH],
                               w->bits[WHEN_WEEKDAY],
                               .either_day = w->either_day};
}

static uint64_t first_after_ms(const struct draco_when *w, uint64_t after_ms)
{
    const struct when when = {(int64_t)w->every_ms,
                              {w->minutes, w->hours, w->days, w->months, w->weekdays},
                              w->either_day};
    struct chassis_zone zone;
    return (uint64_t)(chassis_zone_find(w->zone_rules, w->time_zone, &zone)
                          ? draco_local_next_ms(&when, &zone, (int64_t)after_ms)
                          : when_next_ms(&when, (int64_t)after_ms));
}

static uint64_t next_ms(const struct draco_edit *x, const struct draco_when *w)
{
    return first_after_ms(w, x->totals.time_ms);
}

uint64_t draco_schedule_overdue(const struct draco_schedule *s, uint64_t now_ms)
{
    const struct draco_when *w = &s->plan.when;
    uint64_t n = 0, ms = s->next_ms;
    if (w->every_ms != 0) {
        return now_ms > ms ? (now_ms - ms) / w->every_ms : 0;
    }
    while (n < DRACO_OVERDUE_MAX && (ms = first_after_ms(w, ms)) <= now_ms) {
        n++;
    }
    return n;
}

/* --- reading --- */

int draco_read_schedule(struct chassis_txn *txn, struct chassis_view tenant,
                        struct chassis_view name, struct chassis_arena *arena,
                        struct draco_schedule *ret_schedule, struct chassis_error *err)
{
    struct replica_key key;
    int r = name.len <= DRACO_NAME_MAX
                ? draco_read(txn, &draco_schedules, draco_name_key(&key, tenant, name), arena,
                             ret_schedule, err)
                : CHASSIS_NOT_FOUND;
    return r != CHASSIS_NOT_FOUND
               ? r
               : chassis_error_set(err, r, "tenant '%.*s' has no schedule '%.*s'",
                                   DRACO_SHOWN(tenant), DRACO_SHOWN(name));
}

int draco_plan_version(struct chassis_txn *txn, const struct draco_plan *plan,
                       struct chassis_arena *arena, struct chassis_view *ret_id,
                       struct chassis_error *err)
{
    struct draco_extension extension;
    struct record_list list = {0};
    *ret_id = plan->extension_version_id;
    if (ret_id->len != 0 || !draco_is_uuid(plan->extension_id)) {
        return 0;
    }
    int r = draco_catalog_extension(txn, plan->extension_id, arena, &extension, err);
    r = r == 0 ? draco_catalog_versions(txn, extension.id, arena, &list, err) : r;
    const struct draco_version *versions = list.items;
    for (size_t i = 0; r == 0 && i < list.n; i++) {
        if (versions[i].is_active) {
            *ret_id = chassis_arena_copy(arena, versions[i].id);
            return 0;
        }
    }
    return r != 0 ? r
                  : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                      "[E106]: extension '%.*s' has no active version",
                                      DRACO_SHOWN(extension.name));
}

/* --- writing --- */

/* Only this node would refuse for a failure of its store. */
static int refuse(struct replica_change *change, const struct chassis_error *err)
{
    if (chassis_status_class(err->code) == CHASSIS_CLASS_FATAL) {
        replica_change_damaged("%s", err->text);
    }
    return replica_change_refuse(change, err->code, "%s", err->text);
}

static int get(struct replica_change *change, struct chassis_view tenant, struct chassis_view name,
               struct draco_schedule *ret_schedule, struct chassis_error *err)
{
    int r = draco_read_schedule(change->txn, tenant, name, &change->arena, ret_schedule, err);
    if (r != 0 && r != CHASSIS_NOT_FOUND) {
        replica_change_damaged("%s", err->text);
    }
    return r;
}

static struct chassis_view time_key(struct replica_key *key, uint64_t ms, struct chassis_view own)
{
    key->len = 0;
    replica_key_append(key, &(uint8_t){DRACO_TIME_SCHEDULE}, 1);
    replica_key_append_be64(key, ms);
    replica_key_append(key, own.data, own.len);
    return replica_key_view(key);
}

static void set_next(struct replica_change *change, struct draco_schedule *s, uint64_t ms)
{
    struct replica_key own, key;
    draco_name_key(&own, s->plan.tenant, s->plan.name);
    if (s->next_ms != 0) {
        replica_change_del(change, &draco_times,
                           time_key(&key, s->next_ms, replica_key_view(&own)));
    }
    s->next_ms = ms;
    if (ms != 0) {
        replica_change_put(change, &draco_times, time_key(&key, ms, replica_key_view(&own)),
                           &nothing);
    }
}

static void save(struct replica_change *change, struct draco_schedule *s)
{
    struct replica_key key;
    s->serial = replica_change_counter(change, COUNTER_SERIAL) + 1;
    replica_change_set_counter(change, COUNTER_SERIAL, s->serial);
    replica_change_put(change, &draco_schedules, draco_name_key(&key, s->plan.tenant, s->plan.name),
                       s);
}

/* Nobody is there to upload an input, or to call the extension. */
static int check_unattended(const struct draco_target *t, struct chassis_error *err)
{
    const struct draco_object *inputs = t->version.input_objects.items;
    for (size_t i = 0; i < t->version.input_objects.n; i++) {
        if (inputs[i].is_required) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "a schedule cannot provide the required input '%.*s'",
                                     CHASSIS_VIEW_ARG(inputs[i].name));
        }
    }
    return t->profile.direct ? chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                                 "a schedule cannot use a profile in Direct mode")
                             : 0;
}

static int check_plan(struct replica_change *change, const struct draco_plan *p,
                      struct chassis_error *err)
{
    struct draco_wanted wanted = {p->extension_id, p->extension_version_id, p->profile_name,
                                  p->priority, p->validate_only};
    struct draco_target target;
    int r = draco_plan_version(change->txn, p, &change->arena, &wanted.version_id, err);
    r = r == 0 ? draco_catalog_target(change->txn, &wanted, &change->arena, &target, err) : r;
    return r == 0 ? check_unattended(&target, err) : r;
}

static int check_room(struct replica_change *change, struct chassis_view tenant,
                      struct chassis_error *err)
{
    struct replica_key key;
    struct chassis_view prefix = draco_name_key(&key, tenant, chassis_view("", 0));
    struct replica_scan s = replica_scan_begin(change->txn, &draco_schedules, prefix);
    unsigned own = 0;
    for (; s.more && chassis_view_starts_with(s.key, prefix); replica_scan_next(&s)) {
        own++;
    }
    if (replica_scan_end(&s, 0, err) != 0) {
        replica_change_damaged("%s", err->text);
    }
    if (own < DRACO_TENANT_SCHEDULES_MAX &&
        chassis_txn_count(change->txn, draco_schedules.number) < DRACO_SCHEDULES_MAX) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "the limit is %d schedules, and %d of one tenant: delete some",
                             DRACO_SCHEDULES_MAX, DRACO_TENANT_SCHEDULES_MAX);
}

/* With the same times it keeps its next one, so that a replacement leaves none out. */
static int apply_put(struct replica_change *change, const void *command)
{
    const struct draco_put_schedule *c = command;
    struct chassis_error err = {0};
    struct draco_schedule s = {0};
    struct draco_edit x;
    bool exists = get(change, c->plan.tenant, c->plan.name, &s, &err) == 0;
    if (exists && !c->replace) {
        return replica_change_refuse(
            change, CHASSIS_ALREADY_EXISTS,
            "schedule '%.*s' already exists: replace it, or choose another name",
            CHASSIS_VIEW_ARG(c->plan.name));
    }
    if (check_plan(change, &c->plan, &err) != 0 ||
        (!exists && check_room(change, c->plan.tenant, &err) != 0)) {
        return refuse(change, &err);
    }
    draco_edit_begin(&x, change);
    bool moves = !exists ||
                 (s.next_ms != 0 && !chassis_view_eq(s.plan.when.text, c->plan.when.text)) ||
                 (s.next_ms > x.totals.time_ms &&
                  !chassis_view_eq(s.plan.when.zone_rules, c->plan.when.zone_rules));
    s.plan = c->plan;
    if (moves) {
        set_next(change, &s, next_ms(&x, &s.plan.when));
    }
    save(change, &s);
    draco_edit_end(&x);
    return 0;
}

static int apply_change(struct replica_change *change, const void *command)
{
    const struct draco_change_schedule *c = command;
    struct chassis_error err;
    struct draco_schedule s;
    struct replica_key key;
    struct draco_edit x;
    if (get(change, c->tenant, c->name, &s, &err) != 0) {
        return refuse(change, &err);
    }
    draco_edit_begin(&x, change);
    if (c->action != DRACO_SCHEDULE_RESUME) {
        set_next(change, &s, 0);
    } else if (s.next_ms == 0) {
        set_next(change, &s, next_ms(&x, &s.plan.when));
    }
    if (c->action == DRACO_SCHEDULE_DELETE) {
        replica_change_del(change, &draco_schedules, draco_name_key(&key, c->tenant, c->name));
    } else {
        save(change, &s);
    }
    draco_edit_end(&x);
    return 0;
}

/* After a time that was ahead, a schedule that ran then keeps its next time, so that it repeats none.
 * After an unset clock, no time was missed. */
static void correct(struct draco_edit *x, struct draco_schedule *s, uint64_t before_ms)
{
    uint64_t now_ms = x->totals.time_ms, ms = next_ms(x, &s->plan.when);
    bool went_back = before_ms > now_ms;
    if (s->next_ms == 0 || (went_back && s->next_ms <= ms)) {
        return;
    }
    if (went_back && s->last_ms > now_ms) {
        s->last_error = chassis_view_str("it ran while the clock was ahead, and repeats none of "
                                         "those times: pause and resume it to go on at once");
    } else {
        set_next(x->change, s, ms);
    }
    save(x->change, s);
}

void draco_schedules_correct(struct draco_edit *x, uint64_t before_ms)
{
    struct replica_key key = {0}, from = {0};
    while (replica_change_seek(x->change, &draco_schedules, replica_key_view(&from), &key)) {
        struct draco_schedule s;
        replica_change_get(x->change, &draco_schedules, replica_key_view(&key), true, &s);
        correct(x, &s, before_ms);
        from = key;
        replica_key_append(&from, "", 1);
    }
}

/* --- runs --- */

static int check_due(const struct draco_edit *x, const struct draco_schedule *s, uint64_t serial,
                     struct chassis_error *err)
{
    return s->serial == serial && !x->change->time_in_doubt && s->next_ms != 0 &&
                   s->next_ms <= x->totals.time_ms
               ? 0
               : chassis_error_set(err, CHASSIS_ABORTED, "the schedule has changed or is not due");
}

static struct chassis_view active_prefix(struct replica_key *key, struct chassis_view tenant,
                                         struct chassis_view name)
{
    struct replica_key own;
    draco_name_key(&own, tenant, name);
    *key = (struct replica_key){{DRACO_TIME_ACTIVE}, 1};
    replica_key_append(key, own.data, own.len);
    replica_key_append(key, "", 1);
    return replica_key_view(key);
}

void draco_schedule_note_active(struct draco_edit *x, struct chassis_view tenant,
                                struct chassis_view name, struct chassis_view own, bool active)
{
    struct replica_key key;
    if (name.len == 0 || x->change->version < DRACO_VERSION_6) {
        return;
    }
    active_prefix(&key, tenant, name);
    replica_key_append(&key, own.data, own.len);
    if (active) {
        replica_change_put(x->change, &draco_times, replica_key_view(&key), &nothing);
    } else {
        replica_change_del(x->change, &draco_times, replica_key_view(&key));
    }
}

/* The last execution may be older than the index of active ones, so it is read by itself. */
static int check_overlap(struct replica_change *change, const struct draco_schedule *s,
                         struct chassis_error *err)
{
    bool indexed = change->version >= DRACO_VERSION_6;
    struct draco_execution last;
    struct draco_id id;
    struct replica_key room, found;
    if (!s->plan.skip_if_running) {
        return 0;
    }
    if (draco_id_parse(s->last_execution_id, &id) &&
        replica_change_get(change, &draco_executions, draco_id_key(&id), false, &last) &&
        !draco_has_ended(last.now.status)) {
        return chassis_error_set(err, indexed ? DRACO_SKIPPED : CHASSIS_FAILED_PRECONDITION,
                                 "its last execution is still %s",
                                 draco_status_name(last.now.status));
    }
    struct chassis_view prefix = active_prefix(&room, s->plan.tenant, s->plan.name);
    if (!indexed || !replica_change_seek(change, &draco_times, prefix, &found) ||
        !chassis_view_starts_with(replica_key_view(&found), prefix)) {
        return 0;
    }
    return chassis_error_set(err, DRACO_SKIPPED, "%s",
                             found.len == prefix.len + DRACO_KEY_LEN
                                 ? "an earlier execution has not ended"
                                 : "an attempt is still being stopped");
}

/* The next time is counted from now. So the times of an outage make one execution together, and all
 * but the first are misses. */
static void advance(struct draco_edit *x, struct draco_schedule *s)
{
    if (x->change->version >= DRACO_VERSION_6) {
        s->misses += draco_schedule_overdue(s, x->totals.time_ms);
    }
    set_next(x->change, s, next_ms(x, &s->plan.when));
}

int draco_schedule_check_run(struct draco_edit *x, const struct draco_create *c,
                             const struct draco_target *target, struct draco_schedule *ret_schedule,
                             struct chassis_error *err)
{
    int r = get(x->change, c->tenant, c->schedule, ret_schedule, err);
    if (r == 0 && c->schedule_serial != 0) {
        r = check_due(x, ret_schedule, c->schedule_serial, err);
        r = r == 0 ? check_overlap(x->change, ret_schedule, err) : r;
    }
    return r == 0 ? check_unattended(target, err) : r;
}

void draco_schedule_note_run(struct draco_edit *x, const struct draco_create *c,
                             struct draco_schedule *s)
{
    s->runs++;
    s->last_ms = x->totals.time_ms;
    s->last_execution_id = x->e.now.id;
    s->last_error.len = 0;
    if (c->schedule_serial != 0) {
        advance(x, s);
    }
    save(x->change, s);
}

static int apply_miss(struct replica_change *change, const void *command)
{
    const struct draco_miss *c = command;
    struct chassis_error err;
    struct draco_schedule s;
    struct draco_edit x;
    draco_edit_begin(&x, change);
    if (get(change, c->tenant, c->name, &s, &err) != 0 || check_due(&x, &s, c->serial, &err) != 0) {
        return refuse(change, &err);
    }
    s.skips += c->skipped;
    s.misses += !c->skipped;
    s.last_error = c->why;
    advance(&x, &s);
    save(change, &s);
    draco_edit_end(&x);
    return 0;
}

/* In a full store a schedule can still be stopped. */
static enum chassis_frees later(const void *command)
{
    return CHASSIS_FREES_LATER;
}

/* It also shows why it creates nothing. That repeats, so it must leave the room for deletions. */
static enum chassis_frees eventually(const void *command)
{
    return CHASSIS_FREES_EVENTUALLY;
}

const struct replica_command draco_schedule_commands[] = {
    {&draco_put_schedule_layout, .apply = apply_put},
    {&draco_change_schedule_layout, apply_change, .frees = later},
    {&draco_miss_layout, apply_miss, .frees = eventually},
    {0},
};
