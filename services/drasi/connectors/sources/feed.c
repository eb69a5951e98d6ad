#include "drasi/connectors/sources/feed.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/utf8.h"
#include "drasi/connectors/dead.h"
#include "drasi/connectors/sources/backlog.h"
#include "drasi/connectors/sources/repeats.h"
#include "drasi/machine/omissions.h"
#include "os/os.h"
#include "replica/store.h"

enum {
    COMMAND_BYTES = 900 << 10, /* leaves room for the state */
    WRITE_BYTES = 56,          /* of a write without its texts */
};

#define STORED(FIELD, RECORD, LIST, LOCAL)                                                         \
    FIELD(origin, U64, 1, 0)                                                                       \
    RECORD(at, drs_feed_offset, 1)                                                                 \
    FIELD(state, BYTES, 1, 0)                                                                      \
    FIELD(has_changes, BOOL, 2, 0)                                                                 \
    FIELD(positions, BYTES, 3, 0)                                                                  \
    FIELD(first_topics, BYTES, 3, 0)
RECORD_DEFINE(stored, 0, "state of a source", STORED);

struct drs_feed_entry {
    struct drs_write write;
    int64_t time_ns;
    struct chassis_buf bytes; /* what the write points to */
};

bool drs_feed_is_marked(struct chassis_view state)
{
    struct stored stored;
    struct chassis_error ignored = {0};
    return record_decode(&stored_layout, state, NULL, &stored, &ignored) == 0 && stored.has_changes;
}

bool drs_feed_is_skipping(struct chassis_view state)
{
    struct stored stored;
    struct chassis_error ignored = {0};
    return record_decode(&stored_layout, state, NULL, &stored, &ignored) == 0 &&
           drs_repeats_is_skipping(stored.positions);
}

static int read_progress(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_feed *f = data;
    struct chassis_arena arena;
    struct drs_source_progress progress = {0};
    struct stored stored;
    struct chassis_error ignored = {0};
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_source(txn, f->connector->spec.id, &arena, &progress, err);
    f->position = progress.position;
    f->first = progress.awaited;
    f->held = f->split = progress.held;
    f->n_waits = progress.waits.n;
    f->has_changes = drs_feed_is_marked(progress.state);
    bool is_stored = record_decode(&stored_layout, progress.state, NULL, &stored, &ignored) == 0;
    f->loaded = progress.loaded && is_stored && (stored.origin == f->origin || f->adapts);
    if (is_stored) {
        chassis_buf_append_view(&f->positions, stored.positions);
        chassis_buf_append_view(&f->first_topics, stored.first_topics);
    }
    if (f->loaded) {
        f->moved = stored.origin != f->origin;
        f->read = f->closed = f->committed = stored.at;
        chassis_buf_append_view(&f->state, stored.state);
    }
    chassis_arena_fini(&arena);
    return rc;
}

int drs_feed_open(struct drs_feed *f, struct drs_connector *c, const char *origin,
                  struct chassis_error *err)
{
    struct chassis_buf whole = {0};
    /* A restored container loads its mirrors. A stream may no longer have what the backup has. */
    chassis_buf_printf(&whole, "%s %s %s", f->mirrors && !f->replays ? c->cluster_id : "",
                       c->spec.kind, origin);
    f->origin = chassis_fnv1a(whole.data, whole.len);
    chassis_buf_fini(&whole);
    f->connector = c;
    f->version = chassis_consensus_version(c->consensus);
    chassis_arena_init(&f->arena, NULL, 0, 0);
    f->entries = chassis_base_alloc(DRS_WRITES_MAX * sizeof *f->entries);
    f->dead = drs_dead_counter(c->spec.name);
    return replica_store_read(c->consensus, read_progress, f, err);
}

