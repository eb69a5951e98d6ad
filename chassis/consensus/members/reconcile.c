#include "consensus/members/reconcile.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "consensus/clocks.h"
#include "consensus/members/configuration.h"
#include "consensus/core.h"
#include "consensus/members/members.h"
#include "consensus/peers/peer.h"

#define NOT_ENOUGH "re-configuration failed due to not enough started members"
enum { REPORT_WAIT_MS = 2000 };

static uint64_t election_ns(const struct chassis_consensus *n)
{
    return n->o.election_ms * CHASSIS_NS_PER_MS;
}

/* --- the rules --------------------------------------------------------------------------------- */

bool reconcile_answers(struct chassis_consensus *n, uint64_t id)
{
    const struct peer *p = peer_find(n, id);
    return id == n->identity.id || (p != NULL && p->up && !p->refused && p->answered_ns != 0 &&
                                    node_now(n) - p->answered_ns < election_ns(n));
}

bool reconcile_in_step(struct chassis_consensus *n, struct peer *p)
{
    struct learner_round *r = &p->round;
    uint64_t now = node_now(n);
    raft_index match = 0;
    if (raft_match_index(&n->raft, p->member->id, &match) != 0) {
        return false;
    }
    uint64_t limit_ns = election_ns(n) + (r->reached ? REPORT_WAIT_MS * CHASSIS_NS_PER_MS : 0);
    bool reported = r->reached && p->report.index >= r->index;
    if (r->term != n->term || now - r->begun_ns >= limit_ns ||
        (reported && p->member->missing != 0)) {
        *r = (struct learner_round){.term = n->term, .index = n->last_index, .begun_ns = now};
    }
    r->reached = match >= r->index;
    return r->reached && p->report.index >= r->index && p->member->missing == 0 &&
           !p->member->unstarted && reconcile_answers(n, p->member->id);
}

static bool stays(const struct chassis_consensus *n, const struct peer *p, uint64_t leaves)
{
    return node_votes(n, p->member->id) && p->member->id != leaves && !p->member->removing;
}

/* `in_the_end`: when all removals that are decided have been done, too. */
static int check_voters(struct chassis_consensus *n, uint64_t joins, uint64_t leaves,
                        bool in_the_end, struct chassis_error *err)
{
    char silent[200] = "";
    unsigned voters = 0, answering = 0;
    peer_foreach (p, n) {
        uint64_t id = p->member->id;
        bool votes = in_the_end ? stays(n, p, leaves) : node_votes(n, id) && id != leaves;
        if (!votes && id != joins) {
            continue;
        }
        voters++;
        if (reconcile_answers(n, p->member->id)) {
            answering++;
        } else {
            size_t len = strlen(silent);
            snprintf(silent + len, sizeof silent - len, "%s'%s'", len != 0 ? ", " : "",
                     p->member->name);
        }
    }
    if (voters == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 NOT_ENOUGH ": no voter would be left");
    }
    return answering > voters / 2
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   NOT_ENOUGH ": %u of %u voters would be needed, and there is no "
                                              "answer from %s",
                                   voters / 2 + 1, voters, silent);
}

int reconcile_check_majority(struct chassis_consensus *n, uint64_t joins, uint64_t leaves,
                             struct chassis_error *err)
{
    int rc = check_voters(n, joins, leaves, true, err);
    return rc != 0 ? rc : check_voters(n, joins, leaves, false, err);
}

int reconcile_check_move(struct chassis_consensus *n, uint64_t id, struct chassis_error *err)
{
    unsigned others = 0;
    peer_foreach (p, n) {
        others += stays(n, p, id) && reconcile_answers(n, p->member->id);
    }
    return others > node_voters(n) / 2
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   NOT_ENOUGH ": %u other voters must answer while '%s' moves, and "
                                              "%u do",
                                   node_voters(n) / 2 + 1, peer_find(n, id)->member->name, others);
}

/* A new leader has heard nobody yet, and a broken connection may be back at once. Any message
 * counts: a member whose disk is slow or full answers no append, but serves what it holds. */
static bool is_gone(struct chassis_consensus *n, uint64_t id)
{
    const struct peer *p = peer_find(n, id);
    uint64_t since_ns = p->contact.heard_ns > n->elected_ns ? p->contact.heard_ns : n->elected_ns;
    return id != n->identity.id && (p->refused || node_now(n) - since_ns >= election_ns(n));
}

