/* The addresses that a survey calls, and calls to many of them at once.
 *
 * Invariants: a peer gets the cluster secret's proof only if the options name its address, and the
 * token only if it is, or is registered as, a service of the platform.
 * Threads: one at a time, which may block. Ownership: answers live in the arena that is given.
 */
#ifndef SURVEY_PEERS_H
#define SURVEY_PEERS_H

#include "survey.h"

enum { SURVEY_VALUES_MAX = 360 };

enum survey_trust {
    SURVEY_STRANGER,
    SURVEY_OF_PLATFORM,
    SURVEY_CONFIGURED,
};

/* The series of the processes that had an address. The value of a step is at step % 360. */
struct survey_track {
    char *service;
    uint64_t last_step;
    float values[SURVEY_FIGURES][SURVEY_VALUES_MAX];
};

struct survey_peer {
    char *address;
    enum survey_trust trust;
    bool tls;
    char *server_name;             /* NULL = as in the options */
    struct chassis_client *client; /* NULL until it is called */
    uint64_t used_ns;              /* monotonic */
    struct survey_track *track;    /* may be NULL */
    unsigned open;                 /* calls */
    bool closing;                  /* its client is freed after the last of them */
};

struct survey_peers {
    const struct survey_options *options;
    struct survey_peer **items; /* by address */
    size_t n, cap;
};

/* Finds or adds it. A new one is a stranger without TLS. */
struct survey_peer *survey_peer(struct survey_peers *peers, const char *address);
/* Its client is made again if something changes. A configured peer stays as it is. */
void survey_peer_set(struct survey_peer *peer, enum survey_trust trust, bool tls,
                     const char *server_name);
/* Closes the clients of peers that were not used since `round_ns`, and forgets those that were not
 * since `forget_ns`. */
void survey_peers_sweep(struct survey_peers *peers, uint64_t round_ns, uint64_t forget_ns);
void survey_peers_fini(struct survey_peers *peers);

struct survey_question {
    struct survey_peer *peer; /* NULL = it is left out */
    const struct chassis_method *method;
    const void *request;
    uint32_t timeout_ms; /* 0 = that of the options */
    /* The result. */
    int code;
    bool skipped; /* for lack of time; `code` is not 0 */
    const char *failure;
    void *response;
    uint64_t sent_ns, received_ns; /* since 1970 */
};
/* Returns when each has an answer, or its time is up. The platform is asked first. No call begins
 * after `until_ns` (monotonic). */
void survey_ask(struct survey_peers *peers, struct survey_question *questions, size_t n,
                uint64_t until_ns, struct chassis_arena *arena);

uint64_t survey_now_ns(void); /* since 1970 */

#endif
