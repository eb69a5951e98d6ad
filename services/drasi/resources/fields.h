/* The fields that a specification may have.
 *
 * Threads: any. Ownership: results borrow from the input and the arena.
 */
#ifndef DRASI_RESOURCES_FIELDS_H
#define DRASI_RESOURCES_FIELDS_H

#include "drasi/resources/resources.h"

/* Replaces `*value` by a map that has every field of its kind and no other. Defaults are filled in. */
int drs_fields_of_spec(enum drs_kind kind, struct drs_value *value, struct chassis_arena *arena,
                       struct drs_warnings *warnings, struct chassis_error *err);
/* The same for a document of a file. */
int drs_fields_of_document(struct drs_value *value, struct chassis_arena *arena,
                           struct drs_warnings *warnings, struct chassis_error *err);
/* A copy of `map` with this entry. */
struct drs_value drs_fields_with(struct drs_value map, const char *key, struct drs_value value,
                                 struct chassis_arena *arena);

#endif
