#include "drasi/connectors/sources/debezium.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "drasi/connectors/sources/repeats.h"
#include "drasi/connectors/sources/watermark.h"
#include "replica/store.h"

enum { LABELS_MAX = 1024, LABEL_BYTES = 16 };

static struct chassis_counter *find_repeats_counter(const struct drs_connector *c)
{
    return chassis_counter("drasi_repeats_skipped_total", "Events that were skipped as repeated.",
                           &(struct chassis_label){"source", c->spec.name}, 1);
}

void drs_debezium_init(struct drs_debezium *d, struct drs_connector *c, struct drs_feed *feed)
{
    struct chassis_buf json = {0};
    drs_json_print(drs_value_get(c->properties, "keys"), &json);
    drs_json_print(drs_value_get(c->properties, "fullNames"), &json);
    *d = (struct drs_debezium){.connector = c, .feed = feed};
    d->lacks = (struct drs_lacks){feed, .start_ns = drs_watermark_now_ms(c) * 1000000};
    d->snapshots.feed = feed;
    d->texts.connector = c;
    snprintf(d->origin, sizeof d->origin, "%016" PRIx64, chassis_fnv1a(json.data, json.len));
    chassis_buf_fini(&json);
    feed->mirrors = feed->replays = true;
    find_repeats_counter(c); /* it begins at 0, so that the first event is an increase */
}

void drs_debezium_fini(struct drs_debezium *d)
{
    chassis_buf_fini(&d->labels);
    drs_snapshots_fini(&d->snapshots);
    chassis_buf_fini(&d->renewed);
    drs_lacks_fini(&d->lacks);
    drs_texts_fini(&d->texts);
    free(d->pending);
}

static void note_label(struct drs_debezium *d, const char *label, struct chassis_view database)
{
    uint64_t name = chassis_fnv1a(label, strlen(label));
    uint64_t place = chassis_fnv1a(database.data, database.len);
    for (size_t at = 0; at < d->labels.len; at += LABEL_BYTES) {
        if (chassis_get_le64(d->labels.data + at) != name) {
            continue;
        }
        if (chassis_get_le64(d->labels.data + at + 8) != place) {
            d->shares_labels = true;
            drs_connector_advise_on_sharing(
                d->connector, "tables of several databases share a label, so truncating one "
                              "empties all: set 'fullNames'");
        }
        return;
    }
    if (d->labels.len < (size_t)LABELS_MAX * LABEL_BYTES) {
        chassis_buf_append_le64(&d->labels, name);
        chassis_buf_append_le64(&d->labels, place);
    }
}

bool drs_debezium_read(struct drs_debezium *d, const struct drs_envelope *envelope,
                       struct chassis_arena *arena, struct drs_feed_change *ret_change)
{
    bool wanted =
        drs_envelope_read(envelope, d->connector->properties, arena, ret_change, &d->last);
    if (ret_change->label[0] != '\0') {
        note_label(d, ret_change->label, d->last.database);
    }
    return wanted;
}

int drs_debezium_note_table(struct drs_debezium *d, const struct drs_feed_change *change,
                            struct chassis_error *err)
{
    enum { CASCADES_MAX = DRS_OMISSIONS_MAX / 2 }; /* one more omission stands for all tables */
    const char *table = d->last.cascading;
    /* An older node would show this omission as a table. */
    if (table != NULL && chassis_consensus_version(d->connector->consensus) >= DRS_ENGINE_PRESENT) {
        struct drs_omission cascade = {DRS_CASCADE_LABEL,
                                       chassis_view_str(d->n_cascades < CASCADES_MAX ? table : "")};
        d->n_cascades += drs_omissions_add(&d->feed->omissions, cascade, &d->feed->arena);
    }
    return drs_texts_describe(&d->texts, change, &d->last, err);
}

/* Compaction or expiry may have removed the first copy of an event. So a gap ends the skipping, and a
 * load, which is one step for queries, skips nothing. */