int reconcile_check_removal(struct chassis_consensus *n, uint64_t id, uint64_t index,
                            struct chassis_error *err)
{
    if (!node_votes(n, id)) {
        return 0;
    }
    int rc = reconcile_check_majority(n, 0, id, err);
    if (rc != 0 || n->o.machine->ops->missing == NULL || is_gone(n, id)) {
        return rc;
    }
    peer_foreach (p, n) {
        if (stays(n, p, id) && (p->member->missing != 0 || p->report.index < index)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     NOT_ENOUGH ": '%s' is not known to be complete, so '%s' may "
                                                "hold data that is needed",
                                     p->member->name, peer_find(n, id)->member->name);
        }
    }
    return 0;
}

/* --- choosing a step --------------------------------------------------------------------------- */

enum step_kind {
    STEP_NONE,
    STEP_HAND_OVER, /* the leader itself is to be removed */
    STEP_LEAVE,     /* configuration: without the member */
    STEP_LEARN,     /* configuration: with it as a learner */
    STEP_VOTE,      /* configuration: with it as a voter */
    STEP_DROP,      /* table: without its row */
    STEP_STARTED,   /* table: it has connected */
    STEP_RENAME,    /* table: the only member takes the name and address that it was given */
};
struct step {
    enum step_kind kind;
    uint64_t id;
};

/* A member that answers gets a moment to finish its calls. */
static bool drained(struct chassis_consensus *n, struct peer *p)
{
    p->report.awaited_ns = p->report.awaited_ns != 0 ? p->report.awaited_ns : node_now(n);
    return p->report.drained || !reconcile_answers(n, p->member->id) ||
           node_now(n) - p->report.awaited_ns >= 2 * election_ns(n);
}

static enum step_kind step_to_remove(struct chassis_consensus *n, struct peer *p)
{
    uint64_t id = p->member->id;
    if (!configuration_has(n, id)) {
        return STEP_DROP;
    }
    if (id == n->identity.id) {
        return node_now(n) >= n->members.hand_over_ns ? STEP_HAND_OVER : STEP_NONE;
    }
    return drained(n, p) && reconcile_check_removal(n, id, 0, NULL) == 0 ? STEP_LEAVE : STEP_NONE;
}

static bool renamed(const struct chassis_consensus *n)
{
    const struct chassis_consensus_member *own = &n->members.configured;
    return node_alone(n) && own->name[0] != '\0' &&
           (strcmp(own->name, n->self->name) != 0 || strcmp(own->address, n->self->address) != 0);
}

static enum step_kind step_of(struct chassis_consensus *n, const struct member_row *row)
{
    struct peer *p = peer_find(n, row->id);
    if (row->wanted == MEMBER_REMOVED) {
        return step_to_remove(n, p);
    }
    if (!configuration_has(n, row->id)) {
        return STEP_LEARN;
    }
    if (!row->started) {
        return p->up && !p->refused ? STEP_STARTED : STEP_NONE;
    }
    if (row->wanted == MEMBER_VOTER && !node_votes(n, row->id) && reconcile_in_step(n, p) &&
        reconcile_check_majority(n, row->id, 0, NULL) == 0) {
        return STEP_VOTE;
    }
    return renamed(n) ? STEP_RENAME : STEP_NONE;
}

static struct step next_step(struct chassis_consensus *n)
{
    const struct member_table *table = &n->members.table;
    for (unsigned i = 0; table->revision != 0 && i < table->n; i++) {
        enum step_kind kind = step_of(n, &table->rows[i]);
        if (kind != STEP_NONE) {
            return (struct step){kind, table->rows[i].id};
        }
    }
    return (struct step){STEP_NONE, 0};
}

/* --- taking it --------------------------------------------------------------------------------- */

/* Alone: libraft goes wrong if a configuration is among other entries. */
static bool submit(struct chassis_consensus *n, enum raft_entry_type type,
                   struct chassis_buf *bytes)
{
    n->entries[0] = (struct raft_entry){
        .term = n->term, .type = type, .buf = {bytes->data, bytes->len}, .batch = bytes->data};
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = n->entries, .n = 1}};
    int rc = core_step(n, &event);
    chassis_buf_fini(bytes);
    if (rc == 0) {
        n->members.busy_index = n->last_index;
    }
    return rc == 0;
}

