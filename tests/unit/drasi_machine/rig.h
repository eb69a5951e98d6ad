/* Drasi's machine on a store of its own, in virtual time. Link `drasi_rig`.
 *
 * Nothing happens by itself: the test is the leader. Whatever must not fail is asserted.
 * What is read lies in `arena` and is valid until the next command.
 */
#ifndef DRASI_TEST_RIG_H
#define DRASI_TEST_RIG_H

#include "drasi/machine/machine.h"
#include "drasi/machine/read.h"

struct rig {
    struct chassis_store *store;
    struct drs_machine *machine;
    int64_t now_ms;   /* the time of the next command; set it freely */
    uint32_t version; /* of the cluster */
    uint32_t level;
    bool in_doubt;
    const char *pipeline;       /* optional: JSON for the subscriptions of rig_query */
    struct chassis_view zones;  /* optional: a table of zones/zone.h for rig_apply */
    enum drs_injected injected; /* takes effect at rig_restart */
    struct chassis_buf refusal; /* of the last command */
    unsigned diverged;          /* times that the machine said so */
    struct chassis_arena arena;
    struct chassis_txn *txn; /* see rig_txn */
    const char *tables[REPLICA_TABLES_MAX];
};

/* LMDB in `directory`, or a store in memory for NULL. */
void rig_init(struct rig *rig, const char *directory);
void rig_fini(struct rig *rig);
/* The machine loses its memory, as after a kill. */
void rig_restart(struct rig *rig);
/* Applies and commits any command of commands.h. Returns its status. */
int rig_command(struct rig *rig, const struct record_layout *layout, const void *command);
/* A read transaction for the functions of read.h. The next command ends it. */
struct chassis_txn *rig_txn(struct rig *rig);

int rig_apply(struct rig *rig, const struct drs_spec *spec, bool upgrade);
int rig_delete(struct rig *rig, enum drs_kind kind, const char *name, bool force);
/* A source that takes pushes, and loads too. */
void rig_source(struct rig *rig, const char *name);
/* Applies a query that subscribes to all sources. If it exists, it is upgraded. No walk is made. */
int rig_query(struct rig *rig, const char *name, const char *text, const struct drs_join *joins,
              size_t n_joins);
/* It is joined with the write before it. */
struct drs_write rig_write(const struct drs_change *change, struct chassis_arena *arena);
/* One change set. */
int rig_changes(struct rig *rig, const char *source, const struct drs_change *changes, size_t n);
/* One change as a part of a change set, which ends unless there is `more`. */
void rig_part(struct rig *rig, const char *source, const struct drs_change *change, bool more);
/* A whole load: the rows are one change set. Walks remove what it did not bring. */
void rig_load(struct rig *rig, const char *source, const struct drs_change *rows, size_t n);
/* One walk over at most `limit` elements (0: the most). False if there was nothing to do. */
bool rig_walk(struct rig *rig, uint32_t limit);
/* Walks and ticks until nothing is left to do at `now_ms`. */
void rig_settle(struct rig *rig);

struct drs_agenda rig_agenda(struct rig *rig);
struct drs_resource rig_resource(struct rig *rig, enum drs_kind kind, const char *name);
/* All rows, and all events behind `after`. */
struct drs_page rig_rows(struct rig *rig, const char *query);
struct drs_events rig_events(struct rig *rig, const char *query, uint64_t after);

#endif
