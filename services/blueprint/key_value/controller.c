#include "controller.h"

#include <stdlib.h>
#include <sys/param.h>

#include <inttypes.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/utf8.h"
#include "access/rules.h"
#include "consensus/clocks.h"
#include "consensus/space.h"

enum {
    COMPACT_STEP = 1000,   /* revisions; bounds the time of a compaction command */
    STEPS_MAX = 16,        /* that one command takes, if its revisions are small */
    STEPS_BYTES = 8 << 20, /* of history in such a command */
    LEADER_TICK_MS = 1000,
    STALL_MS = 5000,               /* between two ticks */
    RETAIN_MAX = 1000000,          /* revisions that compaction waits for the publisher */
    KEEP_LOW = 1000,               /* revisions kept at first while room is short */
    VERSION_DISK_BYTES = 32 << 10, /* free space for each version that a compaction visits */
    LOOK_MS = 100,                 /* wait to see how much a compaction freed */
};

CONFIG_TABLE(bp_kv_config, bp_kv_options, BP_KV_KEYS);

/* --- limits --- */

static bool is_space(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

struct chassis_view bp_kv_trim(struct chassis_view text)
{
    while (text.len != 0 && is_space(text.data[0])) {
        text.data++;
        text.len--;
    }
    while (text.len != 0 && is_space(text.data[text.len - 1])) {
        text.len--;
    }
    return text;
}

static int check_text(struct chassis_view text, const char *what, size_t max,
                      struct chassis_error *err)
{
    if (text.len > max) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "%s has %zu bytes, the limit is %zu", what, text.len, max);
    }
    if (!chassis_utf8_valid(text)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s is not valid UTF-8", what);
    }
    return 0;
}

int bp_kv_check_key(struct chassis_view key, struct chassis_error *err)
{
    if (key.len == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the key is empty: 1 to %d bytes are allowed", BP_KV_KEY_MAX);
    }
    return check_text(key, "the key", BP_KV_KEY_MAX, err);
}

int bp_kv_check_kind(struct chassis_view kind, struct chassis_error *err)
{
    if (kind.len == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the value has no type_url, which selects the kind: 1 to %d "
                                 "bytes are allowed",
                                 BP_KV_KIND_MAX);
    }
    return check_text(kind, "the type_url", BP_KV_KIND_MAX, err);
}

int bp_kv_check_prefix(struct chassis_view prefix, struct chassis_error *err)
{
    return check_text(prefix, "the key prefix", BP_KV_KEY_MAX, err);
}

static int check_value(struct chassis_view value, struct chassis_error *err)
{
    if (value.len > BP_KV_VALUE_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the value has %zu bytes, the limit is %d (1 MiB)", value.len,
                                 BP_KV_VALUE_MAX);
    }
    return 0;
}

int bp_kv_check_op(const struct bp_kv_op *op, struct chassis_error *err)
{
    int r = bp_kv_check_key(op->key, err);
    if (r == 0) {
        r = bp_kv_check_kind(op->kind, err);
    }
    if (r == 0) {
        r = check_text(op->lease, "the lease", BP_KV_LEASE_MAX, err);
    }
    if (r == 0 && op->type != BP_KV_OP_GET &&
        chassis_view_eq(op->kind, chassis_view_str(BP_KV_AUTHORITY_KIND))) {
        r = chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                              "only CertificateService changes the authority");
    }
    if (r == 0 && op->type != BP_KV_OP_GET &&
        chassis_view_starts_with(op->kind, chassis_view_str(ACCESS_KIND_PREFIX))) {
        r = chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                              "only AccessService changes the access rules: use dctl access");
    }
    return r != 0 ? r : check_value(op->value, err);
}

static int check_ops(const struct record_list *list, const char *branch, size_t *bytes,
                     struct chassis_error *err)
{
    const struct bp_kv_op *ops = list->items;
    if (list->n > BP_KV_OPS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "%s has %zu operations, the limit is %d", branch, list->n,
                                 BP_KV_OPS_MAX);
    }
    for (size_t i = 0; i < list->n; i++) {
        *bytes += ops[i].value.len;
        int r = bp_kv_check_op(&ops[i], err);
        if (r != 0) {
            return chassis_error_wrap(err, "%s operation %zu", branch, i);
        }
    }
    return 0;
}

