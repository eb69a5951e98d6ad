/* Values, rows and events as clients see them: JSON and protobuf.
 *
 * Invariants: a Struct holds doubles only, so an integer beyond 2^53 becomes text there.
 * Threads: any. Ownership: messages lie in the arena, which must have no limit.
 */
#ifndef DRASI_FORMATS_FORMATS_H
#define DRASI_FORMATS_FORMATS_H

#include "draft/queries/v1/queries.chassis.h"
#include "drasi/language/value.h"
#include "drasi/machine/read.h"
#include "proto/new.h"

#define DQ(name)      Draft__Queries__V1__##name
#define DQ_INIT(name) DRAFT__QUERIES__V1__##name##__INIT

/* An empty message of that type. */
#define DQ_NEW(arena, name) chassis_message_new(arena, &draft__queries__v1__##name##__descriptor)

Google__Protobuf__Struct *drs_map_message(struct drs_map map, struct chassis_arena *arena);
/* The map borrows its texts from the message. NULL is the empty map. */
struct drs_map drs_map_of_message(const Google__Protobuf__Struct *message,
                                  struct chassis_arena *arena);

/* A row is an object with its columns in the order of RETURN. */
void drs_row_print(const struct drs_header *header, const struct drs_value *row,
                   struct chassis_buf *out);
Google__Protobuf__Struct *drs_row_message(const struct drs_header *header,
                                          const struct drs_value *row, struct chassis_arena *arena);
/* The names of the columns, for a message. */
char **drs_header_names(const struct drs_header *header, struct chassis_arena *arena);

/* One line of JSON, without its end. A control event needs no header. */
void drs_event_print(const char *query, const struct drs_header *header,
                     const struct drs_event *event, struct chassis_buf *out);
DQ(Event) * drs_event_message(const char *query, const struct drs_header *header,
                              const struct drs_event *event, struct chassis_arena *arena);

#endif
