/* The client of Blueprint's registry. Its member keeps this process registered. Its resolver turns
 * a name ("draft:///echo") into the healthy, running processes of that name.
 *
 * Invariants: only leave and close give up. When a node fails, the next one is tried. When Blueprint
 * has forgotten this process, it registers anew. The last endpoints stay while no node answers.
 * Threads: the loop owns all state and runs the resolver's updates. Any thread may call these
 * functions, but the loop must not call those that wait.
 * Ownership: options and registrations are copied; `loop` is borrowed. Stop all resolutions before
 * the close.
 */
#ifndef CHASSIS_PLATFORM_REGISTRY_H
#define CHASSIS_PLATFORM_REGISTRY_H

#include <stdbool.h>

#include <chassis/chassis.h>

#include "auth/auth.h"
#include "rpc/client/resolver.h"

struct chassis_registry;
struct chassis_token_file;

struct chassis_registry_options {
    const char *const *entrypoints; /* Blueprint nodes: host:port or http(s)://host:port */
    size_t n_entrypoints;
    struct chassis_executor *loop;
    const struct chassis_tls_files *tls; /* NULL = plaintext, except for https:// */
    const char *ca;                      /* as in struct chassis_client_options */
    uint64_t interval_ms;                /* between reports; not 0. Blueprint may ask for another */
    uint64_t backoff_min_ms;             /* 0 = 100 */
    uint64_t backoff_max_ms;  /* 0 = 10,000; never more than the interval between reports */
    uint64_t call_timeout_ms; /* of Initialize; 0 = 3,000 */
    /* Optional: the token for Blueprint, and for others until the process is registered. */
    struct chassis_token_file *token_file;
    /* Optional, on the loop: the mode of the access rules, before the keys of tokens are used. */
    void (*access_mode)(void *data, unsigned mode);
    /* Optional, on the loop: an attempt to register or report has failed, and so has the one before. */
    void (*unanswered)(void *data);
    /* Optional, on the loop, for each answer: the generation of the list of revoked certificates. */
    void (*revocations)(void *data, uint64_t generation);
    void *data;
};
int chassis_registry_open(const struct chassis_registry_options *options,
                          struct chassis_registry **ret_registry, struct chassis_error *err);

struct chassis_registration {
    const char *name, *group;
    const char *address;         /* host:port at which others reach us */
    const char *http_address;    /* may be NULL */
    const char *const *services; /* full names of our RPC services */
    size_t n_services;
    const struct chassis_metadata_pair *metadata;
    size_t n_metadata;
    bool healthy;
    struct chassis_auth_identity *identity; /* of our listeners, borrowed; NULL = no TLS */
    bool client_required;
};
/* Starts the registration. Call once. */
int chassis_registry_register(struct chassis_registry *registry,
                              const struct chassis_registration *registration,
                              struct chassis_error *err);
/* Reported at once. */
void chassis_registry_set_healthy(struct chassis_registry *registry, bool healthy);
/* Begin to leave (Finalize); returns at once. */
void chassis_registry_leave(struct chassis_registry *registry);
/* Wait until Finalize is over, at most `wait_ms`. False when time was up; true at once for a process
 * that was not asked to leave. Not on the loop. */
bool chassis_registry_wait_left(struct chassis_registry *registry, uint64_t wait_ms);
/* Wait up to `wait_ms` for a leave under way, then end everything. NULL is fine. */
void chassis_registry_close(struct chassis_registry *registry, uint64_t wait_ms);

/* Appends the token that identifies this process to other services, if there is one. */
void chassis_registry_token(struct chassis_registry *registry, struct chassis_buf *out);
/* The same, but never the token of `token_file`. */
void chassis_registry_append_process_token(struct chassis_registry *registry,
                                           struct chassis_buf *out);
/* Verifies a token locally, with the node keys from Blueprint's last answer. Fails with
 * CHASSIS_UNAUTHENTICATED and the reason. An unknown key causes an early report. */
int chassis_registry_verify_token(struct chassis_registry *registry, const char *token,
                                  struct chassis_auth_claims *ret_claims,
                                  struct chassis_error *err);

struct chassis_resolver *chassis_registry_resolver(struct chassis_registry *registry);

/* The state of the member; see member.c. */
enum registry_state {
    REGISTRY_OUT,          /* registration was not requested */
    REGISTRY_INITIALIZING, /* Initialize is under way */
    REGISTRY_OPENING,      /* Synchronize is open, the first report not yet answered */
    REGISTRY_MEMBER,       /* reports are answered */
    REGISTRY_WAITING,      /* backing off before the next attempt */
    REGISTRY_LEAVING,      /* Finalize is under way */
    REGISTRY_GONE,         /* left */
};
struct chassis_registry_status {
    enum registry_state state;
    char pid[64]; /* "" while there is none */
    uint64_t reconnects;
    bool was_member;       /* since the start of the process */
    uint64_t out_since_ns; /* monotonic: since when it tries to become a member; 0 = it does not */
    char failure[256];     /* of the last attempt; "" = none has failed since then */
};
void chassis_registry_status(struct chassis_registry *registry,
                             struct chassis_registry_status *ret_status);

#endif