int bp_kv_check_txn(const struct bp_kv_txn *txn, struct chassis_error *err)
{
    size_t bytes = 0;
    if (txn->compare.n > BP_KV_OPS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the transaction has %zu comparisons, the limit is %d",
                                 txn->compare.n, BP_KV_OPS_MAX);
    }
    const struct bp_kv_compare *compare = txn->compare.items;
    for (size_t i = 0; i < txn->compare.n; i++) {
        bytes += compare[i].value.len;
        int r = bp_kv_check_key(compare[i].key, err);
        if (r == 0) {
            r = bp_kv_check_kind(compare[i].kind, err);
        }
        if (r == 0) {
            r = check_value(compare[i].value, err);
        }
        if (r != 0) {
            return chassis_error_wrap(err, "comparison %zu", i);
        }
    }
    int r = check_ops(&txn->success, "success", &bytes, err);
    if (r == 0) {
        r = check_ops(&txn->failure, "failure", &bytes, err);
    }
    if (r == 0 && bytes > BP_KV_TXN_VALUES_MAX) {
        r = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                              "the values of the transaction take %zu bytes, the limit is %d",
                              bytes, BP_KV_TXN_VALUES_MAX);
    }
    return r;
}

/* --- page tokens --- */

static uint32_t token_check(uint64_t revision, struct chassis_view kind, struct chassis_view prefix,
                            struct chassis_view last_key)
{
    uint8_t number[16];
    chassis_put_be64(number, revision);
    chassis_put_be32(number + 8, (uint32_t)kind.len);
    chassis_put_be32(number + 12, (uint32_t)prefix.len);
    uint32_t crc = chassis_crc32c(0, number, sizeof number);
    crc = chassis_crc32c(crc, kind.data, kind.len);
    crc = chassis_crc32c(crc, prefix.data, prefix.len);
    return chassis_crc32c(crc, last_key.data, last_key.len);
}

void bp_kv_token_make(uint64_t revision, struct chassis_view kind, struct chassis_view prefix,
                      struct chassis_view last_key, struct chassis_buf *out)
{
    chassis_buf_printf(out, "%016" PRIx64 "%08" PRIx32, revision,
                       token_check(revision, kind, prefix, last_key));
    chassis_buf_append_view(out, last_key);
}

