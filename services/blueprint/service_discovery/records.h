/* The messages of service_discovery: commands, results, records and the questions to the leader.
 *
 * Threads: any. Ownership: as in record/record.h.
 */
#ifndef BP_SERVICE_DISCOVERY_RECORDS_H
#define BP_SERVICE_DISCOVERY_RECORDS_H

#include "../key_value/rules.h"

enum {
    BP_SD_PID_MAX = 64,
    BP_SD_NAME_MAX = 255,
    BP_SD_NONCE_MIN = 16,
    BP_SD_NONCE_MAX = 128,
    BP_SD_METADATA_MAX = 64,
    BP_SD_METADATA_KEY_MAX = 128,
    BP_SD_METADATA_VALUE_MAX = 1024,
    BP_SD_SERVICES_MAX = 64,
    BP_SD_ADDRESS_MAX = 255,
    BP_SD_REASON_MAX = 255,
    BP_SD_ACTOR_MAX = 255,
    BP_SD_KEY_ID_MAX = 64,
    BP_SD_KEYS_SENT = 64, /* node keys in one answer */
    BP_SD_PUBLIC_KEY_LEN = 32,
    BP_SD_HEARTBEATS_MAX = 65536,  /* pids in one query */
    BP_SD_PROCESSES_MAX = 100000,  /* registered at one time */
    BP_SD_NONCES_MAX = 65536,      /* remembered, the oldest go first */
    BP_SD_TRANSITIONS_MAX = 10000, /* remembered, the oldest go first */
};
/* How long a (name, nonce) may be repeated, and how long it is remembered after that. */
#define BP_SD_NONCE_REPEAT_NS (120 * INT64_C(1000000000))
#define BP_SD_NONCE_KEEP_NS   (24 * 3600 * INT64_C(1000000000))

/* The values used on the wire (contract §2). */
enum bp_sd_running {
    BP_SD_STARTING = 1,
    BP_SD_TESTING = 2,
    BP_SD_RUNNING = 3,
    BP_SD_DISCONNECTED = 4,
};
enum bp_sd_health { BP_SD_HEALTHY = 1, BP_SD_UNHEALTHY = 2 };
enum bp_sd_kind { BP_SD_SERVER = 1, BP_SD_JOB = 2 };

/* From this cluster version on, a process has findings beside what it reports. */
enum { BP_SD_VERSION_FINDINGS = 2 };
enum bp_sd_probed {
    BP_SD_PASSING,
    BP_SD_FAILING,   /* until the probes find something else */
    BP_SD_HOST_LOST, /* its machine does not answer; also until its next report */
};

enum bp_sd_removal {
    BP_SD_FINALIZED = 1, /* it left: gone at once */
    BP_SD_EXPIRED = 2,   /* silent: DICONNECTED, its leased records gone */
    BP_SD_FORGOTTEN = 3, /* disconnected for long, or never reported: gone */
};
/* The types of ProcessEvent. */
enum bp_sd_event_type {
    BP_SD_EVENT_JOINED = 1,
    BP_SD_EVENT_CHANGED = 2,
    BP_SD_EVENT_LEFT = 3,
    BP_SD_EVENT_EXPIRED = 4,
    BP_SD_EVENT_SYNCED = 5,
    BP_SD_EVENT_RESYNC = 6,
};

#define BP_SD_METADATA_FIELDS(FIELD, RECORD, LIST, LOCAL)                                          \
    FIELD(key, TEXT, 1, BP_SD_METADATA_KEY_MAX)                                                    \
    FIELD(value, TEXT, 1, BP_SD_METADATA_VALUE_MAX)
RECORD_DEFINE(bp_sd_metadata, 0, "metadata", BP_SD_METADATA_FIELDS);

#define BP_SD_TEXT_FIELDS(FIELD, RECORD, LIST, LOCAL) FIELD(text, TEXT, 1, BP_SD_METADATA_VALUE_MAX)
RECORD_DEFINE(bp_sd_text, 0, "text", BP_SD_TEXT_FIELDS);

