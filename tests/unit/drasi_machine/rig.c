#include "rig.h"

#include "base/assert.h"
#include "store/checked.h"

static void diverged(void *data, uint64_t events)
{
    ((struct rig *)data)->diverged++;
}

void rig_restart(struct rig *rig)
{
    drs_machine_free(rig->machine);
    rig->machine = drs_machine_new(
        &(struct drs_machine_hooks){.diverged = diverged, .data = rig, .injected = rig->injected});
}

void rig_init(struct rig *rig, const char *directory)
{
    *rig = (struct rig){.now_ms = 1767225600000, .version = 1};
    chassis_arena_init(&rig->arena, NULL, 0, 0);
    rig_restart(rig);
    struct chassis_repository_options options = {
        directory, 1 << 30, false, rig->tables,
        replica_schema_names(drs_machine_schema(rig->machine), rig->tables)};
    if (directory == NULL) {
        CHASSIS_ASSERT(chassis_repository_memory.open(&options, &rig->store, NULL) == 0);
        return;
    }
    /* As consensus opens it, so that the benchmark includes the checks. */
    struct chassis_checked_options checks = {.n_sealed = options.n_tables};
    rig->tables[options.n_tables++] = "chassis";
    CHASSIS_ASSERT(chassis_repository_lmdb.open(&options, &rig->store, NULL) == 0);
    CHASSIS_ASSERT(chassis_checked_open(rig->store, &checks, &rig->store, NULL) == 0);
}

static void end_reading(struct rig *rig)
{
    if (rig->txn != NULL) {
        chassis_txn_abort(rig->txn);
        rig->txn = NULL;
    }
    chassis_arena_fini(&rig->arena);
    chassis_arena_init(&rig->arena, NULL, 0, 0);
}

void rig_fini(struct rig *rig)
{
    end_reading(rig);
    chassis_store_close(rig->store);
    drs_machine_free(rig->machine);
    chassis_buf_fini(&rig->refusal);
}

int rig_command(struct rig *rig, const struct record_layout *layout, const void *command)
{
    struct chassis_buf encoded = {0};
    struct chassis_txn *txn;
    CHASSIS_ASSERT(record_encode(layout, rig->version, command, &encoded) == NULL);
    end_reading(rig);
    struct chassis_entry entry = {.time_ns = rig->now_ms * 1000000,
                                  .command = chassis_buf_view(&encoded),
                                  .version = rig->version,
                                  .level = rig->level,
                                  .time_in_doubt = rig->in_doubt};
    chassis_buf_clear(&rig->refusal);
    CHASSIS_ASSERT(chassis_store_begin(rig->store, true, &txn, NULL) == 0);
    int r = replica_apply(drs_machine_schema(rig->machine), txn, &entry, &rig->refusal);
    CHASSIS_ASSERT(r != CHASSIS_INTERNAL && chassis_txn_commit(txn, NULL) == 0);
    chassis_buf_fini(&encoded);
    return r;
}

struct chassis_txn *rig_txn(struct rig *rig)
{
    CHASSIS_ASSERT(rig->txn != NULL ||
                   chassis_store_begin(rig->store, false, &rig->txn, NULL) == 0);
    return rig->txn;
}

int rig_apply(struct rig *rig, const struct drs_spec *spec, bool upgrade)
{
    return rig_command(rig, &drs_apply_layout, &(struct drs_apply){{spec, 1}, upgrade, rig->zones});
}

int rig_delete(struct rig *rig, enum drs_kind kind, const char *name, bool force)
{
    return rig_command(rig, &drs_delete_layout,
                       &(struct drs_delete){kind, chassis_view_str(name), 0, force});
}

void rig_source(struct rig *rig, const char *name)
{
    struct drs_spec spec = {DRS_KIND_SOURCE, chassis_view_str(name), .pushed = true};
    CHASSIS_ASSERT(rig_apply(rig, &spec, false) == 0);
}

int rig_query(struct rig *rig, const char *name, const char *text, const struct drs_join *joins,
              size_t n_joins)
{
    struct drs_resource *sources;
    size_t n;
    CHASSIS_ASSERT(
        drs_read_resources(rig_txn(rig), DRS_KIND_SOURCE, &rig->arena, &sources, &n, NULL) == 0);
    struct drs_subscription *subscriptions = DRS_NEW(&rig->arena, struct drs_subscription, n);
    for (size_t i = 0; i < n; i++) {
        subscriptions[i] = (struct drs_subscription){sources[i].spec.name,
                                                     .pipeline = chassis_view_str(rig->pipeline)};
    }
    struct drs_join_spec *specs = DRS_NEW(&rig->arena, struct drs_join_spec, n_joins);
    for (size_t i = 0; i < n_joins; i++) {
        const struct drs_join *j = &joins[i];
        specs[i] = (struct drs_join_spec){j->id, j->keys[0].label, j->keys[0].property,
                                          j->keys[1].label, j->keys[1].property};
    }
    struct drs_spec spec = {DRS_KIND_QUERY, chassis_view_str(name), .text = chassis_view_str(text),
                            .subscriptions = {subscriptions, n}, .joins = {specs, n_joins}};
    return rig_apply(rig, &spec, true);
}

