#include "controller.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "../key_value/controller.h"
#include "auth/audience.h"
#include "base/assert.h"
#include "base/utf8.h"
#include "consensus/clocks.h"

enum {
    INTERVAL_MS_MAX = 5000,
    RECONNECT_MS = 3000, /* gRPC's time to reconnect once a node is up */
    KEY_RETRY_MS = 1000,
    SCAN_MS_MAX = 1000,
    SCAN_MORE_MS = 10,
    LOOKUP_MS = 1000,
    REMOVALS_MAX = 256, /* proposed at one time; the rest at the next scan */
};

CONFIG_TABLE(bp_sd_config, bp_sd_options, BP_SD_KEYS);

int bp_sd_check_options(const struct bp_sd_options *options, struct chassis_error *err)
{
    return options->interval_ms * 2 <= options->ttl_ms
               ? 0
               : chassis_error_set(
                     err, CHASSIS_CONFIG,
                     "blueprint.registry.interval is %llu ms, blueprint.registry.ttl "
                     "%llu ms: it must be at least twice as long, or processes expire "
                     "between two reports",
                     (unsigned long long)options->interval_ms, (unsigned long long)options->ttl_ms);
}

/* --- limits --- */

static int check_text(struct chassis_view text, const char *what, size_t min, size_t max,
                      struct chassis_error *err)
{
    if (text.len < min || text.len > max) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "%s has %zu bytes, %zu to %zu are allowed", what, text.len, min,
                                 max);
    }
    if (!chassis_utf8_valid(text)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s is not valid UTF-8", what);
    }
    return 0;
}

bool bp_sd_is_legacy_nonce(const struct bp_sd *sd, struct chassis_view nonce)
{
    const char *legacy = sd->options.legacy_nonce;
    return legacy != NULL && legacy[0] != '\0' && chassis_view_eq(nonce, chassis_view_str(legacy));
}

int bp_sd_check_register(const struct bp_sd *sd, struct bp_sd_register *reg,
                         struct chassis_error *err)
{
    reg->name = bp_kv_trim(reg->name);
    int r = check_text(reg->name, "the name", 1, BP_SD_NAME_MAX, err);
    if (r != 0) {
        return r;
    }
    if (bp_sd_is_legacy_nonce(sd, reg->nonce)) {
        reg->any_nonce = true;
        return check_text(reg->nonce, "the nonce", 1, BP_SD_NONCE_MAX, err);
    }
    return check_text(reg->nonce, "the nonce", BP_SD_NONCE_MIN, BP_SD_NONCE_MAX, err);
}

int bp_sd_check_pid(struct chassis_view pid, struct chassis_error *err)
{
    return check_text(pid, "the pid", 1, BP_SD_PID_MAX, err);
}

int bp_sd_check_details(const struct bp_sd_details *details, struct chassis_error *err)
{
    if (details->running == 0 || details->running > BP_SD_DISCONNECTED) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "running_state %u is not one",
                                 details->running);
    }
    if (details->health > BP_SD_UNHEALTHY || details->kind > 2) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "health_state %u or process_kind %u is not one", details->health,
                                 details->kind);
    }
    if (details->metadata.n > BP_SD_METADATA_MAX || details->services.n > BP_SD_SERVICES_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "%zu metadata entries and %zu RPC services, the limits are %d "
                                 "and %d",
                                 details->metadata.n, details->services.n, BP_SD_METADATA_MAX,
                                 BP_SD_SERVICES_MAX);
    }
    const struct bp_sd_metadata *metadata = details->metadata.items;
    int r = check_text(details->address, "advertise_address", 0, BP_SD_ADDRESS_MAX, err);
    for (size_t i = 0; i < details->metadata.n && r == 0; i++) {
        r = check_text(metadata[i].key, "a metadata key", 1, BP_SD_METADATA_KEY_MAX, err);
        if (r == 0) {
            r = check_text(metadata[i].value, "a metadata value", 0, BP_SD_METADATA_VALUE_MAX, err);
        }
    }
    return r;
}

/* --- tokens --- */

/* Other processes check a token by their clocks, so a time that may be late is of no use. */
static int64_t now_s(const struct bp_sd *sd)
{
    struct chassis_time time = chassis_consensus_time(sd->options.consensus);
    bool known = time.confirmed || time.fault == CHASSIS_CLOCK_UNSET;
    return (known ? time.now_ns : chassis_wall_ns(sd->options.clock)) / 1000000000;
}

