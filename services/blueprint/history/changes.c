/* Changes: the versions of records and the transitions of processes, merged and read backwards. */
#include "model.h"

#include "../key_value/controller.h"
#include "../service_discovery/model.h"
#include "base/array.h"

/* A cursor that goes back through a table whose keys are positions. */
struct past {
    const struct replica_table *table;
    struct chassis_cursor *cursor;
    struct replica_position at; /* of the row; revision 0 = there is none */
    struct chassis_view key, value;
};

static int step_back(struct past *p, struct chassis_error *err)
{
    int r = chassis_cursor_prev(p->cursor, &p->key, &p->value);
    p->at = r == 0 ? replica_position_of(p->key) : (struct replica_position){0};
    return r == 0 || r == CHASSIS_NOT_FOUND ? 0 : chassis_error_code(err, r, "%s", p->table->name);
}

static int go_before(struct chassis_txn *txn, struct past *p, struct replica_position before,
                     struct chassis_error *err)
{
    struct replica_key key;
    replica_key_position(&key, before);
    int r = p->cursor == NULL ? chassis_cursor_open(txn, p->table->number, &p->cursor) : 0;
    r = r == 0 ? chassis_cursor_seek(p->cursor, replica_key_view(&key), &p->key, &p->value) : r;
    return r == 0 || r == CHASSIS_NOT_FOUND ? step_back(p, err)
                                            : chassis_error_code(err, r, "%s", p->table->name);
}

static int read_record(struct chassis_txn *txn, const struct past *p, struct bp_change *ret_change,
                       struct chassis_error *err)
{
    struct bp_kv_version v;
    int r = replica_store_decode(p->table, p->key, p->value, NULL, &v, err);
    if (r != 0) {
        return r;
    }
    *ret_change = (struct bp_change){.at = p->at,
                                     .time_ns = v.time_ns,
                                     .actor = v.actor,
                                     .what = v.deleted ? "deleted" : "set",
                                     .key = v.key,
                                     .version = v.version};
    return bp_kv_kind_name(txn, v.kind, &ret_change->kind, err);
}

static const char *what_happened(const struct bp_sd_transition *t)
{
    const struct bp_sd_process *p = &t->process;
    if (t->type == BP_SD_EVENT_LEFT && p->left_ns < t->time_ns) {
        return "forgotten";
    }
    if (t->type != BP_SD_EVENT_CHANGED || p->details.running == BP_SD_DISCONNECTED) {
        return t->type == BP_SD_EVENT_JOINED    ? "joined"
               : t->type == BP_SD_EVENT_EXPIRED ? "expired"
                                                : "left";
    }
    bool found_bad = p->findings.decided || p->findings.probed != BP_SD_PASSING;
    if (p->details.running != BP_SD_RUNNING && !found_bad) {
        return "starting";
    }
    return bp_sd_is_healthy(p) ? "healthy" : "unhealthy";
}

static int read_transition(const struct past *p, struct bp_change *ret_change,
                           struct chassis_error *err)
{
    struct bp_sd_transition t;
    struct chassis_arena arena; /* for the lists, which are not used */
    uint8_t room[1024];
    chassis_arena_init(&arena, room, sizeof room, 0);
    int r = replica_store_decode(p->table, p->key, p->value, &arena, &t, err);
    if (r == 0) {
        *ret_change = (struct bp_change){.at = p->at,
                                         .time_ns = t.time_ns,
                                         .actor = t.process.actor,
                                         .what = what_happened(&t),
                                         .pid = t.process.pid,
                                         .name = t.process.name,
                                         .reason = t.process.reason,
                                         .job = t.process.details.kind == BP_SD_JOB};
    }
    chassis_arena_fini(&arena);
    return r;
}

static int read_change(struct chassis_txn *txn, const struct past *p, struct bp_change *ret_change,
                       struct chassis_error *err)
{
    return p->table == &bp_revs ? read_record(txn, p, ret_change, err)
                                : read_transition(p, ret_change, err);
}

/* Raises `*found` to the newest revision of the table that is not later than `time_ns`. */
static int search(struct chassis_txn *txn, const struct replica_table *table, int64_t time_ns,
                  uint64_t newest, uint64_t *found, struct chassis_error *err)
{
    struct past p = {.table = table};
    int r = 0;
    for (uint64_t low = *found, high = newest; r == 0 && low < high;) {
        uint64_t middle = high - (high - low) / 2;
        struct bp_change change = {0};
        r = go_before(txn, &p, (struct replica_position){middle + 1, 0}, err);
        r = r == 0 && p.at.revision != 0 ? read_change(txn, &p, &change, err) : r;
        if (change.time_ns > time_ns) {
            high = p.at.revision - 1;
        } else {
            low = middle;
            *found = p.at.revision > *found ? p.at.revision : *found;
        }
    }
    chassis_cursor_close(p.cursor);
    return r;
}