bool drs_debezium_skip_repeat(struct drs_debezium *d, const struct drs_feed_change *change,
                              bool is_next)
{
    if (!is_next) {
        drs_repeats_interrupt_partition(d->feed, d->partition);
    }
    enum drs_repeat repeat = d->feed->loading
                                 ? DRS_REPEAT_NONE
                                 : drs_repeats_judge_event(d->feed, d->partition, d->last.position);
    if (repeat == DRS_REPEAT_BEGINS) {
        chassis_log_info(d->connector->log, "skipping events that Debezium repeats",
                         chassis_f_str("table", change->label));
    } else if (repeat == DRS_REPEAT_REFUTED) {
        struct chassis_view label = chassis_view_str(change->label);
        (void)drs_feed_note_omission(d->feed, (struct drs_omission){.label = label});
        drs_connector_warn_of_label(d->connector, label,
                                    "events of '%s' were skipped as repeated, but may be new: run "
                                    "dctl sources load",
                                    change->label);
    }
    bool skips = repeat == DRS_REPEAT_BEGINS || repeat == DRS_REPEAT_GOES_ON;
    if (skips) {
        chassis_counter_add(find_repeats_counter(d->connector), 1);
    }
    return skips;
}

/* --- which ids are taken --- */

enum { PENDING_SLOTS = 4096, PENDING_MAX = PENDING_SLOTS / 2 };

struct drs_pending_id {
    uint64_t id;    /* a hash; 0: the slot is free */
    uint64_t label; /* a hash; 0: the element is deleted */
};

static uint64_t hash_of(struct chassis_view text)
{
    return chassis_fnv1a(text.data, text.len) | (uint64_t)1 << 63;
}

static struct drs_pending_id *pending_slot(const struct drs_debezium *d, uint64_t id)
{
    size_t at = id % PENDING_SLOTS;
    while (d->pending[at].id != 0 && d->pending[at].id != id) {
        at = (at + 1) % PENDING_SLOTS;
    }
    return &d->pending[at];
}

/* Makes room for one more. */
static int prepare_pending(struct drs_debezium *d, struct chassis_error *err)
{
    if (d->pending == NULL) {
        d->pending = chassis_base_zalloc(PENDING_SLOTS * sizeof *d->pending);
    }
    int rc = d->n_pending == PENDING_MAX ? drs_feed_commit(d->feed, false, err) : 0;
    if (rc == 0 && d->n_pending != 0 && drs_feed_is_stored(d->feed)) {
        memset(d->pending, 0, PENDING_SLOTS * sizeof *d->pending);
        d->n_pending = 0;
    }
    return rc;
}

static void note_pending(struct drs_debezium *d, const struct drs_feed_change *change)
{
    uint64_t id = hash_of(change->id);
    struct drs_pending_id *slot = pending_slot(d, id);
    bool stays = change->op != DRS_DELETE && change->problem == NULL;
    d->n_pending += slot->id == 0;
    *slot = (struct drs_pending_id){id, stays ? hash_of(chassis_view_str(change->label)) : 0};
}

struct lookup {
    const struct drs_feed *feed;
    struct chassis_view id;
    uint64_t label;
};

static bool take_label(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    struct lookup *l = data;
    l->label = node->labels.count != 0 ? hash_of(node->labels.items[0]) : 0;
    return false;
}

static int read_label(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct lookup *l = data;
    return drs_read_node(txn, l->feed->connector->spec.id, l->id, l->feed->loading, take_label, l,
                         err);
}

/* The hash of the label of the element with this id, or 0 if there is none. */
static int label_at(struct drs_debezium *d, struct chassis_view id, uint64_t *ret_label,
                    struct chassis_error *err)
{
    const struct drs_pending_id *slot = d->pending != NULL ? pending_slot(d, hash_of(id)) : NULL;
    struct lookup l = {d->feed, id, slot != NULL ? slot->label : 0};
    bool known = (slot != NULL && slot->id != 0) || id.len > DRS_ID_BYTES_MAX;
    int rc = known ? 0 : replica_store_read(d->connector->consensus, read_label, &l, err);
    *ret_label = l.label;
    return rc;
}

/* The id from a message's key is TOPIC:KEY. A row whose id is taken by another table gets
 * LABEL@TOPIC:KEY, and keeps that. So no stored element changes its id, and tombstones, which name
 * no table, still find the rows of topics whose keys are unique. */
static int choose_id(struct drs_debezium *d, struct drs_feed_change *change,
                     struct chassis_arena *arena, struct chassis_error *err)
{
    uint64_t own = hash_of(chassis_view_str(change->label)), at_plain, at_qualified;
    int rc = label_at(d, change->id, &at_plain, err);
    if (rc != 0 || at_plain == own) {
        return rc;
    }
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "%s@", change->label);
    chassis_buf_append_view(&text, change->id);
    struct chassis_view qualified = chassis_arena_take(arena, &text);
    rc = label_at(d, qualified, &at_qualified, err);
    if (rc == 0 && (at_plain != 0 || at_qualified != 0)) {
        change->id = qualified;
    }
    return rc;
}

