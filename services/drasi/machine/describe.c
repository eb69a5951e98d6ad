/* What queries are warned by: the tables of a source, and the first failure of an expression. */
#include "drasi/machine/read.h"
#include "drasi/machine/state.h"

int drs_read_description(struct chassis_txn *txn, uint64_t source, struct chassis_arena *arena,
                         struct drs_description *ret_description, struct chassis_error *err)
{
    struct replica_key key;
    struct drs_stored_bytes stored;
    struct chassis_view at = drs_key_pair(&key, source, 0);
    struct replica_scan s = replica_scan_begin(txn, &drs_table_rows, at);
    int rc = 0;
    *ret_description = (struct drs_description){0};
    if (drs_scan_within(&s, at)) {
        rc = replica_store_decode(s.table, s.key, s.value, arena, &stored, err);
        if (rc == 0) {
            rc = record_decode(&drs_description_layout, stored.bytes, arena, ret_description, err);
        }
    }
    return replica_scan_end(&s, rc, err);
}

int drs_do_describe(struct drs_machine *m, const struct drs_describe *command)
{
    struct drs_resource source;
    struct replica_key key;
    int r = drs_require_resource(m, DRS_KIND_SOURCE, command->source, command->number, &source);
    if (r == 0 && command->generation == source.generation) {
        struct drs_description description = command->description;
        if (drs_keeps_times(m)) {
            description = drs_columns_date(m, source.number, description);
        }
        chassis_buf_clear(&m->scratch);
        record_encode(&drs_description_layout, m->change->version, &description, &m->scratch);
        replica_change_put(m->change, &drs_table_rows, drs_key_pair(&key, source.number, 0),
                           &(struct drs_stored_bytes){chassis_buf_view(&m->scratch)});
    }
    return r;
}

void drs_forget_description(struct drs_machine *m, uint64_t source)
{
    struct replica_key key;
    replica_change_del(m->change, &drs_table_rows, drs_key_pair(&key, source, 0));
}

void drs_outdate_description(struct drs_machine *m, uint64_t source)
{
    if (!drs_columns_read(m, source).is_partial) {
        drs_forget_description(m, source);
    }
}

void drs_note_failure(struct drs_machine *m, const struct drs_part *build,
                      const struct drs_expr *failed)
{
    struct drs_resource query;
    if (build->stored.engine < DRS_ENGINE_EXACT ||
        !drs_stored_resource(m, DRS_KIND_QUERY, build->stored.name, &query) ||
        (failed == NULL) == (query.failed_len == 0)) {
        return;
    }
    struct chassis_view text = build->plan->query->text,
                        part = failed != NULL ? drs_expr_text(failed) : chassis_view(text.data, 0);
    query.failed_at = (uint32_t)(part.data - text.data);
    query.failed_len = (uint32_t)part.len;
    drs_store_resource(m, &query);
}
