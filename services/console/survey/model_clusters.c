/* Findings about machines, clusters and their nodes. */
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "base/host_port.h"
#include "judge.h"

enum { STORE_WARNING_PERCENT = 80, STORE_ERROR_PERCENT = 90 };

static bool is_on(const char *address, const char *host)
{
    struct host_port parts;
    return host_port_split(chassis_view_str(address), &parts) && strcasecmp(parts.host, host) == 0;
}

static bool is_on_dead_machine(const struct judge *j, const char *address)
{
    const char *const *hosts = (const void *)j->dead_hosts.data;
    bool found = false;
    for (size_t i = 0; i < j->dead_hosts.len / sizeof *hosts && !found; i++) {
        found = is_on(address, hosts[i]);
    }
    return found;
}

static bool is_lost(const struct survey_node *node)
{
    return !node->connected && !node->unstarted && !node->removing;
}

static const char *status_command(struct judge *j, const struct survey_cluster *c)
{
    return strcmp(c->service, "blueprint") == 0
               ? "dctl cluster status"
               : JUDGE_TEXT(j, "dctl cluster status --service %s", judge_word(j, c->service));
}

/* ---- machines ---- */

/* A machine is dead if nothing answers there, and Blueprint's leader has found that it does not, or
 * nodes of two clusters are lost with it. */
static void judge_machine(struct judge *j, const char *name, const char *host)
{
    const struct survey_facts *f = j->facts;
    const char *services = NULL;
    unsigned n_lost = 0;
    bool alive = false, probed = false;
    for (size_t i = 0; i < f->n_clusters; i++) {
        for (size_t k = 0; k < f->clusters[i].n_nodes; k++) {
            const struct survey_node *node = &f->clusters[i].nodes[k];
            alive |= node->connected && is_on(node->address, host);
            n_lost += is_lost(node) && is_on(node->address, host);
        }
    }
    for (size_t i = 0; i < f->n_processes; i++) {
        const struct survey_process *p = &f->processes[i];
        if (is_on(p->address, host)) {
            alive |= p->reply == SURVEY_ANSWERED || p->reply == SURVEY_OLDER ||
                     p->reply == SURVEY_DENIED;
            probed |= p->host_lost;
            services = judge_list(j, services, p->name);
        }
    }
    if (alive || (!probed && n_lost < 2)) {
        return;
    }
    host = JUDGE_TEXT(j, "%s", host);
    chassis_buf_append(&j->dead_hosts, &host, sizeof host);
    judge_add(j, (struct survey_finding){
                     .id = JUDGE_TEXT(j, "machine-down/%s", name),
                     .error = true,
                     .text = JUDGE_TEXT(j, "Machine %s (%s) does not answer", name, host),
                     .reason = services != NULL ? JUDGE_TEXT(j, "it ran %s", services) : NULL,
                     .address = "#/cluster",
                     .command = "dctl machine list",
                     .advice = "Start it. If it is gone for good, remove it and add another."});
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

static const struct survey_cluster *find_cluster(const struct survey_facts *f, const char *service)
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
    const struct survey_cluster *before = find_cluster(j->before, c->service);
    const struct survey_node *was = find_node(before, node->name);
    return was != NULL && judge_node_is_behind(before, was) && judge_node_is_behind(c, node) &&
           was->applied == node->applied;
}

static void judge_space(struct judge *j, struct survey_finding f, const char *id, const char *who,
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
    if (n->disk_free_bytes / 2 < n->disk_reserve_bytes) {
        f.id = JUDGE_TEXT(j, "disk-full/%s", id);
        f.error = n->disk_free_bytes <= n->disk_reserve_bytes;
        f.text = JUDGE_TEXT(j, "The disk of %s is nearly full", who);
        f.reason =
            JUDGE_TEXT(j, "%s free; writes are refused below %s", judge_size(j, n->disk_free_bytes),
                       judge_size(j, n->disk_reserve_bytes));
        f.advice = "Free space on its file system.";
        judge_add(j, f);
    }
}

static void judge_node(struct judge *j, const struct survey_cluster *c, const struct survey_node *n)
{
    const char *id = JUDGE_TEXT(j, "%s/%s", c->service, n->name);
    const char *who =
        c->n_nodes == 1 ? c->service : JUDGE_TEXT(j, "node %s of %s", n->name, c->service);
    struct survey_finding f = {.address = "#/cluster", .command = status_command(j, c)};
    if (n->connected) {
        judge_space(j, f, id, who, n);
    }
    if (is_lost(n) && !is_on_dead_machine(j, n->address)) {
        f.id = JUDGE_TEXT(j, "node-down/%s", id);
        f.error = true;
        f.text = JUDGE_TEXT(j, "Node %s of %s is not connected", n->name, c->service);
        f.reason = JUDGE_TEXT(j, "its address is %s", n->address);
        f.advice = "Start it. If it is gone for good, remove it from the cluster.";
    } else if (n->unstarted && !n->connected) {
        f.id = JUDGE_TEXT(j, "node-unstarted/%s", id);
        f.text = JUDGE_TEXT(j, "Node %s of %s was added and has not started", n->name, c->service);
        f.advice = "Let it join, or remove it from the cluster.";
    } else if (stands_still(j, c, n)) {
        f.id = JUDGE_TEXT(j, "node-stalled/%s", id);
        f.error = true;
        f.text = JUDGE_TEXT(j, "Node %s of %s applies no changes", n->name, c->service);
        f.reason = JUDGE_TEXT(j, "it stands at %" PRIu64 ", the leader is at %" PRIu64, n->applied,
                              find_node(c, c->leader)->applied);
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
                      .command = status_command(j, c),
                      .advice = "Bring a majority of its nodes back."});
    }
}

void judge_clusters(struct judge *j)
{
    const struct survey_cluster *blueprint = find_cluster(j->facts, "blueprint");
    for (size_t i = 0; blueprint != NULL && i < blueprint->n_nodes; i++) {
        const struct survey_node *node = &blueprint->nodes[i];
        struct host_port parts;
        if (is_lost(node) && !is_on_dead_machine(j, node->address) &&
            host_port_split(chassis_view_str(node->address), &parts)) {
            judge_machine(j, node->name, parts.host);
        }
    }
    for (size_t i = 0; i < j->facts->n_clusters; i++) {
        judge_cluster(j, &j->facts->clusters[i]);
    }
}

bool judge_is_explained(const struct judge *j, const struct survey_process *p)
{
    const struct survey_cluster *c = find_cluster(j->facts, p->name);
    bool explained = is_on_dead_machine(j, p->address) || (c != NULL && !has_leader(c));
    for (size_t i = 0; c != NULL && i < c->n_nodes && !explained; i++) {
        explained = !c->nodes[i].connected && strcmp(c->nodes[i].address, p->address) == 0;
    }
    return explained;
}
