#include "drasi/indexes/versions.h"

/* The newest stands first. */
static struct chassis_view add_time(struct replica_key *key, int64_t time_ms)
{
    uint8_t bytes[8];
    chassis_put_be64(bytes, (uint64_t)INT64_MAX - (uint64_t)time_ms);
    return drs_key_rest(key, chassis_view(bytes, sizeof bytes));
}

void drs_versions_add(struct replica_change *change, uint64_t query,
                      const struct drs_element *element, struct chassis_buf *scratch)
{
    struct replica_key key;
    chassis_buf_clear(scratch);
    drs_element_encode(element, scratch);
    drs_key_pair(&key, query, element->number);
    replica_change_put(change, &drs_table_versions, add_time(&key, element->time_ms),
                       &(struct drs_stored_element){.body = chassis_buf_view(scratch)});
}

void drs_versions_remove(struct replica_change *change, uint64_t query, uint64_t element)
{
    struct replica_key start, key;
    while (drs_first_key(change, &drs_table_versions, drs_key_pair(&start, query, element), &key)) {
        replica_change_del(change, &drs_table_versions, replica_key_view(&key));
    }
}

static const struct drs_element *find(const struct drs_archive *archive, struct drs_eval *eval,
                                      uint64_t number, int64_t time_ms)
{
    struct replica_key key;
    struct chassis_view prefix = drs_key_pair(&key, archive->owner, number);
    struct drs_range range =
        drs_range(archive->data, &drs_table_versions, prefix, add_time(&key, time_ms));
    struct drs_stored_element stored;
    struct drs_element *version = NULL;
    if (drs_range_next(&range, &stored)) {
        struct chassis_reader in = chassis_reader(chassis_arena_copy(eval->arena, stored.body));
        version = DRS_NEW(eval->arena, struct drs_element, 1);
        *version = drs_element_decode(&in, eval->arena);
        version->is_older = true;
        if (in.bad) {
            replica_change_damaged("a version of element %llu cannot be decoded",
                                   (unsigned long long)number);
        }
        drs_eval_spend(eval, 0, (uint64_t)4 * DRS_VALUE_BYTES + stored.body.len);
        drs_eval_charge(eval, drs_map_value(version->properties));
    }
    drs_range_end(&range);
    return version;
}

struct drs_archive drs_versions_of(struct replica_change *change, uint64_t query)
{
    return (struct drs_archive){find, change, query};
}
