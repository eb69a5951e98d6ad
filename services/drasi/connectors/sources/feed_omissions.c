/* What a feed leaves out, and when that ends. */
#include "drasi/connectors/sources/feed.h"

#include "drasi/machine/omissions.h"
#include "replica/store.h"

bool drs_feed_note_omission(struct drs_feed *f, struct drs_omission omission)
{
    chassis_counter_add(
        chassis_counter("drasi_omitted_total", "Values that were too large or could not be read.",
                        &(struct chassis_label){"source", f->connector->spec.name}, 1),
        1);
    return drs_omissions_add(&f->omissions, omission, &f->arena);
}

void drs_feed_omit(struct drs_feed *f, struct drs_omission omission)
{
    if (drs_feed_note_omission(f, omission)) {
        drs_connector_warn_of_label(
            f->connector, omission.label,
            "values of '%.*s' in '%.*s' are left out: an element holds at most 64 KiB",
            CHASSIS_VIEW_ARG(omission.property), CHASSIS_VIEW_ARG(omission.label));
    }
}

void drs_feed_omit_unreadable(struct drs_feed *f, struct drs_omission omission,
                              struct chassis_view id)
{
    if (drs_feed_note_omission(f, omission)) {
        drs_connector_warn_of_label(
            f->connector, omission.label,
            "values of '%.*s' in '%.*s' that cannot be read are left out, first in '%.*s'",
            CHASSIS_VIEW_ARG(omission.property), CHASSIS_VIEW_ARG(omission.label),
            CHASSIS_VIEW_ARG(id));
    }
}

struct search {
    uint64_t source;
    struct chassis_view label;
    bool found;
};

static int find_stored_omission(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct search *s = data;
    struct chassis_arena arena;
    struct drs_source_progress progress = {0};
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_source(txn, s->source, &arena, &progress, err);
    s->found = drs_omissions_remove(&progress.omissions, s->label, &arena);
    chassis_arena_fini(&arena);
    return rc;
}

int drs_feed_end_omissions(struct drs_feed *f, const struct drs_feed_change *first,
                           struct chassis_error *err)
{
    struct drs_connector *c = f->connector;
    struct search stored = {c->spec.id, .label = chassis_view_str(first->label)};
    if (chassis_consensus_version(c->consensus) < DRS_ENGINE_READINGS) {
        return 0;
    }
    /* An earlier change may turn out to be dead when it is stored. */
    CHASSIS_TRY(drs_feed_commit(f, false, err));
    CHASSIS_TRY(replica_store_read(c->consensus, find_stored_omission, &stored, err));
    if (!drs_omissions_remove(&f->omissions, stored.label, &f->arena) && !stored.found) {
        return 0;
    }
    f->omissions_stored = 0;
    f->quiet_until_ms = 0;
    drs_connector_end_warning(c, stored.label);
    struct drs_feed_change renewal = {.truncate = true,
                                      .renews = true,
                                      .label = first->label,
                                      .time_ns = first->time_ns,
                                      .logged_ns = first->logged_ns};
    CHASSIS_TRY(drs_feed_add(f, &renewal, err));
    drs_feed_end_set(f);
    return 0;
}
