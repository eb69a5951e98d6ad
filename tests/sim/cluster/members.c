/* Operators who change the members amid the other faults, and the checks that only then apply.
 *
 * One operator adds and promotes. The other one removes and moves, so that two such changes never
 * meet. Each repeats a request until its outcome is certain, so the members at the end are known. */
#include "auth/auth.h"
#include "consensus/checkpoint/checkpoint.h"
#include "consensus/members/join.h"
#include "consensus/peers/frame.h"
#include "internal.h"

enum { RAFT_CHANGE_ENTRY = 3 };

static uint64_t dice(struct cluster *c, uint64_t n)
{
    return chassis_prng_below(&c->prng, n);
}

static uint64_t ms(uint64_t n)
{
    return n * CHASSIS_NS_PER_MS;
}

static void wrong(struct cluster *c, const struct node *node, const char *text)
{
    if (!c->config->quiet) {
        fprintf(stderr, "node %u: %s\n", node->index, text);
    }
    c->failed = true;
}

/* --- machines --- */

struct chassis_change member_to_add(struct node *node, bool learner)
{
    struct chassis_change change = {
        .kind = CHASSIS_CHANGE_ADD, .learner = learner, .ttl_s = UINT32_MAX}; /* clocks jump */
    snprintf(node->name, sizeof node->name, "m%u", ++node->c->n_named);
    snprintf(change.name, sizeof change.name, "%s", node->name);
    snprintf(change.address, sizeof change.address, "%s", node->address);
    chassis_auth_sha256(chassis_view_str(node->name), change.token_sha256);
    return change;
}

bool member_enter(struct node *node, uint64_t id, const struct member_table *table)
{
    const struct chassis_consensus_entry entry = {.disk = chassis_sim_disk(node->host),
                                                  .directory = "/data",
                                                  .id = id,
                                                  .table = table,
                                                  .secret = chassis_view_str(SIM_SECRET),
                                                  .first_boot = id << 32 | 1};
    if (chassis_consensus_enter(&entry, NULL) != 0) {
        return false;
    }
    node->id = id;
    node->state = MACHINE_MEMBER;
    return true;
}

void member_wipe(struct node *node)
{
    struct cluster *c = node->c;
    cluster_trace(c, "node %u: gets an empty disk", node->index);
    if (!node_down(node)) {
        node_crash(node, false);
    }
    stores_damage(node);
    node->id = node->checked_checkpoint = 0;
    node->state = MACHINE_SPARE;
    node->seen_voting = node->must_vote = false;
    node->host = c->workload->hosts[node->index] = chassis_sim_host_new(c->sim, "new");
    if (c->workload->wiped != NULL) {
        c->workload->wiped(c->workload, node->index);
    }
}

static void close_removed(void *data)
{
    struct node *node = data;
    if (node_up(node) && node->state == MACHINE_LEAVING) {
        node_close(node);
    }
}

void member_removed(void *data, const char *text)
{
    struct node *node = data;
    cluster_trace(node->c, "node %u: %s", node->index, text);
    if (node->state != MACHINE_LEAVING) {
        wrong(node->c, node, "it was told that it was removed");
    }
    node->c->report.faults[SIM_FAULT_TOLD]++;
    chassis_sim_at(node->c->sim, 0, close_removed, node);
}

/* --- operators --- */

static void plan(void *data);
static void send_request(void *data);

static void rest(void *data)
{
    struct operator_state *o = data;
    o->target = NULL;
    chassis_sim_at(o->c->sim, ms(dice(o->c, 2500)), plan, o);
}

static void start_joined(void *data)
{
    struct operator_state *o = data;
    if (node_down(o->target)) {
        node_start(o->target);
    }
    rest(o);
}

static void recycle(void *data)
{
    struct operator_state *o = data;
    member_wipe(o->target);
    rest(o);
}

static void move(void *data)
{
    struct operator_state *o = data;
    if (!node_down(o->target)) {
        node_crash(o->target, false);
    }
    snprintf(o->target->address, sizeof o->target->address, "%s", o->change.address);
    start_joined(o);
}

