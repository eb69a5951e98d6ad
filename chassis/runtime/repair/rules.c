#include "runtime/repair/rules.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <chassis/error.h>

typedef Draft__Cluster__V1__NodeStatus node_row;
typedef Draft__Cluster__V1__StatusResponse cluster_status;
#define ROLE(name)       DRAFT__CLUSTER__V1__ROLE__ROLE_##name
#define JOIN_STATE(name) DRAFT__CLUSTER__V1__JOIN_STATE__JOIN_STATE_##name

enum {
    MEMBER_LIST_INDEX = 1, /* the first entry, which each founder writes by itself */
    IN_STEP_ENTRIES = 4096,
    NS_PER_MS = 1000000,
};

/* Returns true, so that a condition can end with it. */
static CHASSIS_PRINTF(2, 3) bool waits(struct join_decision *d, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(d->reason, sizeof d->reason, format, arguments);
    va_end(arguments);
    d->action = JOIN_WAIT;
    return true;
}

static const node_row *row_named(const cluster_status *status, const char *name)
{
    for (size_t i = 0; status != NULL && i < status->n_nodes; i++) {
        if (strcmp(status->nodes[i]->name, name) == 0) {
            return status->nodes[i];
        }
    }
    return NULL;
}

const node_row *join_own_row(const struct join_answer *answer)
{
    return row_named(answer->status, answer->name);
}

/* --- what an answer says --- */

enum peer_kind {
    PEER_SILENT,
    PEER_STRANGER, /* another service or another node has that address, or it runs alone */
    PEER_STARTING, /* it shows no log yet */
    PEER_WAITING,  /* it is no member, and would not found */
    PEER_EMPTY,    /* it would found */
    PEER_FOUNDER,  /* it has founded with this node's list, and no leader has written anything */
    PEER_MEMBER,
};

static enum peer_kind kind_of(const struct join_self *self, const struct join_answer *a)
{
    const node_row *own = join_own_row(a);
    if (a->status == NULL) {
        return PEER_SILENT;
    }
    if (own == NULL || strcmp(a->status->service, self->service) != 0) {
        return PEER_STRANGER;
    }
    if (own->join_state != JOIN_STATE(UNSPECIFIED)) {
        return own->join_state == JOIN_STATE(EMPTY) ? PEER_EMPTY : PEER_WAITING;
    }
    if (a->status->cluster_id[0] == '\0') {
        return PEER_STRANGER;
    }
    if (own->role == ROLE(STARTING)) {
        return PEER_STARTING;
    }
    bool founder = a->listed && strcmp(a->status->cluster_id, self->founding_id) == 0 &&
                   own->id <= self->n_listed && own->last_index <= MEMBER_LIST_INDEX;
    return founder ? PEER_FOUNDER : PEER_MEMBER;
}

static const struct join_answer *first_of_kind(const struct join_self *self,
                                               const struct join_answer *answers, unsigned n,
                                               enum peer_kind kind)
{
    for (const struct join_answer *a = answers; a != answers + n; a++) {
        if (kind_of(self, a) == kind) {
            return a;
        }
    }
    return NULL;
}

const struct join_answer *join_find_not_waiting(const char *service,
                                                const struct join_answer *answers, unsigned n)
{
    const struct join_self self = {.service = service, .founding_id = ""};
    for (const struct join_answer *a = answers; a != answers + n; a++) {
        enum peer_kind kind = kind_of(&self, a);
        if (kind != PEER_SILENT && kind != PEER_WAITING && kind != PEER_EMPTY) {
            return a;
        }
    }
    return first_of_kind(&self, answers, n, PEER_SILENT);
}

/* --- founding --- */

static bool may_have_data(const struct join_self *self, const struct join_answer *a,
                          struct join_decision *d)
{
    enum peer_kind kind = kind_of(self, a);
    if (kind == PEER_SILENT) {
        return waits(d, "'%s' at %s does not answer: %.160s", a->name, a->address, a->failure);
    }
    if (kind == PEER_STRANGER) {
        return waits(d, "what answers at %s is not the node '%s' of a replicated %s", a->address,
                     a->name, self->service);
    }
    return kind == PEER_STARTING && waits(d, "'%s' is starting", a->name);
}

static bool would_not_found(const struct join_self *self, const struct join_answer *a,
                            struct join_decision *d)
{
    if (kind_of(self, a) == PEER_WAITING) {
        return waits(d, "'%s' founds no cluster: its log says why", a->name);
    }
    return strcmp(a->status->cluster_id, self->founding_id) != 0 &&
           waits(d, "'%s' has other raft.members or another cluster secret", a->name);
}

