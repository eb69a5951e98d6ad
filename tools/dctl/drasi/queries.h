/* What the commands about Drasi share.
 *
 * Threads: one at a time. Ownership: results live in the arena that is given.
 */
#ifndef DCTL_QUERIES_H
#define DCTL_QUERIES_H

#include "cli/connect.h"
#include "draft/queries/v1/queries.chassis.h"
#include "cli/value.h"

#define DQ(name)      Draft__Queries__V1__##name
#define DQ_INIT(name) DRAFT__QUERIES__V1__##name##__INIT

/* A message in the form of protobuf's JSON. */
struct dctl_node *dctl_queries_node(struct chassis_arena *arena, const void *message);
/* To standard error. `subject` may be NULL. */
void dctl_queries_warn(struct dctl *d, const char *subject, char *const *warnings, size_t n);
/* Reads --file. */
int dctl_queries_file(struct dctl *d, DQ(File) * file, struct chassis_error *err);

struct dctl_changes {
    DQ(Change) * *items;
    size_t n;
    const char *input;
    struct chassis_view text;
};
/* One change after the other as JSON; at least one. `input` is as for dctl_read_text. */
int dctl_queries_changes(struct dctl *d, const char *input, struct dctl_changes *ret_changes,
                         struct chassis_error *err);
/* If Drasi's error names a change, this names its line instead. Drasi counts behind `applied`. */
void dctl_queries_locate(const struct dctl_changes *changes, uint64_t applied,
                         struct chassis_error *err);

#endif
