/* Changes of the access rules, and the denials that are remembered.
 *
 * Each denial is a record. Its key is three hashes: of the caller, of the right with the directory of
 * the name, and of the name. So denials can be counted by their keys. The limits keep one caller, or one service
 * that reports, from using up the room of the others.
 *
 * Invariants: no denial is kept that the rules allow.
 * Threads: as the transaction. Ownership: as in record/record.h.
 */
#ifndef BP_ACCESS_MODEL_H
#define BP_ACCESS_MODEL_H

#include "../key_value/rules.h"

#define BP_DENIAL_KIND ACCESS_KIND_PREFIX "Denial"

enum {
    BP_DENIALS_MAX = 1000,
    BP_DENIALS_OF_CALLER_MAX = 100,
    BP_DENIALS_OF_PERMISSION_MAX = 100,
    BP_DENIALS_OF_RIGHT_MAX = 500,   /* of records: for one type and directory */
    BP_DENIALS_OF_DIRECTORY_MAX = 3, /* so many stand for the whole directory */
    BP_DENIAL_CALLER_LEN = 17,       /* bytes of the key, with the slash */
    BP_DENIAL_DIRECTORY_LEN = 34,
    BP_DENIAL_KEY_LEN = 50,
    BP_DENIALS_BYTES_MAX = 128 << 10, /* of one report */
};

#define BP_ACCESS_CHANGE_FIELDS(FIELD, RECORD, LIST, LOCAL)                                        \
    FIELD(actor, TEXT, 2, BP_KV_ACTOR_MAX)                                                         \
    FIELD(add, BYTES, 2, ACCESS_RULES_BYTES_MAX) /* both are encoded rules */                      \
    FIELD(remove, BYTES, 2, ACCESS_RULES_BYTES_MAX)                                                \
    FIELD(sets_mode, BOOL, 2, 0) /* to that of `add` */
RECORD_DEFINE(bp_access_change, 32, "access rules command", BP_ACCESS_CHANGE_FIELDS);

#define BP_ACCESS_DENIALS_FIELDS(FIELD, RECORD, LIST, LOCAL)                                       \
    FIELD(actor, TEXT, 2, BP_KV_ACTOR_MAX)                                                         \
    FIELD(clear, BOOL, 2, 0)                                                                       \
    FIELD(report, BYTES, 2, BP_DENIALS_BYTES_MAX) /* a ReportDenialsRequest */
RECORD_DEFINE(bp_access_denials, 33, "denials command", BP_ACCESS_DENIALS_FIELDS);

#define BP_ACCESS_RESULT_FIELDS(FIELD, RECORD, LIST, LOCAL) FIELD(revision, U64, 2, 0)
RECORD_DEFINE(bp_access_result, 68, "access rules result", BP_ACCESS_RESULT_FIELDS);

extern const struct replica_command bp_access_commands[];

struct bp_denial {
    struct chassis_view caller, pattern, type;
    enum access_right right;
};

/* False if it is malformed or names nothing that could be granted. */
bool bp_denial_read(struct chassis_view encoded, struct bp_denial *ret_denial);
/* Of records: the pattern up to its last slash, with that. Else empty. */
struct chassis_view bp_denial_directory(const struct bp_denial *denial);

/* The keys of the denials that are kept. */
struct bp_denial_keys {
    char (*items)[BP_DENIAL_KEY_LEN];
    size_t n;
};
/* Needs bp_denial_keys_fini, also after a failure. */
int bp_denial_keys_read(struct chassis_txn *txn, struct bp_denial_keys *ret_keys,
                        struct chassis_error *err);
void bp_denial_keys_fini(struct bp_denial_keys *keys);
/* Whether a limit is reached, so that further denials may be missing. */
bool bp_denials_are_full(const struct bp_denial_keys *keys);
/* Whether applying this report would add a denial. */
bool bp_denials_have_news(const struct bp_denial_keys *keys, const struct access_rules *rules,
                          struct chassis_view report);

#endif