static bool may_not_found(const struct join_self *self, bool has_founder, struct join_decision *d)
{
    static const char none[] = "no member of its cluster answers";
    if (self->data != JOIN_DATA_NONE || self->begun_in[0] != '\0') {
        return waits(d, "%s", none);
    }
    if (self->failed_restore[0] != '\0') {
        return waits(d, "%s", self->failed_restore);
    }
    if (!self->new_cluster) {
        return waits(d, "%s, and raft.new_cluster is false", none);
    }
    if (!self->listed) {
        return waits(d, "the nodes of raft.members have no cluster yet");
    }
    if (self->unlisted[0] != '\0') {
        return waits(d, "it founds no cluster, because one has the member '%s'", self->unlisted);
    }
    if (self->dialed && !has_founder) {
        return waits(d, "it founds no cluster, because one dials it as its member");
    }
    return self->n_listed > 1 && self->founding_id[0] == '\0' &&
           waits(d, "it has no cluster secret: provide the file of raft.secret_file");
}

/* Founds only if every listed node says that it is empty, and nothing points to another member. An
 * empty node looks the same before its first start and after the loss of its disk, so silence proves
 * nothing. A member that is not listed shows itself only by dialing, which the quiet time allows for.
 * A founder has waited for that already.
 *
 * A node offers to found only when it has reached all others. So if it misses the founding, it knows
 * that its member never had data. */
static void decide_founding(const struct join_self *self, const struct join_answer *answers,
                            unsigned n, struct join_decision *d)
{
    bool has_founder = first_of_kind(self, answers, n, PEER_FOUNDER) != NULL;
    if (may_not_found(self, has_founder, d)) {
        const struct join_answer *silent = first_of_kind(self, answers, n, PEER_SILENT);
        size_t len = strlen(d->reason);
        if (silent != NULL) {
            snprintf(d->reason + len, sizeof d->reason - len, " ('%s' at %s: %.120s)", silent->name,
                     silent->address, silent->failure);
        }
        return;
    }
    for (const struct join_answer *a = answers; a != answers + n; a++) {
        if (a->listed && may_have_data(self, a, d)) {
            return;
        }
    }
    d->would_found = true;
    for (const struct join_answer *a = answers; a != answers + n; a++) {
        if (a->listed && would_not_found(self, a, d)) {
            return;
        }
    }
    d->all_empty = true;
    d->action = JOIN_FOUND;
    if (!has_founder && self->empty_ms < JOIN_QUIET_MS) {
        waits(d, "it founds a cluster unless one dials it within %d s", JOIN_QUIET_MS / 1000);
    }
}

/* --- entering --- */

/* Sets the leader, whose own answer is the only one that is sure to be current. */
static bool lacks_leader(const struct join_self *self, const struct join_answer *answers,
                         unsigned n, const struct join_answer *member, struct join_decision *d)
{
    const char *id = member->status->cluster_id;
    for (const struct join_answer *a = answers; a != answers + n; a++) {
        if (kind_of(self, a) != PEER_MEMBER) {
            continue;
        }
        if (strcmp(a->status->cluster_id, id) != 0) {
            return waits(d, "'%s' and '%s' belong to different clusters: stop the wrong one",
                         member->name, a->name);
        }
        const node_row *own = join_own_row(a);
        if (own->role == ROLE(LEADER) &&
            (d->leader == NULL || own->term > join_own_row(d->leader)->term)) {
            d->leader = a;
        }
    }
    if (self->cluster_id[0] != '\0' && strcmp(self->cluster_id, id) != 0) {
        return waits(d,
                     "its data are of another cluster than those of '%s': move them away if they "
                     "are not needed",
                     member->name);
    }
    return d->leader == NULL &&
           waits(d,
                 "'%s' has a cluster, but no leader answers: start the other members, or after "
                 "the loss of a majority run --recover on a survivor",
                 member->name);
}

static bool is_in_step(const node_row *row, const node_row *leader)
{
    return row->connected && row->term == leader->term &&
           (row->role == ROLE(FOLLOWER) || row->role == ROLE(LEADER));
}

/* Without the former member, the voters that are left must hold every acknowledged write. A majority
 * has the whole log. What a service keeps outside the log is there only if they are complete. */
static bool others_fall_short(struct join_decision *d)
{
    const cluster_status *status = d->leader->status;
    const node_row *leader = join_own_row(d->leader);
    size_t voters = 0, in_step = 0;
    for (size_t i = 0; i < status->n_nodes; i++) {
        const node_row *row = status->nodes[i];
        voters += !row->learner;
        if (row->learner || !is_in_step(row, leader)) {
            continue;
        }
        in_step++;
        if (row->missing != 0) {
            return waits(d, "'%s' is not complete, so the former member may hold what it lacks",
                         row->name);
        }
        if (row->state_disputed) {
            return waits(d, "the other members have different states: see dctl cluster verify");
        }
    }
    return in_step <= voters / 2 &&
           waits(d, "%zu of %zu voters follow the leader, and that is no majority", in_step,
                 voters);
}