static void copy_text(char *out, size_t size, struct chassis_view text)
{
    CHASSIS_ASSERT(text.len < size);
    memcpy(out, text.data, text.len);
    out[text.len] = '\0';
}

int bp_sd_token_make(struct bp_sd *sd, struct chassis_view pid, struct chassis_view name,
                     uint64_t incarnation, bool expires, char ret_token[CHASSIS_AUTH_TOKEN_MAX],
                     struct chassis_error *err)
{
    const int64_t century_s = INT64_C(100) * 365 * 86400; /* every token must name an end */
    struct chassis_auth_claims claims = {.incarnation = incarnation, .issued_s = now_s(sd)};
    claims.expires_s =
        claims.issued_s + (expires ? (int64_t)(sd->options.token_ms / 1000) : century_s);
    copy_text(claims.process, sizeof claims.process, pid);
    copy_text(claims.name, sizeof claims.name, name);
    static_assert(sizeof claims.key_id >= BP_KEY_ID_SIZE, "a token has room for the id");
    bp_key_ids_signing(&sd->key_ids, claims.key_id);
    return chassis_auth_token_sign(sd->options.key, &claims, ret_token, err);
}

struct key_lookup {
    struct chassis_view key_id;
    uint8_t public_key[CHASSIS_AUTH_PUBLIC_KEY_LEN];
};

static int find_key(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct key_lookup *lookup = data;
    return bp_sd_key_get(txn, lookup->key_id, lookup->public_key, err);
}

int bp_sd_token_check(struct bp_sd *sd, const char *token, struct chassis_auth_claims *ret_claims,
                      struct chassis_error *err)
{
    struct chassis_auth_claims claims;
    if (token == NULL || token[0] == '\0') {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "the report carries no token: send the one Initialize gave");
    }
    if (chassis_auth_token_peek(token, &claims, err) != 0) {
        if (err != NULL) {
            err->code = CHASSIS_UNAUTHENTICATED;
        }
        return CHASSIS_UNAUTHENTICATED;
    }
    struct key_lookup lookup = {.key_id = chassis_view_str(claims.key_id)};
    char own[BP_KEY_ID_SIZE];
    if (!bp_key_ids_accepts(&sd->key_ids, lookup.key_id)) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "the token's key is from before a rotation: initialize again");
    }
    bp_key_ids_signing(&sd->key_ids, own);
    if (strcmp(claims.key_id, own) == 0) {
        memcpy(lookup.public_key, sd->public_key, sizeof lookup.public_key);
    } else {
        int r = replica_store_read(sd->options.consensus, find_key, &lookup, err);
        if (r != 0) {
            return r;
        }
    }
    return chassis_auth_token_verify(token, lookup.public_key, now_s(sd), ret_claims, err);
}

/* A token with an audience has been given to another service, so it does not speak for its process. */
static int check_own_token(struct bp_sd *sd, const char *token,
                           struct chassis_auth_claims *ret_claims, struct chassis_error *err)
{
    int r = bp_sd_token_check(sd, token, ret_claims, err);
    return r == 0 ? auth_check_audience(token, "", "", err) : r;
}

int bp_sd_exchange_token(struct bp_sd *sd, const char *token, const char *audience,
                         char ret_token[CHASSIS_AUTH_TOKEN_MAX], struct chassis_error *err)
{
    struct chassis_auth_claims claims = {0};
    int r = check_own_token(sd, token, &claims, err);
    if (r != 0) {
        return r;
    }
    if (audience[0] == '\0' || strlen(audience) >= AUTH_AUDIENCE_SIZE) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "an audience has 1 to %d bytes",
                                 AUTH_AUDIENCE_SIZE - 1);
    }
    /* The copy would outlive the rotation. */
    if (bp_key_ids_is_former(&sd->key_ids, chassis_view_str(claims.key_id))) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "the token's key is being replaced: a report gets a new token");
    }
    bp_key_ids_signing(&sd->key_ids, claims.key_id);
    return auth_sign_for_audience(sd->options.key, &claims, audience, ret_token, err);
}

