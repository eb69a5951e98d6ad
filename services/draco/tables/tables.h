/* Draco's tables. Their numbers are stored.
 *
 * So is the identifier of each record. It is never reused. Executions and agents have 20 to 39 for
 * commands, 110 to 127 for results and questions, and 150 to 169 for rows.
 * 63, 128 and 129 are the kit's. The others are for the catalog and for identity.
 *
 * KEY stands for the 16 bytes of an execution's UUID. Numbers in keys are big-endian.
 */
#ifndef DRACO_TABLES_TABLES_H
#define DRACO_TABLES_TABLES_H

enum draco_table {
    DRACO_TABLE_META,        /* counters by name; '#' → totals */
    DRACO_TABLE_EXTENSIONS,  /* id → extension */
    DRACO_TABLE_VERSIONS,    /* extension, id → version */
    DRACO_TABLE_NAMES,       /* name, NUL, extension → see catalog/model.h */
    DRACO_TABLE_TOKENS,      /* id → agent token */
    DRACO_TABLE_SIGNERS,     /* member → the signing keys that it has */
    DRACO_TABLE_EXECUTIONS,  /* KEY → what changes */
    DRACO_TABLE_REQUESTS,    /* KEY → what the client sent */
    DRACO_TABLE_DEFINITIONS, /* version, hash → what executions were created with */
    DRACO_TABLE_QUEUE,       /* see executions/queue.h */
    DRACO_TABLE_TIMERS,      /* time, KEY */
    DRACO_TABLE_LEASES,      /* KEY → lease; see also executions/stopping.h */
    DRACO_TABLE_HOOKS,       /* time, KEY, attempt → hook that is owed */
    DRACO_TABLE_IDEMPOTENCY, /* tenant, NUL, idempotency key → KEY and hash */
    DRACO_TABLE_TENANTS,     /* tenant, NUL, KEY */
    DRACO_TABLE_DEAD,        /* KEY of each dead letter */
    DRACO_TABLE_COUNTS,      /* 't' tenant → queued; profile → running */
    DRACO_TABLE_LOG,         /* position → event */
    DRACO_TABLE_INSTANCES,   /* name → HTTP address */
    DRACO_TABLE_OBJECTS,     /* KEY, 'i' or 'o', attempt, name → number of its file */
    DRACO_TABLE_FILES,       /* number → file; see executions/files.h */
    DRACO_TABLE_REMOVALS,    /* store, NUL, time, KEY → see executions/stores.h */
    DRACO_TABLE_ATTEMPTS,    /* KEY, attempt → an attempt that has ended */
    DRACO_TABLE_LOG_PAGES,   /* KEY, attempt, number → a page of its log */
    DRACO_TABLE_LIMITS,      /* scope → limits; see executions/limits.h */
    DRACO_TABLE_USAGE,       /* scope → usage */
    DRACO_TABLE_SCHEDULES,   /* tenant, NUL, name → schedule */
    DRACO_TABLE_TIMES,       /* indexes by time; see executions/tables.h */
    DRACO_TABLE_CONTENTS,    /* KEY, attempt, name → see executions/inline.h */
};

/* From this cluster version on, the cause of a failed attempt decides whether it counts, and a name
 * stays with the tenant that had it first. */
enum { DRACO_VERSION_2 = 2 };
/* From this one on, every member keeps the files of file/v1: docs/adr/105. */
enum { DRACO_VERSION_3 = 3 };
/* From this one on, an execution has a store, and retention deletes there.
 * There are attempts, limits, schedules and adapters, too. */
enum { DRACO_VERSION_4 = 4 };
/* From this one on, a rate is a sliding window, and schedules have time zones. */
enum { DRACO_VERSION_5 = 5 };
/* From this one on, attempts count while they are being stopped, a schedule knows all its active
 * executions, and its skips are no misses. Small outputs may be inline. */
enum { DRACO_VERSION_6 = 6 };
/* From this one on, deadlines allow for an outage and for a profile's limit. The data of a repeated
 * request are compared by value. */
enum { DRACO_VERSION_7 = 7 };

#endif