#define BP_SD_ANY_NODE UINT64_MAX

/* What a process says about itself, and what the node that got the report has made of it. */
#define BP_SD_DETAILS_FIELDS(FIELD, RECORD, LIST, LOCAL)                                           \
    FIELD(running, U32, 1, BP_SD_DISCONNECTED)                                                     \
    FIELD(health, U32, 1, BP_SD_UNHEALTHY)                                                         \
    FIELD(kind, U32, 1, 2)                                                                         \
    FIELD(lat, FLOAT, 1, 0)                                                                        \
    FIELD(lng, FLOAT, 1, 0)                                                                        \
    FIELD(group, TEXT, 1, BP_SD_METADATA_VALUE_MAX)                                                \
    FIELD(address, TEXT, 1, BP_SD_ADDRESS_MAX)                                                     \
    FIELD(http_address, TEXT, 1, BP_SD_METADATA_VALUE_MAX)                                         \
    LIST(metadata, bp_sd_metadata, 1, BP_SD_METADATA_MAX)                                          \
    LIST(services, bp_sd_text, 1, BP_SD_SERVICES_MAX) /* full RPC service names */                 \
    FIELD(probed_by, U64, 2, 0)  /* 0 = nobody, the id of a node, or BP_SD_ANY_NODE */             \
    FIELD(permanent, BOOL, 2, 0) /* it does not expire */
RECORD_DEFINE(bp_sd_details, 0, "details", BP_SD_DETAILS_FIELDS);

/* What others have found out about a process. Zeros: nothing bad. */
#define BP_SD_FINDINGS_FIELDS(FIELD, RECORD, LIST, LOCAL)                                          \
    FIELD(probed, U32, 2, BP_SD_HOST_LOST)                                                         \
    FIELD(probed_reason, TEXT, 2, BP_SD_REASON_MAX)                                                \
    FIELD(decided, BOOL, 2, 0) /* an operator has taken it out of service */                       \
    FIELD(decided_reason, TEXT, 2, BP_SD_REASON_MAX)
RECORD_DEFINE(bp_sd_findings, 0, "findings", BP_SD_FINDINGS_FIELDS);

/* Commands. */
#define BP_SD_REGISTER_FIELDS(FIELD, RECORD, LIST, LOCAL)                                          \
    FIELD(actor, TEXT, 1, BP_SD_ACTOR_MAX)                                                         \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(name, TEXT, 1, BP_SD_NAME_MAX)                                                           \
    FIELD(nonce, TEXT, 1, BP_SD_NONCE_MAX)                                                         \
    FIELD(any_nonce, BOOL, 1, 0) /* the legacy constant, which identifies nothing */
RECORD_DEFINE(bp_sd_register, 16, "register command", BP_SD_REGISTER_FIELDS);

#define BP_SD_CHECKED_REGISTER_FIELDS(FIELD, RECORD, LIST, LOCAL)                                  \
    RECORD(caller, bp_caller, 2)                                                                   \
    RECORD(registration, bp_sd_register, 2)
RECORD_DEFINE(bp_sd_checked_register, 23, "checked register command",
              BP_SD_CHECKED_REGISTER_FIELDS);

#define BP_SD_REPORT_FIELDS(FIELD, RECORD, LIST, LOCAL)                                            \
    FIELD(actor, TEXT, 1, BP_SD_ACTOR_MAX)                                                         \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(reason, TEXT, 1, BP_SD_REASON_MAX)                                                       \
    FIELD(incarnation, U64, 1, 0) /* 0 = any */                                                    \
    RECORD(details, bp_sd_details, 1)
RECORD_DEFINE(bp_sd_report, 17, "report command", BP_SD_REPORT_FIELDS);