static void on_answer(const struct chassis_change_result *result, void *data)
{
    struct operator_state *o = data;
    struct cluster *c = o->c;
    int code = result->error.code;
    void (*next)(void *) = send_request;
    cluster_trace(c, "node %u: change %d: %s", o->target->index, (int)o->change.kind,
                  code == 0 ? "done" : result->error.text);
    o->at = NULL;
    if (o->change.kind == CHASSIS_CHANGE_PROMOTE) {
        o->target->must_vote = o->target->must_vote || (code == 0 && o->target->id == result->id);
        c->report.faults[SIM_FAULT_PROMOTE] += code == 0;
        next = rest;
    } else if (o->change.kind == CHASSIS_CHANGE_REMOVE &&
               (code == 0 || code == CHASSIS_NOT_FOUND)) {
        next = recycle;
    } else if (code == CHASSIS_PERMISSION_DENIED || code == CHASSIS_NOT_FOUND) {
        wrong(c, o->target, result->error.text);
    } else if (code == 0 && o->change.kind == CHASSIS_CHANGE_UPDATE) {
        next = move;
    } else if (code == 0 && o->change.kind == CHASSIS_CHANGE_ADD) {
        o->change.kind = CHASSIS_CHANGE_ENTER;
        o->change.id = result->id;
    } else if (code == 0 && member_enter(o->target, result->id, result->table)) {
        o->target->must_vote = !o->change.learner;
        next = start_joined;
    }
    chassis_sim_at(c->sim, ms(dice(c, next == recycle ? 2000 : 200)), next, o);
}

static void checkpointed(int status, uint64_t index, void *data)
{
}

static void send_request(void *data)
{
    struct operator_state *o = data;
    struct cluster *c = o->c;
    struct node *at = &c->nodes[dice(c, c->n)];
    if (!node_up(at) || !at->ready) {
        chassis_sim_at(c->sim, ms(10), send_request, o);
        return;
    }
    o->at = at;
    chassis_consensus_change(at->consensus, &o->change, ms(1000 + dice(c, 4000)), on_answer, o);
    if (dice(c, 2) == 0) {
        chassis_consensus_checkpoint(at->consensus, checkpointed, NULL);
    }
}

void members_node_down(struct cluster *c, struct node *node)
{
    for (unsigned i = 0; i < SIM_OPERATORS; i++) {
        if (c->operators[i].at == node) {
            c->operators[i].at = NULL;
            chassis_sim_at(c->sim, ms(100), send_request, &c->operators[i]);
        }
    }
}

static bool plan_growth(struct operator_state *o, struct node *node)
{
    struct cluster *c = o->c;
    if (node->state == MACHINE_SPARE) {
        o->change = member_to_add(node, dice(c, 3) == 0);
        c->report.faults[SIM_FAULT_ADD]++;
        return true;
    }
    o->change = (struct chassis_change){.kind = CHASSIS_CHANGE_PROMOTE, .id = node->id};
    return node->state == MACHINE_MEMBER && !node->must_vote;
}

/* As a careful person would: a machine is given up only while the others are known to suffice. */
static bool plan_loss(struct operator_state *o, struct node *node)
{
    struct cluster *c = o->c;
    unsigned others = 0;
    bool complete = true;
    for (unsigned i = 0; i < c->n; i++) {
        others += c->nodes[i].seen_voting && &c->nodes[i] != node;
        complete = complete && (c->nodes[i].state != MACHINE_MEMBER || c->nodes[i].seen_complete);
    }
    if (node->state != MACHINE_MEMBER || others == 0 || c->operators[0].target == node) {
        return false;
    }
    uint64_t what = others >= 2 && complete ? dice(c, 5) : 4;
    o->change = (struct chassis_change){.kind = CHASSIS_CHANGE_REMOVE, .id = node->id};
    if (what == 0) {
        o->change.kind = CHASSIS_CHANGE_UPDATE;
        snprintf(o->change.address, sizeof o->change.address, "moved%u:%u", ++c->n_named,
                 node->index + 1);
        c->report.faults[SIM_FAULT_MOVE]++;
        return true;
    }
    node->state = what <= 2 ? MACHINE_DEAD : MACHINE_LEAVING;
    node->seen_voting = false;
    c->report.faults[what <= 2 ? SIM_FAULT_DEATH : SIM_FAULT_REMOVE]++;
    if (node->state == MACHINE_DEAD && !node_down(node)) {
        node_crash(node, true);
    }
    return true;
}

