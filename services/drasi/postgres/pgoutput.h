/* The messages of logical replication with pgoutput, protocol version 1.
 *
 * Invariants: any input is safe, and memory is linear in its length. Threads: any.
 * Ownership: a message borrows from the input and from the arena, which has no limit.
 */
#ifndef DRS_POSTGRES_PGOUTPUT_H
#define DRS_POSTGRES_PGOUTPUT_H

#include "drasi/connectors/postgres_text.h"

enum pg_message_kind {
    PG_IGNORED, /* a type, an origin, or a message of an application */
    PG_KEEPALIVE = 'k',
    PG_BEGIN = 'B',
    PG_COMMIT = 'C',
    PG_RELATION = 'R',
    PG_INSERT = 'I',
    PG_UPDATE = 'U',
    PG_DELETE = 'D',
    PG_TRUNCATE = 'T',
};

struct pg_attribute {
    struct chassis_view name;
    uint32_t type;
    int32_t modifier;
    bool identity; /* old rows have it */
};

struct pg_message {
    enum pg_message_kind kind;
    /* Begin: where the commit record starts. Commit: where it ends. Keepalive: sent up to here. */
    uint64_t lsn;
    int64_t time_ns; /* begin: of the commit, since 1970 */
    uint32_t xid;    /* begin */
    bool reply;      /* keepalive: the server wants a status now */
    uint32_t table;
    struct pg_row before, after;     /* without fields if absent */
    struct pg_attribute *attributes; /* relation */
    uint32_t *tables;                /* truncate */
    size_t n;                        /* of either */
};

/* The payload of one CopyData. CHASSIS_MALFORMED. */
int pg_message_parse(struct chassis_view bytes, struct chassis_arena *arena,
                     struct pg_message *ret_message, struct chassis_error *err);

enum { PG_STATUS_BYTES = 34 };
/* A standby status update: the WAL before `lsn` is not needed any more. */
void pg_status_write(uint64_t lsn, int64_t now_ns, bool want_reply, uint8_t out[PG_STATUS_BYTES]);

#endif