int bp_sd_authenticate(struct bp_sd *sd, const char *token, struct chassis_view pid,
                       struct chassis_auth_claims *ret_claims, struct chassis_error *err)
{
    struct chassis_auth_claims claims;
    int r = check_own_token(sd, token, &claims, err);
    if (r == 0 && !chassis_view_eq(chassis_view_str(claims.process), pid)) {
        r = chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                              "the token is another process's than '%.*s'", CHASSIS_VIEW_ARG(pid));
    }
    if (r == 0) {
        *ret_claims = claims;
    }
    return r;
}

bool bp_sd_token_aging(struct bp_sd *sd, const struct chassis_auth_claims *claims)
{
    return now_s(sd) > claims->issued_s + (claims->expires_s - claims->issued_s) / 2 ||
           bp_key_ids_is_former(&sd->key_ids, chassis_view_str(claims->key_id));
}

/* --- this node's key --- */

static void arm_key(struct bp_sd *sd, uint64_t delay_ms)
{
    if (!sd->stopping && !sd->key_published && !sd->key_proposing) {
        chassis_post_after(sd->options.loop, &sd->key_timer, delay_ms * CHASSIS_NS_PER_MS);
    }
}

static void key_done(struct chassis_proposal *proposal)
{
    struct bp_sd *sd = chassis_container_of(proposal, struct bp_sd, key_proposal);
    sd->key_proposing = false;
    sd->key_published = proposal->status == 0;
    if (proposal->status == CHASSIS_ALREADY_EXISTS) {
        chassis_log_error(sd->log, "another node's key has the id of ours",
                          chassis_f_str("key_id", sd->key_ids.newest));
    }
    chassis_buf_fini(&proposal->result);
    arm_key(sd, KEY_RETRY_MS);
}

static void publish_key(struct chassis_timer *timer)
{
    struct bp_sd *sd = chassis_container_of(timer, struct bp_sd, key_timer);
    struct bp_sd_node_key command = {
        .actor = chassis_view_str(sd->key_ids.newest),
        .key_id = chassis_view_str(sd->key_ids.newest),
        .public_key = chassis_view(sd->public_key, sizeof sd->public_key),
    };
    sd->key_proposing = true;
    replica_propose(sd->options.consensus, &sd->key_proposal, &bp_sd_node_key_layout, &command,
                    sd->options.loop, key_done);
}

static void review_secret(struct chassis_timer *timer)
{
    struct bp_sd *sd = chassis_container_of(timer, struct bp_sd, secret_timer);
    struct keyring_secrets secrets;
    keyring_get(sd->options.keyring, &secrets);
    /* The answer to a proposal must be about the newest id. */
    if (!sd->key_proposing && bp_key_ids_review(&sd->key_ids, &secrets, sd->key_published,
                                                chassis_now_ns(sd->options.loop))) {
        sd->key_published = false;
        arm_key(sd, 0);
    }
    keyring_wipe(&secrets);
    chassis_post_after(sd->options.loop, timer, sd->key_ids.interval_ns);
}

static void start_key_ids(struct bp_sd *sd)
{
    struct keyring_secrets secrets;
    uint64_t interval_ns = sd->options.interval_ms * CHASSIS_NS_PER_MS;
    if (sd->options.keyring == NULL) {
        bp_key_ids_init(&sd->key_ids, sd->public_key, NULL, interval_ns);
        return;
    }
    keyring_get(sd->options.keyring, &secrets);
    bp_key_ids_init(&sd->key_ids, sd->public_key, &secrets, interval_ns);
    keyring_wipe(&secrets);
    sd->secret_timer.run = review_secret;
    chassis_post_after(sd->options.loop, &sd->secret_timer, interval_ns);
}

/* --- heartbeats --- */

/* CHASSIS_BUSY while a process is being removed. A barrier does not wait for a proposal that is not
 * committed yet, so its report would be confirmed and the process would expire just afterwards. */
static int note_heartbeats(struct bp_sd *sd, const struct bp_sd_heartbeats *of)
{
    const struct bp_sd_text *pids = of->pids.items;
    bool in_time = true;
    for (size_t i = 0; i < of->pids.n; i++) {
        in_time &= bp_expiry_touch(&sd->expiry, pids[i].text, chassis_now_ns(sd->options.loop),
                                   chassis_wall_ns(sd->options.clock));
    }
    return in_time ? 0 : CHASSIS_BUSY;
}