/* --- snapshots --- */

static bool has_whole_snapshots(const struct drs_debezium *d)
{
    return strcmp(drs_property(d->connector, "snapshots"), "partial") != 0;
}

bool drs_debezium_begins_snapshot(const struct drs_debezium *d)
{
    return d->last.snapshot == DRS_SNAPSHOT_FIRST && !d->last.routed && has_whole_snapshots(d);
}

int drs_debezium_resume(struct drs_debezium *d, struct chassis_error *err)
{
    return d->feed->loaded && has_whole_snapshots(d) ? drs_snapshots_resume(&d->snapshots, err) : 0;
}

/* Why no snapshot can replace the rows of the last event's table, with the remedy; or NULL. */
static const char *find_obstacle(const struct drs_debezium *d, bool ordered)
{
    if (d->shares_labels) {
        return DRS_SHARED_LABEL;
    }
    if (!ordered) {
        return "its topic has several partitions. Stop the connector, delete the topic, "
               "and " DRS_LACKS_REMEDY;
    }
    return d->last.routed && d->last.by_message_key
               ? "its topic may have other tables too. Name the columns of its key in 'keys'"
               : NULL;
}

/* A row that is stored already shows that its snapshot is not the first. */
static int warn_of_snapshot(struct drs_debezium *d, const struct drs_feed_change *row,
                            struct chassis_error *err)
{
    uint64_t label;
    CHASSIS_TRY(label_at(d, row->id, &label, err));
    return label != 0 ? drs_snapshots_warn(&d->snapshots, row->label, err) : 0;
}

/* --- what the source lacks --- */

/* With partial snapshots, rows are meant to be missing, and nothing would end a warning. */
static int look_for_lacks(struct drs_debezium *d, const struct drs_feed_change *change,
                          struct chassis_error *err)
{
    if (!has_whole_snapshots(d) || d->shares_labels) {
        return 0;
    }
    int rc = drs_lacks_observe(&d->lacks, change, &d->last, err);
    if (rc <= 0) {
        return rc;
    }
    uint64_t label;
    CHASSIS_TRY(label_at(d, change->old_id.len != 0 ? change->old_id : change->id, &label, err));
    if (label == 0 && change->old_id.len != 0) { /* `before` may have a made-up key */
        CHASSIS_TRY(label_at(d, change->id, &label, err));
    }
    if (label == 0) {
        drs_lacks_warn_of_rows(&d->lacks, change);
    }
    return 0;
}

void drs_debezium_check_added_topic(struct drs_debezium *d, const struct drs_feed_change *change)
{
    struct chassis_view label = chassis_view_str(change->label);
    if (label.len == 0 || d->last.is_read || change->truncate || !has_whole_snapshots(d) ||
        !drs_feed_note_omission(d->feed, (struct drs_omission){.label = label})) {
        return;
    }
    drs_connector_warn_of_label(d->connector, label,
                                "table '%s' has had no snapshot since its topic was added, so "
                                "older rows are missing: " DRS_LACKS_REMEDY,
                                change->label);
}

static void omit_values(struct drs_debezium *d, const struct drs_feed_change *change)
{
    const struct drs_envelope_facts *facts = &d->last;
    struct chassis_view label = chassis_view_str(change->label);
    for (size_t i = 0; i < facts->n_unreadable; i++) {
        drs_feed_omit_unreadable(d->feed, (struct drs_omission){label, facts->unreadable[i]},
                                 change->id);
    }
    for (size_t i = 0; i < facts->n_unsent; i++) {
        if (drs_feed_note_omission(d->feed, (struct drs_omission){label, facts->unsent[i]})) {
            drs_connector_warn_of_label(
                d->connector, label,
                "large values of '%.*s' in '%s' were not sent, as when a key changes: give the "
                "table REPLICA IDENTITY FULL, and " DRS_LACKS_REMEDY ". The first was in '%.*s'",
                CHASSIS_VIEW_ARG(facts->unsent[i]), change->label, CHASSIS_VIEW_ARG(change->id));
        }
    }
}

