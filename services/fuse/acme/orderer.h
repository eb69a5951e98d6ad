/* The duties of the one Fuse that orders, one at a time:
 *
 *   IDLE ─▶ WRITING ─▶ IDLE                                    an account, a new encryption, a deletion
 *   IDLE ─▶ CLAIMING ─▶ ORDERING ─▶ UNSAVED ⇄ SAVING ─▶ IDLE   a certificate
 *   IDLE ─▶ ASKING ─▶ IDLE or WRITING                          the authority's window for a renewal
 *
 * Invariants: an order begins with a conditional write of its record, which also sets the pause. So two
 * Fuses that both believe that they lead do not order twice, and crashes do not shorten pauses.
 * Threads: the loop. The authority is called on a thread "acme", which starts with the first job.
 * Ownership: the caller's memory, zeroed, with the public fields set. */
#ifndef FUSE_ACME_ORDERER_H
#define FUSE_ACME_ORDERER_H

#include <chassis/log.h>

#include "cache.h"
#include "client.h"
#include "model.h"
#include "store.h"

struct acme_orderer {
    struct acme_cache *cache;
    struct acme_store *store;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    const char *ca, *email;
    struct acme_now (*now)(void *data); /* its directory is a string that stays */
    void (*moved)(void *data);          /* a step has ended */
    void *data;

    /* Read by the owner. */
    enum {
        ACME_IDLE,
        ACME_WRITING,
        ACME_CLAIMING,
        ACME_ORDERING,
        ACME_UNSAVED,
        ACME_SAVING,
        ACME_ASKING
    } state;
    uint64_t written;             /* the revision of its last write; the owner may reset it */
    struct chassis_error problem; /* of the last write, if Blueprint refused it */
    bool resigns; /* another Fuse should have the next attempt; the owner resets it */

    /* Private. */
    bool stopping;
    struct chassis_executor *thread;
    struct chassis_task task;
    struct acme_client *client;    /* of the present job */
    struct acme_certificate begun; /* the record of the present order, in `arena` */
    struct chassis_arena arena;
    uint64_t claim;                      /* its revision */
    uint64_t write_ns, order_ns, ask_ns; /* not before */
    struct chassis_counter *obtained, *failed;
};

void acme_orderer_init(struct acme_orderer *orderer);
/* Begins the next duty, if there is one. The cache must be current, and have all that was `written`.
 * Only a leader begins new ones. `agreed_s` is a time that Blueprint's clock has reached too, and
 * `account_ns` when the account became known. */
struct acme_turn {
    bool leads;
    int64_t agreed_s;
    uint64_t account_ns;
};
void acme_orderer_step(struct acme_orderer *orderer, const struct acme_turn *turn);
/* Call again after each `moved`, until it returns true. All is freed then. */
bool acme_orderer_stop(struct acme_orderer *orderer);

#endif