void bp_sd_heartbeat(struct bp_sd *sd, struct chassis_view pid, struct chassis_ask *ask,
                     void (*done)(struct chassis_ask *ask))
{
    struct bp_sd_heartbeats beats = {{&(struct bp_sd_text){pid}, 1}};
    *ask = (struct chassis_ask){.executor = sd->options.loop, .done = done};
    record_encode(&bp_sd_heartbeats_layout, chassis_consensus_version(sd->options.consensus),
                  &beats, &ask->question);
    chassis_consensus_ask_leader(sd->options.consensus, ask);
}

static void answer_last_seen(struct bp_sd *sd, const struct bp_sd_heartbeats *of,
                             struct chassis_arena *arena, struct chassis_buf *ret_answer)
{
    const struct bp_sd_text *pids = of->pids.items;
    struct bp_sd_seen *seen = chassis_arena_alloc(arena, (of->pids.n + 1) * sizeof *seen);
    for (size_t i = 0; i < of->pids.n; i++) {
        seen[i] = (struct bp_sd_seen){pids[i].text, bp_expiry_last(&sd->expiry, pids[i].text)};
    }
    struct bp_sd_last_seen answer = {{seen, of->pids.n}};
    record_encode(&bp_sd_last_seen_layout, chassis_consensus_version(sd->options.consensus),
                  &answer, ret_answer);
}

int bp_sd_ask(struct bp_sd *sd, struct chassis_view question, struct chassis_buf *ret_answer)
{
    if (!sd->leader || sd->stopping) {
        return CHASSIS_NOT_LEADER;
    }
    if (record_id(question) == bp_sd_ask_silent_layout.id) {
        bp_silent_answer(&sd->silent, ret_answer);
        return 0;
    }
    bool beats = record_id(question) == bp_sd_heartbeats_layout.id;
    struct bp_sd_heartbeats of;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 64 << 20);
    int r = record_decode(beats ? &bp_sd_heartbeats_layout : &bp_sd_ask_last_seen_layout, question,
                          &arena, &of, NULL);
    if (r == 0 && beats) {
        r = note_heartbeats(sd, &of);
    } else if (r == 0) {
        answer_last_seen(sd, &of, &arena, ret_answer);
    }
    chassis_arena_fini(&arena);
    return r;
}

/* --- the index --- */

static int step_lookup(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    return bp_lookup_step(data, txn) ? 1 : 0;
}

static void follow_lookup(struct chassis_timer *timer)
{
    struct bp_sd *sd = chassis_container_of(timer, struct bp_sd, lookup_timer);
    bool more = replica_store_read(sd->options.consensus, step_lookup, &sd->lookup, NULL) > 0;
    chassis_post_after(sd->options.loop, timer,
                       (more ? SCAN_MORE_MS : LOOKUP_MS) * CHASSIS_NS_PER_MS);
}

/* --- expiry --- */

struct removal {
    struct chassis_proposal proposal;
    struct bp_sd *sd;
    struct chassis_buf pid;
};

static void removal_done(struct chassis_proposal *proposal)
{
    struct removal *removal = chassis_container_of(proposal, struct removal, proposal);
    struct bp_sd *sd = removal->sd;
    sd->removals--;
    bp_expiry_settled(&sd->expiry, chassis_buf_view(&removal->pid));
    chassis_buf_fini(&proposal->result);
    chassis_buf_fini(&removal->pid);
    free(removal);
}

static void due(const struct bp_sd_process *process, enum bp_sd_removal kind, const char *reason,
                void *data)
{
    struct bp_sd *sd = data;
    if (sd->removals >= REMOVALS_MAX) {
        bp_expiry_settled(&sd->expiry, process->pid);
        return;
    }
    chassis_log_info(sd->log, "process is gone", chassis_f_view("pid", process->pid),
                     chassis_f_view("name", process->name), chassis_f_str("reason", reason));
    struct removal *removal = chassis_base_zalloc(sizeof *removal);
    struct bp_sd_remove command = {
        .actor = chassis_view_str(BP_SD_OWN_ACTOR),
        .pid = process->pid,
        .reason = chassis_view_str(reason),
        .incarnation = process->incarnation,
        .removal = kind,
    };
    removal->sd = sd;
    chassis_buf_append_view(&removal->pid, process->pid);
    sd->removals++;
    replica_propose_as_leader(sd->options.consensus, &removal->proposal, &bp_sd_remove_layout,
                              &command, sd->options.loop, removal_done);
}

static int scan_store(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct bp_sd *sd = data;
    return bp_expiry_scan(&sd->expiry, txn, chassis_now_ns(sd->options.loop), due, sd, err);
}