void drs_feed_close(struct drs_feed *f)
{
    for (size_t i = 0; i < f->n; i++) {
        chassis_buf_fini(&f->entries[i].bytes);
    }
    free(f->entries);
    chassis_buf_fini(&f->state);
    chassis_buf_fini(&f->positions);
    chassis_buf_fini(&f->first_topics);
    chassis_arena_fini(&f->arena);
}

/* --- dead changes --- */

static void publish_dead(struct drs_feed *f, const struct drs_feed_change *change, const char *why)
{
    struct drs_connector *c = f->connector;
    struct chassis_buf json = {0};
    struct chassis_view data = change->data;
    const char *kind = change->label[0] != '\0' ? change->label : "message";
    char reason[1024], id[256];
    if (change->id.len != 0) {
        snprintf(reason, sizeof reason, "%s '%.*s': %s", kind,
                 CHASSIS_VIEW_ARG(chassis_view(change->id.data, MIN(change->id.len, 100))), why);
    } else {
        snprintf(reason, sizeof reason, "%s: %s", kind, why);
    }
    drs_dead_clean(reason, sizeof reason);
    chassis_counter_add(f->dead, 1);
    drs_omissions_add(&f->omissions,
                      (struct drs_omission){.label = chassis_view_str(change->label)}, &f->arena);
    if (strcmp(drs_property(c, "stream"), DRS_DEAD_STREAM) == 0) {
        return; /* it would come back for ever */
    }
    if (drs_connector_now_ms() >= f->quiet_until_ms) {
        drs_connector_warn_of_label(c, chassis_view_str(change->label),
                                    "a change cannot be read (" DRS_DEAD_COMMAND " shows all): %s",
                                    reason);
        drs_dead_prepare(c);
        f->quiet_until_ms = drs_connector_now_ms() + DRS_DEAD_QUIET_MS;
    }
    if (data.len == 0) {
        drs_json_print(drs_map_value(change->properties), &json);
        data = chassis_buf_view(&json);
    }
    snprintf(id, sizeof id, "%s/%" PRIu64 "/%" PRIu64 "/%" PRIx64, c->spec.name, f->read.offset,
             f->read.index, chassis_fnv1a(change->id.data, change->id.len));
    drs_dead_publish(c->options->chassis, c->cluster_id,
                     &(struct drs_dead_letter){c->spec.name, id, reason, data});
    chassis_buf_fini(&json);
}

/* --- entries --- */

static bool is_id(struct chassis_view id)
{
    return id.len != 0 && id.len <= DRS_ID_BYTES_MAX && chassis_utf8_valid(id);
}

static struct drs_change change_of(const struct drs_feed_change *change,
                                   const struct chassis_view *label)
{
    return (struct drs_change){
        .operation = change->op,
        .element = {.id = change->id, .labels = {label, 1}, .properties = change->properties},
        .time_ms = MAX(change->time_ns, 0) / 1000000};
}

static struct drs_feed_entry entry_of(const struct drs_feed *f,
                                      const struct drs_feed_change *change)
{
    struct drs_feed_entry e = {.time_ns = change->time_ns};
    struct chassis_view label = chassis_view_str(change->label);
    int64_t logged_ns = change->logged_ns != 0 ? change->logged_ns : change->time_ns;
    if (logged_ns > 0 && !f->loading) {
        e.write.logged_ms = drs_skew_earliest_ms(&f->skew, logged_ns / 1000000);
    }
    if (change->truncate) {
        chassis_buf_append_view(&e.bytes, label);
        e.write.truncate = chassis_buf_view(&e.bytes);
        e.write.replace = change->renews;
        return e;
    }
    struct drs_change whole = change_of(change, &label);
    if (whole.time_ms != 0) {
        whole.time_ms = MAX(drs_skew_corrected_ms(&f->skew, whole.time_ms), 1);
    }
    size_t old = is_id(change->old_id) ? change->old_id.len : 0;
    chassis_buf_append(&e.bytes, change->old_id.data, old);
    drs_change_encode(&whole, &e.bytes);
    size_t kept = e.bytes.len;
    for (size_t i = 0; i < change->kept.count; i++) {
        chassis_buf_append_block(&e.bytes, change->kept.items[i]);
    }
    e.write.kept = chassis_view(e.bytes.data + kept, e.bytes.len - kept);
    e.write.old_id = chassis_view(e.bytes.data, old);
    e.write.change = chassis_view(e.bytes.data + old, kept - old);
    e.write.replace = change->op != DRS_DELETE && !change->partial;
    return e;
}

