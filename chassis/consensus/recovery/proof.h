/* A proof tells one survivor of a lost majority how far another one had come.
 *
 *   v1.MEMBER.LAST_TERM.LAST_INDEX.APPLIED_TERM.APPLIED_INDEX.REVISION.SECONDS.MAC
 *
 * The MAC covers the cluster id and the text before it. It is made with the cluster secret.
 * Threads: any.
 */
#ifndef CHASSIS_CONSENSUS_PROOF_H
#define CHASSIS_CONSENSUS_PROOF_H

#include <chassis/buf.h>
#include <chassis/error.h>

struct proof {
    uint64_t member;
    uint64_t last_term, last_index;
    uint64_t applied_term, applied_index;
    uint64_t revision; /* of the state machine at the applied index; 0 if it has none */
    uint64_t time_s;   /* of the last command that was applied; 0 if it is not known */
};

void proof_print(const struct proof *proof, const uint8_t cluster_id[16],
                 struct chassis_view secret, struct chassis_buf *out);
/* CHASSIS_INVALID_ARGUMENT unless proof_print has made exactly this text. */
int proof_parse(const char *text, const uint8_t cluster_id[16], struct chassis_view secret,
                struct proof *ret_proof, struct chassis_error *err);

static inline bool proof_is_longer(const struct proof *a, const struct proof *b)
{
    return a->last_term != b->last_term ? a->last_term > b->last_term
                                        : a->last_index > b->last_index;
}

#endif