static void arm_scan(struct bp_sd *sd)
{
    uint64_t period = sd->options.ttl_ms / 4 < SCAN_MS_MAX ? sd->options.ttl_ms / 4 : SCAN_MS_MAX;
    if (bp_expiry_more(&sd->expiry) && period > SCAN_MORE_MS) {
        period = SCAN_MORE_MS; /* short scans keep the loop responsive */
    }
    uint64_t delay_ns = (period != 0 ? period : 1) * CHASSIS_NS_PER_MS;
    sd->scan_at_ns = chassis_now_ns(sd->options.loop) + delay_ns;
    chassis_post_after(sd->options.loop, &sd->scan_timer, delay_ns);
}

static void scan(struct chassis_timer *timer)
{
    struct bp_sd *sd = chassis_container_of(timer, struct bp_sd, scan_timer);
    if (!sd->leader || sd->stopping) {
        return;
    }
    struct chassis_error err = {0};
    uint64_t now_ns = chassis_now_ns(sd->options.loop);
    if (now_ns > sd->scan_at_ns + sd->options.ttl_ms * CHASSIS_NS_PER_MS / 2) {
        chassis_log_warn(sd->log,
                         "this node was stalled: registrations get extra time before they expire",
                         chassis_f_u64("ms", (now_ns - sd->scan_at_ns) / CHASSIS_NS_PER_MS));
        bp_expiry_excuse(&sd->expiry, now_ns);
    }
    if (replica_store_read(sd->options.consensus, scan_store, sd, &err) != 0) {
        chassis_log_error(sd->log, "cannot check for expired registrations", chassis_f_err(&err));
    }
    arm_scan(sd);
}

/* --- start and stop --- */

void bp_sd_start(struct bp_sd *sd, const struct bp_sd_options *options)
{
    memset(sd, 0, sizeof *sd);
    sd->options = *options;
    sd->options.clock = options->clock != NULL ? options->clock : chassis_clock_posix();
    uint64_t third = sd->options.ttl_ms / 3;
    if (options->interval_ms == 0) {
        sd->options.interval_ms = third < INTERVAL_MS_MAX ? third : INTERVAL_MS_MAX;
    }
    sd->log = chassis_log_module("blueprint.service_discovery");
    bp_lookup_init(&sd->lookup);
    struct bp_expiry_limits limits = {
        .ttl_ns = sd->options.ttl_ms * CHASSIS_NS_PER_MS,
        .first_ns = sd->options.first_report_ms * CHASSIS_NS_PER_MS,
        .forget_ns = sd->options.forget_ms * CHASSIS_NS_PER_MS,
    };
    bp_expiry_init(&sd->expiry, &limits);
    sd->expiry.again_ns = (2 * sd->options.interval_ms + RECONNECT_MS) * CHASSIS_NS_PER_MS;
    sd->scan_timer.run = scan;
    sd->key_timer.run = publish_key;
    sd->silent = (struct bp_silent){
        .consensus = options->consensus, .loop = options->loop, .expiry = &sd->expiry};
    bp_silent_start(&sd->silent);
    sd->lookup_timer.run = follow_lookup;
    chassis_auth_key_public(options->key, sd->public_key);
    start_key_ids(sd);
    chassis_post_after(sd->options.loop, &sd->lookup_timer, 0);
    arm_key(sd, 0);
}

void bp_sd_stop(struct bp_sd *sd)
{
    sd->stopping = true;
    chassis_cancel(sd->options.loop, &sd->scan_timer);
    chassis_cancel(sd->options.loop, &sd->key_timer);
    chassis_cancel(sd->options.loop, &sd->secret_timer);
    chassis_cancel(sd->options.loop, &sd->lookup_timer);
    bp_silent_stop(&sd->silent);
    bp_expiry_fini(&sd->expiry);
    bp_lookup_fini(&sd->lookup);
}

void bp_sd_leadership(struct bp_sd *sd, bool leader)
{
    sd->leader = leader;
    bp_silent_leadership(&sd->silent, leader);
    if (leader && !sd->stopping) {
        sd->scan_at_ns = chassis_now_ns(sd->options.loop);
        scan(&sd->scan_timer); /* starts tracking present and future processes */
    } else {
        chassis_cancel(sd->options.loop, &sd->scan_timer);
    }
    if (!sd->key_published && !sd->key_proposing) {
        arm_key(sd, 0);
    }
}