/* --- commands --- */

static struct chassis_view encode_state(const struct drs_feed *f, struct chassis_buf *out)
{
    struct stored stored = {f->origin,
                            f->closed,
                            chassis_buf_view(&f->state),
                            f->has_changes,
                            chassis_buf_view(&f->positions),
                            chassis_buf_view(&f->first_topics)};
    bool is_longer = f->positions.len + f->first_topics.len != 0 &&
                     chassis_consensus_version(f->connector->consensus) >= DRS_ENGINE_PRESENT;
    /* An older release loads a marked source again, and goes on with any other. */
    record_encode(&stored_layout, is_longer ? 3 : f->has_changes ? 2 : 1, &stored, out);
    return chassis_buf_view(out);
}

static size_t size_of(const struct drs_feed_entry *entry)
{
    return WRITE_BYTES + entry->bytes.len;
}

static void forget_closed(struct drs_feed *f)
{
    int64_t time_ns = f->n_closed != 0 ? f->entries[f->n_closed - 1].time_ns : 0;
    int64_t age_ns = time_ns > 0 ? chassis_wall_ns(chassis_clock_posix()) - time_ns : 0;
    chassis_gauge_set(f->connector->behind, age_ns > 0 && !f->loading ? age_ns / 1000000000 : 0);
    size_t kept = 0;
    f->bytes = 0;
    for (size_t i = 0; i < f->n; i++) {
        if (i >= f->n_closed) {
            f->bytes += size_of(&f->entries[i]);
            f->entries[kept++] = f->entries[i];
        } else {
            chassis_buf_fini(&f->entries[i].bytes);
        }
    }
    f->n_closed = 0;
    f->n = kept;
}

/* The engine has dropped change `i`: it has nothing to merge into, or the result is too large. */
static void take_dropped(struct drs_feed *f, size_t i, struct chassis_arena *arena)
{
    struct chassis_reader in = chassis_reader(f->entries[i].write.change);
    struct drs_element e = drs_change_decode(&in, arena).element;
    struct chassis_view label = e.labels.items[0];
    struct drs_feed_change dead = {
        .id = e.id, .label = chassis_arena_text(arena, label), .properties = e.properties};
    publish_dead(
        f, &dead,
        f->replays && !f->entries[i].write.replace
            ? "the update lacks values, and there is no element that has them: " DRS_LACKS_REMEDY
            : "the element has or had more than 64 KiB");
}

static void take_result(struct drs_feed *f, struct chassis_view encoded)
{
    struct chassis_arena arena;
    struct chassis_error ignored = {0};
    struct drs_changed result;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = record_decode(&drs_changed_layout, encoded, &arena, &result, &ignored);
    for (size_t i = 0; rc == 0 && i < result.too_large.n; i++) {
        const struct replica_counter *indexes = result.too_large.items;
        take_dropped(f, (size_t)indexes[i].value, &arena);
    }
    chassis_arena_fini(&arena);
}

/* No query may see the elements as they are behind the change sets that have ended. */
static bool needs_hold(const struct drs_feed *f)
{
    return drs_feed_can_hold(f) && (f->loading || f->split || f->holding);
}

/* `waits` is NULL, or has room for all labels. */
static size_t list_waits(const struct drs_feed *f, struct drs_wait *waits)
{
    size_t n = 0;
    for (size_t i = 0; drs_feed_can_hold(f) && i < f->n_labels; i++) {
        const struct drs_feed_label *label = &f->labels[i];
        if (label->absent || f->closed.offset < label->whole_from) {
            if (waits != NULL) {
                waits[n] = (struct drs_wait){chassis_view_str(label->name), label->absent};
            }
            n++;
        }
    }
    return n;
}

