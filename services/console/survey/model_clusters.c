/* Findings about clusters and their nodes. */
#include <inttypes.h>
#include <string.h>

#include "judge.h"

enum { STORE_WARNING_PERCENT = 80, STORE_ERROR_PERCENT = 90 };

bool judge_node_is_lost(const struct survey_node *node)
{
    return !node->connected && !node->unstarted && !node->removing;
}

const char *judge_cluster_command(struct judge *j, const struct survey_cluster *c)
{
    return strcmp(c->service, "blueprint") == 0
               ? "dctl cluster status"
               : JUDGE_TEXT(j, "dctl cluster status --service %s", judge_word(j, c->service));
}

/* ---- nodes ---- */

static const struct survey_node *find_node(const struct survey_cluster *c, const char *name)
{
    for (size_t i = 0; c != NULL && i < c->n_nodes; i++) {
        if (strcmp(c->nodes[i].name, name) == 0) {
            return &c->nodes[i];
        }
    }
    return NULL;
}

const struct survey_cluster *judge_find_cluster(const struct survey_facts *f, const char *service)
{
    for (size_t i = 0; f != NULL && i < f->n_clusters; i++) {
        if (strcmp(f->clusters[i].service, service) == 0) {
            return &f->clusters[i];
        }
    }
    return NULL;
}

static bool has_leader(const struct survey_cluster *c)
{
    return c->leader[0] != '\0';
}

/* A learner stands still while it receives a checkpoint. */
bool judge_node_is_behind(const struct survey_cluster *c, const struct survey_node *node)
{
    const struct survey_node *leader = find_node(c, c->leader);
    return node->connected && !node->learner && leader != NULL && node->applied < leader->applied;
}

static bool stands_still(const struct judge *j, const struct survey_cluster *c,
                         const struct survey_node *node)
{
    const struct survey_cluster *before = judge_find_cluster(j->before, c->service);
    const struct survey_node *was = find_node(before, node->name);
    return was != NULL && judge_node_is_behind(before, was) && judge_node_is_behind(c, node) &&
           was->applied == node->applied;
}

static void judge_store(struct judge *j, struct survey_finding f, const char *id, const char *who,
                        const struct survey_node *n)
{
    double percent = n->store_limit_bytes != 0
                         ? 100 * (double)n->store_used_bytes / (double)n->store_limit_bytes
                         : 0;
    if (percent > STORE_WARNING_PERCENT) {
        f.id = JUDGE_TEXT(j, "store-full/%s", id);
        f.error = percent >= STORE_ERROR_PERCENT;
        f.text = JUDGE_TEXT(j, "The store of %s is %.0f %% full", who, percent);
        f.reason =
            JUDGE_TEXT(j, "%s of %s; writes are refused from 90 %%",
                       judge_size(j, n->store_used_bytes), judge_size(j, n->store_limit_bytes));
        f.advice = "Delete data, or raise raft.store_size and restart the node.";
        judge_add(j, f);
    }
}

static void describe_loss(struct judge *j, const struct survey_cluster *c,
                          const struct survey_node *n, struct survey_finding *f)
{
    f->text = JUDGE_TEXT(j, "Node %s of %s %s", n->name, c->service,
                         n->presence == SURVEY_EMPTY ? "has lost its data" : "is not connected");
    if (n->other_cluster != NULL) {
        f->text =
            JUDGE_TEXT(j, "There are two clusters of %s: node %s was restored or has lost its data",
                       c->service, n->name);
        f->reason = JUDGE_TEXT(j, "it runs at %s in cluster %s", n->address, n->other_cluster);
        f->advice = "If it was restored, stop the other nodes. If not, stop it, and put its data "
                    "directory back or replace it.";
    } else if (n->presence == SURVEY_EMPTY) {
        f->reason = JUDGE_TEXT(j, "it runs at %s without the data of its cluster", n->address);
        f->advice = "Stop it. Put its data directory back, or remove it from the cluster and add "
                    "it again.";
    } else if (n->presence == SURVEY_RUNS) {
        f->reason = JUDGE_TEXT(j, "it runs at %s", n->address);
        f->advice = "Its log says whether the others refuse it. If not, check the network between "
                    "them.";
    } else {
        f->reason = JUDGE_TEXT(j, "its address is %s", n->address);
        f->advice = find_node(c, c->leader) != NULL
                        ? "Start it. If it is gone for good, remove it from the cluster."
                        : "Start it.";
    }
}