/* A learner that is catching up is waited for. A change that stands still must not block for good. */
static bool another_change_runs(const struct join_self *self, struct join_decision *d)
{
    const cluster_status *status = d->leader->status;
    uint64_t commit = join_own_row(d->leader)->commit, turn_ms = JOIN_SILENT_MS;
    for (size_t i = 0; i < status->n_nodes; i++) {
        const node_row *row = status->nodes[i];
        bool joins = row->learner && !row->stays_learner;
        bool behind = row->missing != 0 || row->applied + IN_STEP_ENTRIES < commit;
        if (row != d->former && ((joins && row->connected && behind) ||
                                 ((joins || row->removing) && self->silent_ms < JOIN_STALE_MS))) {
            return waits(d, "'%s' is being %s first", row->name,
                         row->removing ? "removed" : "added");
        }
        turn_ms += !row->connected && !row->learner && row->id < d->former->id ? JOIN_TURN_MS : 0;
    }
    return self->silent_ms < turn_ms && waits(d, "it is about to replace its former member");
}

static bool former_is_heard(const struct join_self *self, const struct join_answer *answers,
                            unsigned n, struct join_decision *d)
{
    for (const struct join_answer *a = answers; a != answers + n; a++) {
        const node_row *row = row_named(a->status, self->name);
        if (kind_of(self, a) == PEER_MEMBER && row != NULL && row->connected) {
            return waits(d, "'%s' is still connected to a member of this node's name", a->name);
        }
    }
    return false;
}

static bool may_not_replace(const struct join_self *self, bool begun, struct join_decision *d)
{
    if (d->former->removing) {
        return waits(d, "its former member is being removed");
    }
    if (d->former->unstarted && !begun && self->silent_ms < JOIN_STALE_MS) {
        return waits(d, "a member of its name was added, and --join may be about to run");
    }
    if (others_fall_short(d)) {
        return true;
    }
    if (self->data != JOIN_DATA_NONE && !self->has_room) {
        return waits(d, "its disk has no room for a second copy of its data: make room");
    }
    if (self->pause_ms != 0 && !begun) {
        return waits(d,
                     "it was repaired lately, and waits %llu min more (raft.repair_pause): check "
                     "its disk",
                     (unsigned long long)((self->pause_ms + 59999) / 60000));
    }
    return another_change_runs(self, d);
}

/* A node without a member joins only if it is new and raft.members leads it there, or if it has
 * removed that member itself. Otherwise an operator has, and that stands. */
static void decide_without_former(const struct join_self *self, bool begun, struct join_decision *d)
{
    if (!begun && self->data != JOIN_DATA_NONE) {
        d->action = JOIN_GIVE_UP;
    } else if (!begun && self->n_listed == 0) {
        waits(d, "its cluster has no member '%s' any more", self->name);
    } else if (!begun && strncmp(self->address, "localhost:", 10) == 0 &&
               strncmp(d->leader->address, "localhost:", 10) != 0) {
        waits(d, "the other members could not dial it at %s: set raft.host", self->address);
    }
}

static void decide_entering(const struct join_self *self, const struct join_answer *answers,
                            unsigned n, const struct join_answer *member, struct join_decision *d)
{
    if (lacks_leader(self, answers, n, member, d)) {
        return;
    }
    bool begun = strcmp(self->begun_in, member->status->cluster_id) == 0;
    d->action = JOIN_ENTER;
    d->former = row_named(d->leader->status, self->name);
    if (d->former == NULL) {
        decide_without_former(self, begun, d);
        return;
    }
    if (strcmp(d->former->peer_address, self->address) != 0 && d->former->id != self->dialed_id) {
        waits(d, "the member of its name is at %s, not at %s: use dctl cluster update or remove",
              d->former->peer_address, self->address);
        return;
    }
    d->former_silent = !former_is_heard(self, answers, n, d);
    if (d->former_silent) {
        (void)may_not_replace(self, begun, d);
    }
}

struct join_decision join_decide(const struct join_self *self, const struct join_answer *answers,
                                 unsigned n)
{
    struct join_decision d = {.action = JOIN_WAIT};
    const struct join_answer *member = first_of_kind(self, answers, n, PEER_MEMBER);
    if (self->unmounted[0] != '\0') {
        waits(&d, "'%s' of /etc/fstab is not mounted", self->unmounted);
    } else if (member != NULL) {
        decide_entering(self, answers, n, member, &d);
    } else {
        decide_founding(self, answers, n, &d);
    }
    return d;
}

/* The pause is over when either clock says so. The monotonic one cannot be set, and since another
 * boot at least the uptime has passed. So a wrong wall clock can shorten a pause, but not prolong it. */
uint64_t join_pause_left_ms(const struct join_moment *then, const struct join_moment *now,
                            uint64_t pause_ms)
{
    if (then->boot_id[0] == '\0') {
        return 0;
    }
    bool same_boot =
        strcmp(then->boot_id, now->boot_id) == 0 && then->monotonic_ns <= now->monotonic_ns;
    uint64_t by_uptime = now->monotonic_ns - (same_boot ? then->monotonic_ns : 0);
    uint64_t by_wall =
        now->wall_ns > then->wall_ns ? (uint64_t)now->wall_ns - (uint64_t)then->wall_ns : 0;
    uint64_t passed_ms = (by_uptime > by_wall ? by_uptime : by_wall) / NS_PER_MS;
    return passed_ms < pause_ms ? pause_ms - passed_ms : 0;
}