static bool ends_hold(const struct drs_feed *f)
{
    return (f->held && !needs_hold(f)) || (f->n_waits != 0 && list_waits(f, NULL) < f->n_waits);
}

static struct record_list new_omissions(const struct drs_feed *f)
{
    bool any = drs_feed_can_hold(f) && f->omissions.n != f->omissions_stored;
    return any ? f->omissions : (struct record_list){0};
}

/* Consensus advises to delete data. But a source's deletions lie behind what does not fit. */
static int refusal(int rc, const char *what, struct chassis_error *err)
{
    if (rc == CHASSIS_NO_SPACE && strstr(err->text, "raft.store_size") != NULL) {
        return chassis_error_set(
            err, rc,
            "a node's store is nearly full: raise raft.store_size, or make room by "
            "deleting queries or sources; deleting rows at the source cannot help");
    }
    return chassis_error_wrap(err, "%s", what);
}

static int propose_changes(struct drs_feed *f, struct chassis_error *err)
{
    struct chassis_buf state = {0}, result = {0};
    struct drs_write *writes = chassis_base_alloc((f->n_closed + 1) * sizeof *writes);
    struct drs_wait waits[DRS_FEED_LABELS_MAX];
    struct drs_position next = {f->position.load, f->position.offset + 1, 0};
    struct drs_changes command = {.source = chassis_view_str(f->connector->spec.name),
                                  .number = f->connector->spec.id,
                                  .writes = {writes, f->n_closed},
                                  .snapshot = (f->loading && !f->replays) ||
                                              (f->copying && drs_feed_can_hold(f)),
                                  .more = needs_hold(f),
                                  .waits = {waits, list_waits(f, waits)},
                                  .omissions = new_omissions(f),
                                  .mirrors = f->mirrors,
                                  .after = f->position};
    const struct drs_position none = {0};
    bool has_watermarks =
        chassis_consensus_version(f->connector->consensus) >= DRS_ENGINE_WATERMARKS;
    if (has_watermarks) {
        command.ordered = f->ordered;
        command.uncertain_ms = (uint32_t)drs_skew_uncertain_ms(&f->skew);
        command.watermark_ms = f->watermark_ms;
    }
    if (chassis_consensus_version(f->connector->consensus) >= DRS_ENGINE_ALARMS) {
        command.dated = f->dated;
        command.resumed_ms = f->resumed_ms;
        command.grace_ms = f->grace_ms;
    }
    for (size_t i = 0; i < f->n_closed; i++) {
        next.index++;
        writes[i] = f->entries[i].write;
        writes[i].position = !f->loading ? next : f->replays ? none : f->position;
        if (!has_watermarks || writes[i].joined) {
            writes[i].logged_ms = 0;
        }
        if (!has_watermarks) { /* it came with the same version */
            writes[i].kept.len = 0;
        }
    }
    if (!f->loading) {
        command.reached = next;
    }
    if (!f->loading || f->has_changes) {
        command.state = encode_state(f, &state);
    }
    int rc = drs_connector_propose(f->connector, &drs_changes_layout, &command, &result, err);
    chassis_buf_fini(&state);
    free(writes);
    if (rc != 0) {
        return refusal(rc, "store changes", err);
    }
    f->position = f->loading ? f->position : next;
    f->committed = f->closed;
    f->held = command.more;
    f->n_waits = command.waits.n;
    f->omissions_stored = f->omissions.n;
    take_result(f, chassis_buf_view(&result));
    chassis_buf_fini(&result);
    forget_closed(f);
    return 0;
}

