/* The common key of several instances. Each stores which keys it has, and reads what the others have. */
#include <stdatomic.h>

#include "draco/catalog/catalog.h"
#include "draco/identity/setup.h"
#include "base/view.h"

struct survey {
    struct chassis_consensus_status status;
    struct chassis_arena arena;
    struct draco_mac own[DRACO_KEYS_MAX];
    size_t n_own;
    unsigned of_all;                  /* a bit for each key that no other instance lacks */
    unsigned holders[DRACO_KEYS_MAX]; /* other instances that have it */
    unsigned counted;                 /* this instance and the others that vote */
    bool stored;                      /* this instance's row is up to date */
};

/* It may end after the runner has stopped. */
static struct chassis_proposal announcement;
static atomic_bool announcing;

static void announced(struct chassis_proposal *proposal)
{
    chassis_buf_fini(&proposal->result);
    announcing = false;
}

static void announce(struct chassis_consensus *consensus, const struct survey *s)
{
    struct draco_pair pairs[DRACO_KEYS_MAX];
    for (size_t i = 0; i < s->n_own; i++) {
        pairs[i] =
            (struct draco_pair){chassis_view_str(s->own[i].key), chassis_view_str(s->own[i].text)};
    }
    if (!atomic_exchange(&announcing, true)) {
        replica_propose(consensus, &announcement, &draco_signer_layout,
                        &(struct draco_signer){s->status.id, {pairs, s->n_own}}, NULL, announced);
    }
}

static void count(struct survey *s, const struct chassis_consensus_member *member,
                  struct record_list keys)
{
    unsigned has = 0;
    for (size_t i = 0; i < s->n_own; i++) {
        if (chassis_view_is(draco_pair_find(keys, s->own[i].key), s->own[i].text)) {
            has |= 1U << i;
        }
    }
    if (member->id == s->status.id) {
        s->stored = keys.n == s->n_own && has == (1U << s->n_own) - 1;
        return;
    }
    s->of_all &= has;
    for (size_t i = 0; i < s->n_own; i++) {
        s->holders[i] += has >> i & 1;
    }
}

static int read_signers(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct survey *s = data;
    for (unsigned i = 0; i < s->status.n_members; i++) {
        struct replica_key key = {0};
        struct draco_signer signer;
        if (s->status.members[i].learner && s->status.members[i].id != s->status.id) {
            continue; /* it may never start */
        }
        s->counted++;
        replica_key_append_be64(&key, s->status.members[i].id);
        int r =
            replica_store_get(txn, &draco_signers, replica_key_view(&key), &s->arena, &signer, err);
        if (r == 0) {
            count(s, &s->status.members[i], signer.keys);
        } else if (r != CHASSIS_NOT_FOUND) {
            return r;
        }
    }
    return 0;
}

/* The last key that all have. Without one, the last that a majority has: an instance that is down,
 * or has the wrong files, must not stop the others. That instance is not ready itself. */
static const char *choice(const struct survey *s)
{
    const char *of_all = NULL, *of_most = "";
    for (size_t i = 0; i < s->n_own; i++) {
        if (2 * (s->holders[i] + 1) > s->counted) {
            of_most = s->own[i].key;
            of_all = (s->of_all >> i & 1) != 0 ? of_most : of_all;
        }
    }
    return of_all != NULL ? of_all : of_most;
}

void draco_signers_agree(struct chassis_consensus *consensus, struct draco_keys *keys)
{
    struct survey s = {.of_all = ~0U};
    s.n_own = draco_keys_list(keys, s.own);
    chassis_consensus_status(consensus, &s.status);
    chassis_arena_init(&s.arena, NULL, 0, 0);
    if (s.status.n_members != 0 && replica_store_read(consensus, read_signers, &s, NULL) == 0) {
        draco_keys_choose(keys, choice(&s));
        if (!s.stored && s.status.leader_id != 0) {
            announce(consensus, &s);
        }
    }
    chassis_arena_fini(&s.arena);
}