#define BP_SD_REMOVE_FIELDS(FIELD, RECORD, LIST, LOCAL)                                            \
    FIELD(actor, TEXT, 1, BP_SD_ACTOR_MAX)                                                         \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(reason, TEXT, 1, BP_SD_REASON_MAX)                                                       \
    FIELD(incarnation, U64, 1, 0) /* 0 = any */                                                    \
    FIELD(removal, U32, 1, BP_SD_FORGOTTEN)
RECORD_DEFINE(bp_sd_remove, 18, "remove command", BP_SD_REMOVE_FIELDS);

#define BP_SD_NODE_KEY_FIELDS(FIELD, RECORD, LIST, LOCAL)                                          \
    FIELD(actor, TEXT, 1, BP_SD_ACTOR_MAX)                                                         \
    FIELD(key_id, TEXT, 1, BP_SD_KEY_ID_MAX)                                                       \
    FIELD(public_key, BYTES, 1, BP_SD_PUBLIC_KEY_LEN)
RECORD_DEFINE(bp_sd_node_key, 19, "node key command", BP_SD_NODE_KEY_FIELDS);

#define BP_SD_SET_HEALTH_FIELDS(FIELD, RECORD, LIST, LOCAL)                                        \
    FIELD(actor, TEXT, 1, BP_SD_ACTOR_MAX)                                                         \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(reason, TEXT, 1, BP_SD_REASON_MAX)                                                       \
    FIELD(incarnation, U64, 1, 0) /* 0 = any */                                                    \
    FIELD(health, U32, 1, BP_SD_UNHEALTHY)
RECORD_DEFINE(bp_sd_set_health, 20, "health command", BP_SD_SET_HEALTH_FIELDS);

#define BP_SD_SET_PROBED_FIELDS(FIELD, RECORD, LIST, LOCAL)                                        \
    FIELD(actor, TEXT, 2, BP_SD_ACTOR_MAX)                                                         \
    FIELD(pid, TEXT, 2, BP_SD_PID_MAX)                                                             \
    FIELD(reason, TEXT, 2, BP_SD_REASON_MAX)                                                       \
    FIELD(incarnation, U64, 2, 0) /* 0 = any */                                                    \
    FIELD(probed, U32, 2, BP_SD_FAILING)
RECORD_DEFINE(bp_sd_set_probed, 21, "probe command", BP_SD_SET_PROBED_FIELDS);

#define BP_SD_LOSE_HOST_FIELDS(FIELD, RECORD, LIST, LOCAL)                                         \
    FIELD(actor, TEXT, 2, BP_SD_ACTOR_MAX)                                                         \
    FIELD(host, TEXT, 2, BP_SD_ADDRESS_MAX) /* without brackets */                                 \
    FIELD(reason, TEXT, 2, BP_SD_REASON_MAX)
RECORD_DEFINE(bp_sd_lose_host, 22, "lost host command", BP_SD_LOSE_HOST_FIELDS);

/* Results. */
#define BP_SD_REGISTER_RESULT_FIELDS(FIELD, RECORD, LIST, LOCAL)                                   \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(incarnation, U64, 1, 0)
RECORD_DEFINE(bp_sd_register_result, 66, "register result", BP_SD_REGISTER_RESULT_FIELDS);

#define BP_SD_CHANGE_RESULT_FIELDS(FIELD, RECORD, LIST, LOCAL)                                     \
    FIELD(changed, BOOL, 1, 0)                                                                     \
    FIELD(revision, U64, 1, 0)                                                                     \
    FIELD(incarnation, U64, 1, 0)
RECORD_DEFINE(bp_sd_change_result, 67, "change result", BP_SD_CHANGE_RESULT_FIELDS);

