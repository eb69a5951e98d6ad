/* What queries are warned by: the tables of a source, and the first failure of an expression. */
#include "drasi/machine/state.h"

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
