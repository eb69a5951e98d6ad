/* Blueprint's tables and the identifiers of its commands and records. These numbers are stored. */
#ifndef BP_SCHEMA_H
#define BP_SCHEMA_H

#include "replica/replica.h"

enum bp_table {
    BP_TABLE_KINDS,       /* 'i' id → type_url, 'u' type_url → id */
    BP_TABLE_REVS,        /* be64 revision, be16 sub → record of key_value */
    BP_TABLE_INDEX,       /* be32 kind, key → newest version */
    BP_TABLE_META,        /* counters by name */
    BP_TABLE_LEASES,      /* 'l' lease → number, 'a' be64 number, be32 kind, key → attached */
    BP_TABLE_PROCESSES,   /* pid → process */
    BP_TABLE_TRANSITIONS, /* be64 revision, be16 sub → what happened to a process */
    BP_TABLE_NONCES, /* 'n' name, 0, nonce → registration; 't' be64 revision → the former key */
    BP_TABLE_KEYS,   /* key id → public half of a node's signing key */
    BP_TABLES,
};

/* Ids of every message, commands below 64. Never reused. 63, 128 and 129 are the kit's. */
enum bp_message {
    BP_KV_WRITE = 1,
    BP_KV_TXN = 2,
    BP_KV_COMPACT = 3,
    BP_SD_REGISTER = 16,
    BP_SD_REPORT = 17,
    BP_SD_REMOVE = 18,
    BP_SD_NODE_KEY = 19,
    BP_SD_HEALTH = 20,
    BP_KV_RESULT = 64,
    BP_KV_TXN_RESULT = 65,
    BP_SD_REGISTER_RESULT = 66,
    BP_SD_CHANGE_RESULT = 67,
    BP_SD_HEARTBEATS = 80, /* questions to the leader */
    BP_SD_LAST_SEEN = 81,
    BP_SD_LAST_SEEN_ANSWER = 82,
    BP_RECORD_VERSION = 130,
    BP_RECORD_INDEX = 131,
    BP_RECORD_PROCESS = 132,
    BP_RECORD_TRANSITION = 133,
    BP_RECORD_NONCE = 134,
    BP_RECORD_KEY = 135,
};

#define BP_COUNTER_FLOOR  "floor" /* everything below this revision may be compacted away */
#define BP_COUNTER_KINDS  "kinds"
#define BP_COUNTER_LEASES "leases"

extern const struct replica_table bp_kinds, bp_revs, bp_index, bp_meta, bp_leases, bp_processes,
    bp_transitions, bp_nonces, bp_keys;
extern const struct replica_history bp_kv_history, bp_sd_history;
extern const struct replica_schema bp_schema;

#endif