struct drs_write rig_write(const struct drs_change *change, struct chassis_arena *arena)
{
    struct chassis_buf bytes = {0};
    drs_change_encode(change, &bytes);
    struct drs_write write = {chassis_arena_copy(arena, chassis_buf_view(&bytes)), .joined = true};
    chassis_buf_fini(&bytes);
    return write;
}

static int send_set(struct rig *rig, const char *source, const struct drs_change *changes, size_t n,
                    bool snapshot)
{
    struct drs_write *writes = DRS_NEW(&rig->arena, struct drs_write, n);
    for (size_t i = 0; i < n; i++) {
        writes[i] = rig_write(&changes[i], &rig->arena);
    }
    return rig_command(
        rig, &drs_changes_layout,
        &(struct drs_changes){chassis_view_str(source), 0, {writes, n}, .snapshot = snapshot});
}

int rig_changes(struct rig *rig, const char *source, const struct drs_change *changes, size_t n)
{
    return send_set(rig, source, changes, n, false);
}

void rig_part(struct rig *rig, const char *source, const struct drs_change *change, bool more)
{
    struct drs_write write = rig_write(change, &rig->arena);
    struct drs_changes part = {chassis_view_str(source), 0, {&write, 1}, .more = more};
    CHASSIS_ASSERT(rig_command(rig, &drs_changes_layout, &part) == 0);
}

void rig_load(struct rig *rig, const char *source, const struct drs_change *rows, size_t n)
{
    struct drs_source_progress progress;
    uint64_t number = rig_resource(rig, DRS_KIND_SOURCE, source).number;
    CHASSIS_ASSERT(drs_read_source(rig_txn(rig), number, &rig->arena, &progress, NULL) == 0);
    struct drs_load load = {chassis_view_str(source), number, DRS_LOAD_BEGIN,
                            .position = {.load = progress.position.load + 1}};
    CHASSIS_ASSERT(rig_command(rig, &drs_load_layout, &load) == 0);
    CHASSIS_ASSERT(send_set(rig, source, rows, n, true) == 0);
    load.phase = DRS_LOAD_END;
    CHASSIS_ASSERT(rig_command(rig, &drs_load_layout, &load) == 0);
}

struct drs_agenda rig_agenda(struct rig *rig)
{
    struct drs_agenda agenda;
    CHASSIS_ASSERT(drs_read_agenda(rig_txn(rig), &agenda, NULL) == 0);
    return agenda;
}

bool rig_walk(struct rig *rig, uint32_t limit)
{
    struct drs_agenda agenda = rig_agenda(rig);
    agenda.walk.limit = limit;
    CHASSIS_ASSERT(!agenda.walks || rig_command(rig, &drs_walk_layout, &agenda.walk) == 0);
    return agenda.walks;
}

void rig_settle(struct rig *rig)
{
    for (;;) {
        struct drs_agenda agenda = rig_agenda(rig);
        if (agenda.tick_ms <= rig->now_ms) {
            CHASSIS_ASSERT(rig_command(rig, &drs_tick_layout, &agenda.tick) == 0);
        } else if (!rig_walk(rig, 0)) {
            return;
        }
    }
}

struct drs_resource rig_resource(struct rig *rig, enum drs_kind kind, const char *name)
{
    struct drs_resource resource;
    CHASSIS_ASSERT(drs_read_resource(rig_txn(rig), kind, chassis_view_str(name), &rig->arena,
                                     &resource, NULL) == 0);
    return resource;
}

struct drs_page rig_rows(struct rig *rig, const char *query)
{
    uint64_t number = rig_resource(rig, DRS_KIND_QUERY, query).number;
    struct drs_page page = {0};
    struct drs_diff *all = NULL;
    size_t n = 0;
    do {
        CHASSIS_ASSERT(
            drs_read_rows(rig_txn(rig), number, page.next, 100, &rig->arena, &page, NULL) == 0);
        for (size_t i = 0; i < page.n; i++) {
            all = drs_grow(&rig->arena, all, n, sizeof *all);
            all[n++] = page.rows[i];
        }
    } while (page.next.len != 0);
    page.rows = all;
    page.n = n;
    return page;
}

struct drs_events rig_events(struct rig *rig, const char *query, uint64_t after)
{
    uint64_t number = rig_resource(rig, DRS_KIND_QUERY, query).number;
    struct drs_events events;
    struct drs_event *all = NULL;
    size_t n = 0;
    do {
        CHASSIS_ASSERT(
            drs_read_events(rig_txn(rig), number, after + n, 100, &rig->arena, &events, NULL) == 0);
        for (size_t i = 0; i < events.n; i++) {
            all = drs_grow(&rig->arena, all, n, sizeof *all);
            all[n++] = events.items[i];
        }
    } while (after + n < events.sequence);
    events.items = all;
    events.n = n;
    return events;
}