int bp_kv_token_parse(struct chassis_view token, struct chassis_view kind,
                      struct chassis_view prefix, uint64_t *ret_revision,
                      struct chassis_view *ret_last_key, struct chassis_error *err)
{
    uint64_t revision, check;
    if (token.len > 24 && token.len <= 24 + BP_KV_KEY_MAX &&
        hex_number(token.data, 16, HEX_LOWER_CASE, &revision) &&
        hex_number(token.data + 16, 8, HEX_LOWER_CASE, &check) && revision != 0) {
        struct chassis_view last = chassis_view(token.data + 24, token.len - 24);
        if (check == token_check(revision, kind, prefix, last)) {
            *ret_revision = revision;
            *ret_last_key = last;
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                             "the page token is not one of this list: give it back unchanged, "
                             "with the same kind and prefix");
}

/* --- what the leader does by itself --- */

static void arm(struct bp_kv *kv, uint64_t delay_ms)
{
    if (kv->leader && !kv->stopping) {
        chassis_post_after(kv->options.loop, &kv->timer, delay_ms * CHASSIS_NS_PER_MS);
    }
}

struct compaction {
    const struct bp_kv_options *options;
    int64_t now_ns;
    bool in_doubt; /* then nothing counts as old */
    uint64_t retain;
    uint64_t used_bytes, limit_bytes; /* of the store */
    uint64_t versions_max;            /* 0 = every disk has room for a copy of all pages */
    enum chassis_compaction need;
    uint64_t target;
    uint64_t pause_ms; /* before the next compaction */
};

/* The time of the first version at or after a revision. */
static int time_of(struct chassis_txn *txn, uint64_t revision, int64_t *ret_time_ns,
                   struct chassis_error *err)
{
    struct replica_scan s =
        replica_scan_begin_at(txn, &bp_revs, (struct replica_position){revision, 0});
    struct bp_kv_version version = {0};
    int r = s.more ? replica_store_decode(s.table, s.key, s.value, NULL, &version, err) : s.status;
    *ret_time_ns = version.time_ns;
    return replica_scan_end(&s, r, err);
}

/* Plans a compaction that makes room, ignoring settings and readers. It first removes all
 * but the last KEEP_LOW revisions, then, if that is urgent, half of the rest each time. */
static void plan_for_space(struct compaction *c, uint64_t revision, uint64_t floor)
{
    uint64_t history = revision - floor, step = c->options->compact_step;
    if (history > KEEP_LOW) {
        uint64_t more = history - KEEP_LOW;
        c->target = floor + (more < step ? more : step);
    } else if (history != 0 && c->need == CHASSIS_COMPACTION_URGENT) {
        c->target = revision - history / 2;
        c->pause_ms = LOOK_MS;
    }
}

/* How many steps one command may take. The versions that a step makes obsolete lie on different
 * pages, so several steps at once rewrite far fewer pages than one after the other. The size of the
 * revisions is estimated from that of the store, which must have room for copies of those pages. */
static uint64_t steps_at_once(const struct compaction *c, uint64_t history)
{
    if (history == 0 || c->used_bytes == 0 || c->used_bytes > c->limit_bytes / 4) {
        return 1;
    }
    uint64_t steps = STEPS_BYTES / (c->used_bytes / history + 1) / c->options->compact_step;
    return steps < 1 ? 1 : steps < STEPS_MAX ? steps : STEPS_MAX;
}

/* Sets the target so many steps above the floor, if the settings let those revisions go. */
static int plan_steps(struct chassis_txn *txn, struct compaction *c, uint64_t revision,
                      uint64_t floor, uint64_t steps, struct chassis_error *err)
{
    uint64_t target = floor + steps * c->options->compact_step;
    if (c->retain < revision && revision - c->retain <= RETAIN_MAX && target > c->retain) {
        target = c->retain;
    }
    if (target + (uint64_t)c->options->keep_revisions > revision || target <= floor) {
        return 0;
    }
    int64_t time_ns;
    int r = time_of(txn, target, &time_ns, err);
    /* The absolute difference: a revision from a time that was ahead would hold up all others. */
    if (r == 0 && llabs(c->now_ns - time_ns) > (int64_t)(c->options->keep_ms * CHASSIS_NS_PER_MS)) {
        c->target = target;
    }
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

static int plan_target(struct chassis_txn *txn, struct compaction *c, uint64_t revision,
                       uint64_t floor, struct chassis_error *err)
{
    if (c->need != CHASSIS_COMPACTION_USUAL) {
        plan_for_space(c, revision, floor);
    }
    if (c->target != 0 || c->in_doubt) {
        return 0;
    }
    /* Step by step, so that it ends where single steps would. */
    for (uint64_t steps = 1, most = steps_at_once(c, revision - floor); steps <= most; steps++) {
        uint64_t before = c->target;
        CHASSIS_TRY(plan_steps(txn, c, revision, floor, steps, err));
        if (c->target == before) {
            break;
        }
    }
    return 0;
}

/* Lowers the target to the revision that has the last of `versions_max` versions. Each version may
 * make the store copy a page, and a revision may have many versions. */
static int limit_versions(struct chassis_txn *txn, struct compaction *c, uint64_t floor,
                          struct chassis_error *err)
{
    struct replica_scan s =
        replica_scan_begin_at(txn, &bp_revs, (struct replica_position){floor + 1, 0});
    for (uint64_t n = 1; s.more && replica_position_of(s.key).revision < c->target; n++) {
        if (n == c->versions_max) {
            c->target = replica_position_of(s.key).revision;
            c->pause_ms = 1;
        }
        replica_scan_next(&s);
    }
    return replica_scan_end(&s, 0, err);
}

static int plan_compaction(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct compaction *c = data;
    uint64_t revision, floor;
    CHASSIS_TRY(bp_kv_revisions(txn, &revision, &floor, err));
    CHASSIS_TRY(plan_target(txn, c, revision, floor, err));
    return c->target != 0 && c->versions_max != 0 ? limit_versions(txn, c, floor, err) : 0;
}

/* Logs a failure only when it begins, since a full disk makes each retry fail. */
static void note_status(struct bp_kv *kv, const char *failure, int status, int *last_status)
{
    if (status != 0 && status != *last_status) {
        chassis_log_info(kv->log, failure, chassis_f_code(status));
    }
    *last_status = status;
}

/* After a failure, either another node leads or the next tick retries. */
static void on_compacted(struct chassis_proposal *proposal)
{
    struct bp_kv *kv = chassis_container_of(proposal, struct bp_kv, compaction);
    kv->compacting = false;
    note_status(kv, "compaction not done", proposal->status, &kv->compaction_status);
    if (proposal->status == 0) {
        chassis_log_debug(kv->log, "compacted", chassis_f_u64("revision", kv->compacting_to));
    }
    chassis_buf_fini(&proposal->result);
    arm(kv, proposal->status == 0 ? kv->pause_ms : LEADER_TICK_MS);
}

static void on_recorded(struct chassis_proposal *proposal)
{
    struct bp_kv *kv = chassis_container_of(proposal, struct bp_kv, record);
    kv->recording = false;
    note_status(kv, "leader record not written", proposal->status, &kv->record_status);
    if (proposal->status != 0) {
        kv->leader_recorded = false;
    }
    chassis_buf_fini(&proposal->result);
}

void bp_kv_propose_text(struct replica *replica, struct chassis_proposal *proposal,
                        const char *actor, const char *key, struct chassis_view text,
                        bool leader_only, void (*done)(struct chassis_proposal *proposal))
{
    struct chassis_buf value = {0};
    chassis_buf_append_byte(&value, 0x0a); /* Value.data: field 1, length-delimited */
    chassis_buf_append_block(&value, text);
    struct bp_kv_write write = {
        .actor = chassis_view_str(actor),
        .op = {.type = BP_KV_OP_SET,
               .kind = chassis_view_str(BP_KV_VALUE_KIND),
               .key = chassis_view_str(key),
               .value = chassis_buf_view(&value)},
    };
    (leader_only ? replica_propose_as_leader : replica_propose)(
        replica->consensus, proposal, &bp_kv_write_layout, &write, replica->loop, done);
    chassis_buf_fini(&value);
}

/* Key `leader` of kind Value: the URL of this node's RPC endpoint. */
static void record_leader(struct bp_kv *kv)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(kv->options.consensus, &status);
    const struct chassis_consensus_member *self = replica_member(&status, status.id);
    arm(kv, LEADER_TICK_MS);
    if (self == NULL) {
        return;
    }
    struct chassis_buf url = {0};
    chassis_buf_printf(&url, "%s://%s", kv->options.scheme, self->service);
    kv->recording = true;
    kv->leader_recorded = true; /* already, so that a freeze before the answer asks for another */
    bp_kv_propose_text(kv->replica, &kv->record, self->name, "leader", chassis_buf_view(&url), true,
                       on_recorded);
    chassis_buf_fini(&url);
}

static void compact(struct bp_kv *kv, enum chassis_compaction need)
{
    struct chassis_time time = chassis_consensus_time(kv->options.consensus);
    struct chassis_consensus_status status;
    chassis_consensus_status(kv->options.consensus, &status);
    struct compaction c = {.options = &kv->options,
                           .used_bytes = status.store_used_bytes,
                           .limit_bytes = status.store_limit_bytes,
                           .now_ns = chassis_consensus_time_ns(kv->options.consensus),
                           .in_doubt = chassis_time_in_doubt(&time),
                           .retain = kv->replica->retain,
                           .need = need,
                           .pause_ms = 1};
    uint64_t room =
        MIN(status.disk_room != CHASSIS_ROOM_ENOUGH ? status.disk_free_bytes : UINT64_MAX,
            chassis_consensus_room_of_peers(kv->options.consensus));
    if (room < status.store_used_bytes) {
        c.versions_max = MIN(room / VERSION_DISK_BYTES + 1, STEPS_MAX * COMPACT_STEP);
    }
    struct chassis_error err = {0};
    if (replica_store_read(kv->options.consensus, plan_compaction, &c, &err) != 0) {
        chassis_log_warn(kv->log, "cannot plan a compaction", chassis_f_err(&err));
    }
    if (c.target == 0) {
        arm(kv, LEADER_TICK_MS);
        return;
    }
    struct bp_kv_compact command = {c.target};
    kv->compacting = true;
    kv->compacting_to = c.target;
    kv->pause_ms = c.pause_ms;
    replica_propose(kv->options.consensus, &kv->compaction, &bp_kv_compact_layout, &command,
                    kv->options.loop, on_compacted);
}

static bool admits_writes(struct bp_kv *kv)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(kv->options.consensus, &status);
    return status.disk_room == CHASSIS_ROOM_ENOUGH && status.room_everywhere == CHASSIS_ROOM_ENOUGH;
}