static void judge_node(struct judge *j, const struct survey_cluster *c, const struct survey_node *n)
{
    const char *id = JUDGE_TEXT(j, "%s/%s", c->service, n->name);
    const char *who =
        c->n_nodes == 1 ? c->service : JUDGE_TEXT(j, "node %s of %s", n->name, c->service);
    struct survey_finding f = {.address = "#/cluster", .command = judge_cluster_command(j, c)};
    if (n->connected) {
        judge_store(j, f, id, who, n);
    }
    if (n->presence == SURVEY_WAITS) {
        f.id = JUDGE_TEXT(j, "node-waits/%s", id);
        f.error = true;
        f.text = JUDGE_TEXT(j, "Node %s of %s waits to join its cluster", n->name, c->service);
        f.reason = n->problems;
        f.advice = "It goes on by itself when the cause is gone.";
    } else if (judge_node_is_lost(n) && !judge_is_on_dead_machine(j, n->address)) {
        f.id = JUDGE_TEXT(j, "node-down/%s", id);
        f.error = true;
        describe_loss(j, c, n, &f);
    } else if (n->unstarted && !n->connected) {
        f.id = JUDGE_TEXT(j, "node-unstarted/%s", id);
        f.text = JUDGE_TEXT(j, "Node %s of %s was added and has not started", n->name, c->service);
        f.advice = "Let it join, or remove it from the cluster.";
    } else if (stands_still(j, c, n)) {
        f.id = JUDGE_TEXT(j, "node-stalled/%s", id);
        f.error = true;
        f.text = JUDGE_TEXT(j, "Node %s of %s applies no changes", n->name, c->service);
        f.reason = JUDGE_TEXT(j, "it has applied log index %" PRIu64 ", the leader is at %" PRIu64,
                              n->applied, find_node(c, c->leader)->applied);
        f.advice = "Check its disk and read its log.";
    }
    if (f.id != NULL) {
        judge_add(j, f);
    }
}

static void judge_cluster(struct judge *j, const struct survey_cluster *c)
{
    size_t connected = 0;
    for (size_t i = 0; i < c->n_nodes; i++) {
        judge_node(j, c, &c->nodes[i]);
        connected += c->nodes[i].connected;
    }
    if (!has_leader(c)) {
        judge_add(j,
                  (struct survey_finding){
                      .id = JUDGE_TEXT(j, "no-leader/%s", c->service),
                      .error = true,
                      .text = JUDGE_TEXT(j, "The cluster of %s has no leader", c->service),
                      .reason = JUDGE_TEXT(j, "nodes connected: %zu of %zu", connected, c->n_nodes),
                      .address = "#/cluster",
                      .command = judge_cluster_command(j, c),
                      .advice = "Bring a majority of its nodes back. If they are lost, see "
                                "\"A lost majority\" in docs/guide/recovery.md."});
    }
}

void judge_clusters(struct judge *j)
{
    for (size_t i = 0; i < j->facts->n_clusters; i++) {
        judge_cluster(j, &j->facts->clusters[i]);
    }
}

/* Whether a finding says that this part of the platform does not work. */
static bool is_down(const struct judge *j, const char *service)
{
    const struct survey_facts *f = j->facts;
    const struct survey_cluster *c = judge_find_cluster(f, service);
    if (c != NULL) {
        return !has_leader(c);
    }
    bool missed = false;
    for (size_t i = 0; i < f->n_departures; i++) {
        missed |= strcmp(f->departures[i].name, service) == 0 &&
                  judge_age_ns(j, f->departures[i].time_ns) < SURVEY_DAY_NS;
    }
    for (const struct survey_process *p = f->processes; p != f->processes + f->n_processes; p++) {
        if (strcmp(p->name, service) != 0) {
            continue;
        }
        if (p->reply != SURVEY_SILENT && p->registration != SURVEY_EXPIRED) {
            return false;
        }
        missed = true;
    }
    return missed;
}

/* Returns the causes of `p` that the finding about a failing source or reaction reports. */
static unsigned find_connector_causes(const struct judge *j, const struct survey_process *p)
{
    unsigned causes = 0;
    for (size_t i = 0; i < j->facts->n_connectors; i++) {
        const struct survey_connector *c = &j->facts->connectors[i];
        causes |= c->failing ? SURVEY_CAUSE_CONNECTOR : 0;
        causes |= judge_delays_timers(j, c, p) ? SURVEY_CAUSE_TIMERS : 0;
    }
    return causes;
}

/* Whether each of its failing checks follows from another finding. */
static bool has_known_causes(const struct judge *j, const struct survey_process *p)
{
    if (p->causes == 0 || (p->causes & SURVEY_CAUSE_OWN) != 0 || p->denied) {
        return false;
    }
    unsigned known = (is_down(j, "blueprint") ? SURVEY_CAUSE_BLUEPRINT : 0) |
                     (is_down(j, "catalyst") ? SURVEY_CAUSE_CATALYST : 0) |
                     (judge_is_on_full_disk(j, p->address) ? SURVEY_CAUSE_DISK : 0) |
                     find_connector_causes(j, p);
    return (p->causes & ~known) == 0;
}

bool judge_is_explained(const struct judge *j, const struct survey_process *p)
{
    const struct survey_cluster *c = judge_find_cluster(j->facts, p->name);
    bool explained = judge_is_on_dead_machine(j, p->address) || (c != NULL && !has_leader(c));
    for (size_t i = 0; c != NULL && i < c->n_nodes && !explained; i++) {
        explained = !c->nodes[i].connected && strcmp(c->nodes[i].address, p->address) == 0;
    }
    return explained || has_known_causes(j, p) || judge_repeats_wrong_clock(j, p);
}