int drs_feed_commit(struct drs_feed *f, bool always, struct chassis_error *err)
{
    bool news = f->n_closed != 0 || ends_hold(f);
    if (!news && !always && new_omissions(f).n == 0) {
        return 0;
    }
    int rc = news && f->verify != NULL && !needs_hold(f) ? f->verify(f, err) : 0;
    return rc == 0 ? propose_changes(f, err) : rc;
}

bool drs_feed_is_settled(const struct drs_feed *f)
{
    return f->loaded && !needs_hold(f);
}

int drs_feed_commit_watermark(struct drs_feed *f, int64_t watermark_ms, struct chassis_error *err)
{
    f->watermark_ms = watermark_ms;
    int rc = drs_feed_commit(f, true, err);
    f->watermark_ms = 0;
    return rc;
}

int drs_feed_mark(struct drs_feed *f, struct chassis_error *err)
{
    f->has_changes = true;
    return drs_feed_commit(f, true, err);
}

void drs_feed_end_set(struct drs_feed *f)
{
    f->split = false;
    f->n_closed = f->n;
    f->closed = f->read;
}

static int propose_load(struct drs_feed *f, enum drs_load_phase phase, struct chassis_error *err)
{
    struct chassis_buf state = {0};
    struct drs_wait waits[DRS_FEED_LABELS_MAX];
    f->loading = phase == DRS_LOAD_BEGIN;
    struct drs_load command = {.source = chassis_view_str(f->connector->spec.name),
                               .number = f->connector->spec.id,
                               .phase = phase,
                               .position = f->position,
                               .state = encode_state(f, &state),
                               .more = needs_hold(f),
                               .waits = {waits, list_waits(f, waits)}};
    int rc = drs_connector_propose(f->connector, &drs_load_layout, &command, NULL, err);
    chassis_buf_fini(&state);
    f->held = command.more;
    f->n_waits = command.waits.n;
    f->loaded = !f->loading;
    f->committed = f->closed;
    return rc == 0 ? 0 : refusal(rc, "store the load", err);
}

int drs_feed_begin_load(struct drs_feed *f, struct chassis_error *err)
{
    f->position = (struct drs_position){.load = f->position.load + 1};
    f->read = (struct drs_feed_offset){0};
    f->omissions.n = f->omissions_stored = 0;
    drs_repeats_forget_all(f);
    chassis_log_info(f->connector->log, "loading", chassis_f_u64("load", f->position.load));
    return propose_load(f, DRS_LOAD_BEGIN, err);
}

int drs_feed_end_load(struct drs_feed *f, struct chassis_error *err)
{
    drs_feed_end_set(f);
    int rc = drs_feed_commit(f, false, err);
    return rc == 0 ? propose_load(f, DRS_LOAD_END, err) : rc;
}

/* --- adding --- */

static bool is_full(const struct drs_feed *f, size_t bytes)
{
    return f->n == DRS_WRITES_MAX || f->bytes + bytes > COMMAND_BYTES;
}

/* Stores the open change set as far as it goes. Those that have ended must be committed. */
static int split_set(struct drs_feed *f, struct chassis_error *err)
{
    drs_feed_end_set(f);
    f->split = true;
    return drs_feed_commit(f, false, err);
}

static int append(struct drs_feed *f, const struct drs_feed_change *change,
                  struct chassis_error *err)
{
    struct drs_feed_entry e = entry_of(f, change);
    /* A hold ends with a command of its own, so that later change sets have their own events. */
    int rc = is_full(f, size_of(&e)) || ends_hold(f) ? drs_feed_commit(f, false, err) : 0;
    if (rc == 0 && is_full(f, size_of(&e))) {
        rc = split_set(f, err);
    }
    if (rc == 0 && f->ordered && f->n == f->n_closed && e.write.logged_ms > 0 &&
        drs_feed_is_settled(f)) {
        rc = drs_backlog_await_turn(f, e.write.logged_ms, err);
    }
    if (rc != 0) {
        chassis_buf_fini(&e.bytes);
        return rc;
    }
    e.write.joined = f->n != f->n_closed;
    f->bytes += size_of(&e);
    f->entries[f->n++] = e;
    return 0;
}