/* Has the leader record written again after a freeze. Its time tells readers such as Drasi since when
 * Blueprint has taken writes without a break. */
static void detect_stall(struct bp_kv *kv)
{
    uint64_t now_ns = chassis_now_ns(kv->options.loop);
    if (now_ns - kv->ticked_ns >= STALL_MS * CHASSIS_NS_PER_MS) {
        kv->leader_recorded = false;
    }
    kv->ticked_ns = now_ns;
}

static void tick(struct chassis_timer *timer)
{
    struct bp_kv *kv = chassis_container_of(timer, struct bp_kv, timer);
    if (!kv->leader || kv->stopping || kv->compacting) {
        return;
    }
    detect_stall(kv);
    enum chassis_compaction need = chassis_consensus_compaction(kv->options.consensus);
    if (kv->leader_recorded || kv->recording ||
        (need == CHASSIS_COMPACTION_URGENT && !admits_writes(kv))) {
        compact(kv, need);
    } else {
        record_leader(kv);
    }
}

static int find_history(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    uint64_t revision, floor;
    int r = bp_kv_revisions(txn, &revision, &floor, err);
    *(bool *)data = r == 0 && revision > floor;
    return r;
}

/* Brings the next compaction forward, because writes wait for it. False if no history is left. */
static bool hurry_compaction(void *data)
{
    struct bp_kv *kv = data;
    bool has_history = false;
    if (kv->stopping ||
        replica_store_read(kv->options.consensus, find_history, &has_history, NULL) != 0) {
        return false;
    }
    if (has_history &&
        kv->timer.due_ns > chassis_now_ns(kv->options.loop) + LOOK_MS * CHASSIS_NS_PER_MS) {
        arm(kv, kv->compaction.status == 0 ? 0 : LOOK_MS);
    }
    return has_history;
}

void bp_kv_start(struct bp_kv *kv, struct replica *replica, const struct bp_kv_options *options)
{
    memset(kv, 0, sizeof *kv);
    kv->options = *options;
    kv->options.scheme = options->scheme != NULL ? options->scheme : "http";
    kv->options.compact_step = options->compact_step != 0 ? options->compact_step : COMPACT_STEP;
    kv->log = chassis_log_module("blueprint.key_value");
    kv->timer.run = tick;
    kv->replica = replica;
}

void bp_kv_stop(struct bp_kv *kv)
{
    kv->stopping = true;
    chassis_cancel(kv->options.loop, &kv->timer);
}

void bp_kv_leadership(struct bp_kv *kv, bool leader)
{
    kv->leader = leader;
    kv->leader_recorded = false;
    chassis_consensus_set_compactor(kv->options.consensus, leader ? hurry_compaction : NULL, kv);
    if (!leader) {
        chassis_cancel(kv->options.loop, &kv->timer);
    } else if (!kv->compacting) {
        arm(kv, 0);
    }
}