static void plan(void *data)
{
    struct operator_state *o = data;
    struct cluster *c = o->c;
    struct node *node = &c->nodes[dice(c, c->n)];
    if (!c->faults) {
        return;
    }
    if (o == &c->operators[0] ? plan_growth(o, node) : plan_loss(o, node)) {
        o->target = node;
        send_request(o);
    } else {
        chassis_sim_at(c->sim, ms(100), plan, o);
    }
}

/* --- checks --- */

/* A change must not be the first entry of its term. */
static int check_message(const struct frame_message *m, void *data)
{
    static struct frame_entry entries[FRAME_ENTRIES_MAX];
    struct node *node = data;
    if (m->type != FRAME_APPEND || frame_entries(m, entries) != 0) {
        return 0;
    }
    for (uint32_t i = 0; i < m->n_entries; i++) {
        uint64_t before = i != 0 ? entries[i - 1].term : m->index_term;
        if (entries[i].type == RAFT_CHANGE_ENTRY && m->index + i != 0 &&
            before != entries[i].term) {
            wrong(node->c, node, "the members are changed before any other entry of the term");
        }
    }
    return 0;
}

void members_check_frame(struct node *node, struct chassis_view frame)
{
    CHASSIS_ASSERT(frame_decode(frame, check_message, node, NULL) == 0);
}

/* No checkpoint may lack a configuration that another one shows to be before its index. */
static void check_checkpoint(struct cluster *c, struct node *node, uint64_t index)
{
    struct checkpoint_header h;
    char path[512];
    chassis_consensus_checkpoint_path(node->consensus, path);
    if (index == node->checked_checkpoint ||
        checkpoint_load(chassis_sim_disk(node->host), path, NULL, &h, NULL) != 0) {
        return;
    }
    node->checked_checkpoint = index;
    const uint64_t own[2] = {h.index, h.configuration_index};
    for (size_t at = 0; at < c->checkpoints.len; at += sizeof own) {
        uint64_t other[2];
        memcpy(other, c->checkpoints.data + at, sizeof other);
        if ((other[1] <= own[0] && own[1] < other[1]) ||
            (own[1] <= other[0] && other[1] < own[1])) {
            wrong(c, node, "a checkpoint has an older configuration than its index");
        }
    }
    chassis_buf_append(&c->checkpoints, own, sizeof own);
    checkpoint_header_fini(&h);
}

static void look(void *data)
{
    struct cluster *c = data;
    for (unsigned i = 0; i < c->n; i++) {
        struct node *node = &c->nodes[i];
        struct chassis_consensus_status s;
        if (!node_up(node) || !node->ready) {
            continue;
        }
        chassis_consensus_status(node->consensus, &s);
        const struct chassis_consensus_member *self = chassis_consensus_member(&s, s.id);
        node->seen_complete = self->missing == 0;
        if (node->state == MACHINE_MEMBER && !self->learner && s.commit == s.last_index) {
            node->seen_voting = true;
        }
        check_checkpoint(c, node, s.checkpoint_index);
    }
    chassis_sim_at(c->sim, ms(50), look, c);
}

void members_start(struct cluster *c)
{
    look(c);
    for (unsigned i = 0; i < SIM_OPERATORS; i++) {
        c->operators[i].c = c;
        chassis_sim_at(c->sim, ms(500), plan, &c->operators[i]);
    }
}

static bool knows_all(struct cluster *c, struct node *node)
{
    struct chassis_consensus_status s;
    unsigned n = 0;
    chassis_consensus_status(node->consensus, &s);
    for (unsigned i = 0; i < c->n; i++) {
        const struct node *other = &c->nodes[i];
        const struct chassis_consensus_member *m = chassis_consensus_member(&s, other->id);
        n += other->id != 0;
        if (other->id != 0 && (m == NULL || (m->learner && other->must_vote) || m->unstarted ||
                               strcmp(m->address, other->address) != 0)) {
            return false;
        }
    }
    return s.n_members == n;
}

bool members_at_rest(void *data)
{
    struct cluster *c = data;
    if (c->operators[0].target != NULL || c->operators[1].target != NULL) {
        return false;
    }
    for (unsigned i = 0; i < c->n; i++) {
        if (c->nodes[i].id != 0 && !(node_up(&c->nodes[i]) && knows_all(c, &c->nodes[i]))) {
            return false;
        }
    }
    return true;
}