/* Records. */
#define BP_SD_PROCESS_FIELDS(FIELD, RECORD, LIST, LOCAL)                                           \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(name, TEXT, 1, BP_SD_NAME_MAX)                                                           \
    FIELD(incarnation, U64, 1, 0) /* revision of its registration */                               \
    RECORD(details, bp_sd_details, 1)                                                              \
    FIELD(joined_ns, I64, 1, 0)                                                                    \
    FIELD(changed_ns, I64, 1, 0)                                                                   \
    FIELD(left_ns, I64, 1, 0)                /* 0 = connected */                                   \
    FIELD(reported, BOOL, 1, 0)              /* at least once */                                   \
    FIELD(reason, TEXT, 1, BP_SD_REASON_MAX) /* of the last transition */                          \
    FIELD(actor, TEXT, 1, BP_SD_ACTOR_MAX)                                                         \
    RECORD(findings, bp_sd_findings, 2)
RECORD_DEFINE(bp_sd_process, 132, "process record", BP_SD_PROCESS_FIELDS);

#define BP_SD_TRANSITION_FIELDS(FIELD, RECORD, LIST, LOCAL)                                        \
    FIELD(type, U32, 1, BP_SD_EVENT_EXPIRED)                                                       \
    FIELD(time_ns, I64, 1, 0)                                                                      \
    RECORD(process, bp_sd_process, 1) /* the new state */                                          \
    LOCAL(revision, uint64_t)         /* 0 = unknown */
RECORD_DEFINE(bp_sd_transition, 133, "transition record", BP_SD_TRANSITION_FIELDS);

#define BP_SD_NONCE_FIELDS(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(incarnation, U64, 1, 0)                                                                  \
    FIELD(time_ns, I64, 1, 0)
RECORD_DEFINE(bp_sd_nonce, 134, "nonce record", BP_SD_NONCE_FIELDS);

#define BP_SD_KEY_FIELDS(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(public_key, BYTES, 1, BP_SD_PUBLIC_KEY_LEN)                                              \
    FIELD(actor, TEXT, 1, BP_SD_ACTOR_MAX)                                                         \
    FIELD(time_ns, I64, 1, 0)
RECORD_DEFINE(bp_sd_key, 135, "key record", BP_SD_KEY_FIELDS);

/* Queries to the leader, and the answer. They are never stored. */
#define BP_SD_HEARTBEATS_FIELDS(FIELD, RECORD, LIST, LOCAL)                                        \
    LIST(pids, bp_sd_text, 1, BP_SD_HEARTBEATS_MAX)
RECORD_DEFINE(bp_sd_heartbeats, 80, "heartbeats", BP_SD_HEARTBEATS_FIELDS);
RECORD_DEFINE(bp_sd_ask_last_seen, 81, "question for last reports", BP_SD_HEARTBEATS_FIELDS);

#define BP_SD_SEEN_FIELDS(FIELD, RECORD, LIST, LOCAL)                                              \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(time_ns, I64, 1, 0) /* wall clock of the leader */
RECORD_DEFINE(bp_sd_seen, 0, "last report", BP_SD_SEEN_FIELDS);

#define BP_SD_LAST_SEEN_FIELDS(FIELD, RECORD, LIST, LOCAL)                                         \
    LIST(seen, bp_sd_seen, 1, BP_SD_HEARTBEATS_MAX)
RECORD_DEFINE(bp_sd_last_seen, 82, "last reports", BP_SD_LAST_SEEN_FIELDS);

#define BP_SD_SILENCE_FIELDS(FIELD, RECORD, LIST, LOCAL)                                           \
    FIELD(pid, TEXT, 1, BP_SD_PID_MAX)                                                             \
    FIELD(silent_ns, U64, 1, 0)
RECORD_DEFINE(bp_sd_silence, 0, "silence", BP_SD_SILENCE_FIELDS);

#define BP_SD_SILENCES_FIELDS(FIELD, RECORD, LIST, LOCAL)                                          \
    LIST(silences, bp_sd_silence, 1, BP_SD_HEARTBEATS_MAX)
RECORD_DEFINE(bp_sd_ask_silent, 83, "question for silent processes", BP_SD_SILENCES_FIELDS);
RECORD_DEFINE(bp_sd_silences, 84, "silent processes", BP_SD_SILENCES_FIELDS);

#endif