int bp_history_revision_at(struct chassis_txn *txn, int64_t time_ns, uint64_t *ret_revision,
                           struct chassis_error *err)
{
    uint64_t newest = 0, floor, found = 0;
    int r = bp_kv_revisions(txn, &newest, &floor, err);
    r = r == 0 ? search(txn, &bp_revs, time_ns, newest, &found, err) : r;
    r = r == 0 ? search(txn, &bp_transitions, time_ns, newest, &found, err) : r;
    if (r == 0 && found == 0) {
        r = chassis_error_set(err, CHASSIS_OUT_OF_RANGE,
                              "no change from that time or before is kept: see "
                              "blueprint.history.time");
    }
    if (r == 0) {
        *ret_revision = found;
    }
    return r;
}

static bool is_platform_record(const struct bp_change *c)
{
    static const struct {
        const char *kind, *key; /* NULL = every key */
    } own[] = {
        {BP_KV_VALUE_KIND, "leader"},
        {BP_KV_VALUE_KIND, "events_position"},
        {BP_KV_VALUE_KIND, "fuse_address"},
        {"type.googleapis.com/draft.routing.v1.RouteVersion", NULL},
        {"type.googleapis.com/draft.routing.v1.Quarantine", NULL},
        {"type.googleapis.com/draft.routing.v1.KnownEnvoy", NULL},
        {"type.googleapis.com/draft.fuse.Acme", NULL},
        {"type.googleapis.com/draft.access.v1.Denial", NULL},
        {"type.googleapis.com/draft.machines.v1.Notifications", NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(own); i++) {
        if (chassis_view_eq(c->kind, chassis_view_str(own[i].kind)) &&
            (own[i].key == NULL || chassis_view_eq(c->key, chassis_view_str(own[i].key)))) {
            return true;
        }
    }
    return false;
}

static bool is_or_any(struct chassis_view value, struct chassis_view wanted)
{
    return wanted.len == 0 || chassis_view_eq(value, wanted);
}

static bool matches(const struct bp_history_query *q, const struct bp_change *c)
{
    return is_or_any(c->kind, q->kind) && chassis_view_starts_with(c->key, q->key_prefix) &&
           is_or_any(c->pid, q->pid) && is_or_any(c->name, q->name) &&
           is_or_any(c->actor, q->actor) && !(q->skip_platform && is_platform_record(c));
}

/* The cursor with the newer row; NULL at the end. At and below the floor only the present version
 * of each record is left, which is no complete history. */
static struct past *newer(struct past *records, struct past *processes, uint64_t floor)
{
    if (records->at.revision > floor && replica_position_before(processes->at, records->at)) {
        return records;
    }
    return processes->at.revision != 0 ? processes : NULL;
}

int bp_history_changes(struct chassis_txn *txn, const struct bp_history_query *q,
                       bool (*each)(const struct bp_change *change, void *data), void *data,
                       struct replica_position *ret_next, struct chassis_error *err)
{
    struct past records = {.table = &bp_revs}, processes = {.table = &bp_transitions};
    uint64_t newest = 0, floor = 0;
    int r = bp_kv_revisions(txn, &newest, &floor, err);
    struct replica_position at =
        q->before.revision != 0 ? q->before : (struct replica_position){newest + 1, 0};
    if (r == 0 && !q->processes_only && q->pid.len == 0 && q->name.len == 0) {
        r = go_before(txn, &records, at, err);
    }
    if (r == 0 && q->kind.len == 0 && q->key_prefix.len == 0) {
        r = go_before(txn, &processes, at, err);
    }
    size_t taken = 0, rows = 0, bytes = 0;
    while (r == 0) {
        struct past *p = newer(&records, &processes, floor);
        struct bp_change change = {0};
        r = p != NULL ? read_change(txn, p, &change, err) : 0;
        if (r != 0 || p == NULL || change.time_ns < q->since_ns) {
            at = (struct replica_position){0};
            break;
        }
        if (taken == q->limit || rows == BP_HISTORY_ROWS_MAX || bytes >= BP_HISTORY_BYTES_MAX) {
            break;
        }
        taken += matches(q, &change) && each(&change, data);
        rows++;
        bytes += p->value.len;
        at = p->at;
        r = step_back(p, err);
    }
    chassis_cursor_close(records.cursor);
    chassis_cursor_close(processes.cursor);
    if (r == 0) {
        *ret_next = at;
    }
    return r;
}