static int add_dead(struct drs_feed *f, const struct drs_feed_change *change,
                    struct chassis_error *err)
{
    publish_dead(f, change, change->problem != NULL ? change->problem : err->text);
    struct drs_feed_change removal = {.op = DRS_DELETE,
                                      .label = change->label,
                                      .id = change->old_id.len != 0 ? change->old_id : change->id,
                                      .time_ns = change->time_ns};
    return f->mirrors && (!f->loading || f->replays) && is_id(removal.id) ? append(f, &removal, err)
                                                                          : 0;
}

static int add_shrunk(struct drs_feed *f, struct drs_feed_change change, struct chassis_error *err)
{
    struct chassis_view label = chassis_view_str(change.label);
    struct drs_change whole = change_of(&change, &label);
    struct drs_omission omission;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    while (drs_omit_largest(&whole.element, &arena, &omission)) {
        drs_feed_omit(f, omission);
    }
    change.properties = whole.element.properties;
    int rc =
        drs_change_validate(&whole, err) == 0 ? append(f, &change, err) : add_dead(f, &change, err);
    chassis_arena_fini(&arena);
    return rc;
}

int drs_feed_add(struct drs_feed *f, const struct drs_feed_change *change,
                 struct chassis_error *err)
{
    struct chassis_view label = chassis_view_str(change->label);
    struct drs_change whole = change_of(change, &label);
    if (change->problem == NULL && (change->truncate || drs_change_validate(&whole, err) == 0)) {
        return append(f, change, err);
    }
    return change->problem == NULL && f->mirrors && drs_feed_can_hold(f)
               ? add_shrunk(f, *change, err)
               : add_dead(f, change, err);
}

/* --- reading what is stored --- */

enum { SCAN_NODES = 10000, SWEEP_POLL_MS = 20, SWEEP_TIMEOUT_MS = 60000 };

struct scan {
    uint64_t source;
    struct chassis_view label;
    drs_node_fn *visit;
    void *data;
    uint64_t next;  /* of drs_read_nodes */
    uint64_t stamp; /* of drs_read_sweep */
};

static int read_nodes(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct scan *s = data;
    return drs_read_nodes(txn, s->source, s->label, SCAN_NODES, &s->next, s->visit, s->data, err);
}

/* Only this source changes its elements, so several read transactions see the same ones. */
int drs_feed_scan(struct drs_feed *f, const char *label, drs_node_fn *visit, void *data,
                  struct chassis_error *err)
{
    struct drs_connector *c = f->connector;
    struct scan scan = {c->spec.id, chassis_view_str(label), visit, .data = data};
    int rc = drs_feed_commit(f, false, err);
    if (rc == 0 && f->n != 0) {
        rc = split_set(f, err);
    }
    for (bool more = true; rc == 0 && more; more = scan.next != 0) {
        rc = c->stopping ? CHASSIS_CANCELLED
                         : replica_store_read(c->consensus, read_nodes, &scan, err);
    }
    return rc;
}

static int read_sweep(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct scan *s = data;
    return drs_read_sweep(txn, s->source, s->label, &s->stamp, err);
}

int drs_feed_await_queries(struct drs_feed *f, const char *label, struct chassis_error *err)
{
    struct scan scan = {f->connector->spec.id, .label = chassis_view_str(label)};
    uint64_t until_ms = drs_connector_now_ms() + SWEEP_TIMEOUT_MS;
    while (!f->held && drs_connector_now_ms() < until_ms) {
        int rc = replica_store_read(f->connector->consensus, read_sweep, &scan, err);
        if (rc != 0 || scan.stamp == 0) {
            return rc;
        }
        if (drs_connector_wait(f->connector, -1, 0, SWEEP_POLL_MS) < 0) {
            return CHASSIS_CANCELLED;
        }
    }
    return 0;
}