int drs_debezium_add(struct drs_debezium *d, struct drs_feed_change change, bool ordered,
                     struct chassis_arena *arena, struct chassis_error *err)
{
    const struct drs_envelope_facts *facts = &d->last;
    bool is_row = change.label[0] != '\0' && change.id.len != 0;
    bool has_snapshots = change.label[0] != '\0' && has_whole_snapshots(d);
    int suspect = has_snapshots ? drs_snapshots_before(&d->snapshots, &change, facts,
                                                       find_obstacle(d, ordered), err)
                                : 0;
    if (suspect < 0) {
        return suspect;
    }
    if (change.truncate) {
        CHASSIS_TRY(drs_feed_end_omissions(d->feed, &change, err));
    }
    CHASSIS_TRY(prepare_pending(d, err));
    if (facts->by_message_key && is_row) {
        CHASSIS_TRY(choose_id(d, &change, arena, err));
    }
    if (suspect != 0 && is_row) {
        CHASSIS_TRY(warn_of_snapshot(d, &change, err));
    }
    if (is_row || change.truncate) {
        CHASSIS_TRY(look_for_lacks(d, &change, err));
    }
    omit_values(d, &change);
    CHASSIS_TRY(drs_feed_add(d->feed, &change, err));
    if (change.id.len != 0) {
        note_pending(d, &change);
    }
    if (has_snapshots) {
        drs_snapshots_after(&d->snapshots, &change, facts);
    }
    drs_repeats_note_event(d->feed, d->partition, facts->position);
    return 0;
}

/* --- gaps in a log that all tables share --- */

void drs_debezium_note_gap(struct drs_debezium *d)
{
    if (d->feed == NULL) { /* the source has plain events, and has left it zeroed */
        return;
    }
    chassis_buf_clear(&d->renewed);
    drs_repeats_forget_all(d->feed);
    drs_snapshots_forget(&d->snapshots);
}

/* Returns the length of the list if the label is not in it. */
static size_t find_label(const struct chassis_buf *list, struct chassis_view label)
{
    uint64_t name = hash_of(label);
    size_t at = 0;
    while (at < list->len && chassis_get_le64(list->data + at) != name) {
        at += 8;
    }
    return at;
}

struct sole_row {
    struct chassis_view id;
    bool has_others;
};

static bool compare_row(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    struct sole_row *row = data;
    row->has_others = !chassis_view_eq(node->id, row->id);
    return !row->has_others;
}

struct renewal {
    struct drs_debezium *debezium;
    bool lacks_table;
};

static bool note_row(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    ((struct renewal *)data)->lacks_table = true;
    return false;
}

static int find_table_without_snapshot(struct chassis_txn *txn, void *data,
                                       struct chassis_error *err)
{
    struct renewal *r = data;
    const struct chassis_buf *renewed = &r->debezium->renewed;
    uint64_t source = r->debezium->connector->spec.id;
    struct chassis_buf label = {0};
    int rc;
    do {
        uint64_t next = 0;
        rc = drs_read_next_label(txn, source, &label, err);
        struct chassis_view name = chassis_buf_view(&label);
        if (rc == 0 && name.len != 0 && find_label(renewed, name) == renewed->len) {
            rc = drs_read_nodes(txn, source, name, SIZE_MAX, &next, note_row, r, err);
        }
    } while (rc == 0 && label.len != 0 && !r->lacks_table);
    chassis_buf_fini(&label);
    return rc;
}

/* A table's only row is marked as its last. Such a mark counts only behind a first one, because the gap
 * may have taken the beginning of its snapshot. It may remove no rows, so it counts only if the source has
 * no other row of the table. A truncation may have emptied the last table. */
int drs_debezium_check_gap(struct drs_debezium *d, const struct drs_feed_change *change,
                           struct chassis_error *err)
{
    struct renewal renewal = {.debezium = d};
    struct chassis_view label = chassis_view_str(change->label);
    bool ends_table = d->last.snapshot == DRS_SNAPSHOT_LAST || change->truncate;
    if (!drs_debezium_begins_snapshot(d) && !(ends_table && d->renewed.len != 0)) {
        return 0;
    }
    if (find_label(&d->renewed, label) == d->renewed.len) {
        struct sole_row row = {.id = change->id};
        if (d->last.snapshot == DRS_SNAPSHOT_LAST) {
            CHASSIS_TRY(drs_feed_scan(d->feed, change->label, compare_row, &row, err));
        }
        if (row.has_others) {
            return 0;
        }
        chassis_buf_append_le64(&d->renewed, hash_of(label));
    }
    CHASSIS_TRY(drs_feed_commit(d->feed, false, err)); /* it may have the first row of a table */
    CHASSIS_TRY(
        replica_store_read(d->connector->consensus, find_table_without_snapshot, &renewal, err));
    return !renewal.lacks_table;
}
