#include "draco/identity/model.h"

#include "draco/tables/tables.h"

/* A revoked token keeps its row until no instance can take it for a new one. */
enum { REVOKED_KEEP_S = 3600 };

const struct replica_table draco_tokens = {DRACO_TABLE_TOKENS, "tokens",
                                           .layout = &draco_token_layout};
const struct replica_table draco_signers = {DRACO_TABLE_SIGNERS, "signers",
                                            .layout = &draco_signer_layout};

int draco_tokens_read(struct chassis_txn *txn, struct chassis_arena *arena, struct chassis_buf *out,
                      struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &draco_tokens, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct draco_token token;
        if ((r = replica_store_decode(s.table, s.key, s.value, arena, &token, err)) == 0) {
            token.id = chassis_arena_copy(arena, token.id); /* it outlives a write */
            chassis_buf_append(out, &token, sizeof token);
        }
    }
    return replica_scan_end(&s, r, err);
}

static bool is_over(const struct draco_token *token, int64_t now_ns)
{
    const int64_t second = CHASSIS_NS_PER_S;
    return token->expires_s <= now_ns / second ||
           (token->revoked && now_ns / second - token->created_ns / second > REVOKED_KEEP_S);
}

/* Creating a token also deletes those that are over. */
static int apply_token(struct replica_change *change, const void *command)
{
    struct draco_token token = *(const struct draco_token *)command;
    struct chassis_buf rows = {0};
    struct chassis_error err = {0};
    if (draco_tokens_read(change->txn, &change->arena, &rows, &err) != 0) {
        replica_change_damaged("%s", err.text);
    }
    const struct draco_token *all = (const void *)rows.data;
    size_t n = rows.len / sizeof token, kept = 0, of_tenant = 0;
    for (size_t i = 0; i < n; i++) {
        if (!is_over(&all[i], change->time_ns)) {
            kept++;
            of_tenant += chassis_view_eq(all[i].tenant, token.tenant);
        }
    }
    bool room = kept < DRACO_TOKENS_MAX && of_tenant < DRACO_TENANT_TOKENS_MAX;
    if (room) {
        token.created_ns = change->time_ns;
        replica_change_put(change, &draco_tokens, token.id, &token);
    }
    for (size_t i = 0; room && !change->time_in_doubt && i < n; i++) {
        if (is_over(&all[i], change->time_ns)) {
            replica_change_del(change, &draco_tokens, all[i].id);
        }
    }
    chassis_buf_fini(&rows);
    return room ? replica_change_reply(change, &(struct replica_text){token.id})
                : replica_change_refuse(
                      change, CHASSIS_FAILED_PRECONDITION,
                      "the limit is %d agent tokens, and %d of one tenant: revoke some",
                      DRACO_TOKENS_MAX, DRACO_TENANT_TOKENS_MAX);
}

static int apply_revoke(struct replica_change *change, const void *command)
{
    const struct draco_revoke *c = command;
    struct draco_token token;
    if (!replica_change_get(change, &draco_tokens, c->id, false, &token) ||
        (c->owner.len != 0 && !chassis_view_eq(c->owner, token.tenant))) {
        return replica_change_refuse(change, CHASSIS_NOT_FOUND, "agent token '%.*s' does not exist",
                                     CHASSIS_VIEW_ARG(c->id));
    }
    token.revoked = true;
    replica_change_put(change, &draco_tokens, c->id, &token);
    return replica_change_reply(change, &(struct replica_text){c->id});
}

static int apply_signer(struct replica_change *change, const void *command)
{
    struct replica_key key = {0};
    replica_key_append_be64(&key, ((const struct draco_signer *)command)->member);
    replica_change_put(change, &draco_signers, replica_key_view(&key), command);
    return 0;
}

/* A store that is nearly full must not keep a stolen token or key alive. */
static enum chassis_frees urgent(const void *command)
{
    return CHASSIS_FREES_LATER;
}

const struct replica_command draco_identity_commands[] = {
    {&draco_token_layout, apply_token, &replica_text_layout, .reply_on_worker = true},
    {&draco_revoke_layout, apply_revoke, &replica_text_layout, urgent, .idempotent = true,
     .reply_on_worker = true},
    {&draco_signer_layout, apply_signer, .frees = urgent},
    {0},
};
