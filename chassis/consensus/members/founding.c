#include "consensus/members/founding.h"

#include "consensus/node.h"

enum { MEMBER_LIST_INDEX = 1 };

bool chassis_consensus_could_found(struct chassis_consensus *n)
{
    return !n->identity.entered && !node_alone(n) && n->checkpoint_index == 0 &&
           chassis_journal_stream(n->journal, n->log_stream).last_index <= MEMBER_LIST_INDEX;
}

void chassis_consensus_hold_founding(struct chassis_consensus *n, bool held)
{
    n->founding_held = held;
}

/* The node neither votes for a candidate without a log, nor counts the votes for itself. */
bool founding_drops(struct chassis_consensus *n, const struct frame_message *m)
{
    bool founds =
        m->type == FRAME_VOTE_RESULT || (m->type == FRAME_VOTE && m->index <= MEMBER_LIST_INDEX);
    return n->founding_held && founds && chassis_consensus_could_found(n);
}