void reconcile_submit(struct chassis_consensus *n, struct member_table *table)
{
    struct chassis_buf command = {0}, bytes = {0};
    table->revision++;
    member_table_encode(table, &command);
    envelope_encode(&bytes, &(struct envelope){.kind = ENVELOPE_MEMBERS,
                                               .time_ns = clocks_entry_time(n),
                                               .command = chassis_buf_view(&command)});
    chassis_buf_fini(&command);
    (void)submit(n, RAFT_COMMAND, &bytes);
}

bool reconcile_submit_barrier(struct chassis_consensus *n)
{
    struct chassis_buf bytes = {0};
    chassis_buf_append_le64(&bytes, 0);
    return submit(n, RAFT_BARRIER, &bytes);
}

static void change_table(struct chassis_consensus *n, struct step step)
{
    struct member_table table = n->members.table;
    struct member_row *row = member_table_edit(&table, step.id);
    if (step.kind == STEP_STARTED) {
        row->started = true;
        row->incarnation = identity_incarnation(peer_find(n, step.id)->boot);
    } else if (step.kind == STEP_RENAME) {
        memcpy(row->name, n->members.configured.name, sizeof row->name);
        memcpy(row->address, n->members.configured.address, sizeof row->address);
    } else {
        member_table_drop(&table, step.id);
    }
    reconcile_submit(n, &table);
}

static void change_configuration(struct chassis_consensus *n, uint64_t id,
                                 enum configuration_role role, const char *what)
{
    struct chassis_buf bytes = {0};
    configuration_encode_with(n, id, role, &bytes);
    if (submit(n, RAFT_CHANGE, &bytes)) {
        chassis_log_info(n->log, what, chassis_f_u64("id", id),
                         chassis_f_str("peer", peer_find(n, id)->member->name),
                         chassis_f_u64("index", n->last_index));
        chassis_counter_add(n->metrics.changes, 1);
    }
}

static void handed_over(int status, const char *text, void *data)
{
}

void reconcile_hand_over(struct chassis_consensus *n, const char *why)
{
    if (node_now(n) >= n->members.hand_over_ns) {
        n->members.hand_over_ns = node_now(n) + election_ns(n);
        chassis_log_info(n->log, "handing over leadership", chassis_f_str("why", why));
        chassis_consensus_transfer(n, 0, handed_over, NULL);
    }
}

static void take_step(struct chassis_consensus *n, struct step step)
{
    switch (step.kind) {
    case STEP_HAND_OVER:
        reconcile_hand_over(n, "this node is being removed");
        return;
    case STEP_LEAVE:
        change_configuration(n, step.id, CONFIGURATION_ABSENT, "a member leaves");
        return;
    case STEP_LEARN:
        change_configuration(n, step.id, CONFIGURATION_LEARNER, "a member becomes a learner");
        return;
    case STEP_VOTE:
        change_configuration(n, step.id, CONFIGURATION_VOTER, "a learner becomes a voter");
        return;
    case STEP_DROP:
    case STEP_STARTED:
    case STEP_RENAME:
        change_table(n, step);
        return;
    case STEP_NONE:
        return;
    }
}

/* Whether everything that concerns members is applied, and an entry of this term is committed. */
static bool settle(struct chassis_consensus *n)
{
    if (n->members.barrier_term != n->term) {
        n->members.busy_index = n->last_index;
        if (!(n->o.injected & CHASSIS_INJECTED_NO_BARRIER) && !reconcile_submit_barrier(n)) {
            return false;
        }
        n->members.barrier_term = n->term;
    }
    node_want_applied(n, n->members.busy_index);
    if (n->applied < n->members.busy_index) {
        return false;
    }
    members_adopt(n);
    /* The file tells the next start that there may be learners: see configuration_after_step. */
    return n->raft.configuration_uncommitted_index == 0 && !n->members.unsaved;
}

bool reconcile_iterate(struct chassis_consensus *n, bool wanted)
{
    if (n->role != RAFT_LEADER || n->closing || n->stalled != NULL ||
        raft_transferee(&n->raft) != 0 || (!wanted && next_step(n).kind == STEP_NONE) ||
        !settle(n)) {
        return false;
    }
    struct step step = next_step(n);
    take_step(n, step);
    return step.kind == STEP_NONE;
}
