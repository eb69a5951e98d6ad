/* Findings about machines: those that are down, their disks, and the links between them. A machine
 * is the host in the addresses of nodes and processes. */
#include <string.h>
#include <strings.h>

#include "base/host_port.h"
#include "judge.h"

/* "" if the address has none. */
static const char *host_of(const struct judge *j, const char *address)
{
    struct host_port parts;
    return host_port_split(chassis_view_str(address), &parts) ? JUDGE_TEXT(j, "%s", parts.host)
                                                              : "";
}

static bool is_on(const char *address, const char *host)
{
    struct host_port parts;
    return host_port_split(chassis_view_str(address), &parts) && strcasecmp(parts.host, host) == 0;
}

static bool have_one_host(const char *address, const char *other)
{
    struct host_port parts;
    return host_port_split(chassis_view_str(other), &parts) && is_on(address, parts.host);
}

/* ---- machines that are down ---- */

bool judge_is_on_dead_machine(const struct judge *j, const char *address)
{
    const char *const *hosts = (const void *)j->dead_hosts.data;
    bool found = false;
    for (size_t i = 0; i < j->dead_hosts.len / sizeof *hosts && !found; i++) {
        found = is_on(address, hosts[i]);
    }
    return found;
}

/* What is known of one host. */
struct signs {
    const char *services; /* for people */
    unsigned n_lost;      /* nodes */
    bool alive;           /* a process answers there */
    bool refuses;         /* connections, so the machine itself is up */
    bool probed;          /* Blueprint's leader has found that the machine does not answer */
};

static bool has_node_on(const struct survey_cluster *c, const char *host)
{
    for (size_t i = 0; c != NULL && i < c->n_nodes; i++) {
        if (is_on(c->nodes[i].address, host)) {
            return true;
        }
    }
    return false;
}

static struct signs signs_of(struct judge *j, const char *host)
{
    const struct survey_facts *f = j->facts;
    struct signs s = {0};
    for (const struct survey_cluster *c = f->clusters; c != f->clusters + f->n_clusters; c++) {
        for (const struct survey_node *n = c->nodes; n != c->nodes + c->n_nodes; n++) {
            if (is_on(n->address, host)) {
                s.alive |= n->connected;
                s.refuses |= n->presence == SURVEY_STOPPED;
                s.n_lost += judge_node_is_lost(n);
                s.services = judge_list(j, s.services, c->service);
            }
        }
    }
    for (const struct survey_process *p = f->processes; p != f->processes + f->n_processes; p++) {
        if (!is_on(p->address, host)) {
            continue;
        }
        s.alive |=
            p->reply == SURVEY_ANSWERED || p->reply == SURVEY_OLDER || p->reply == SURVEY_DENIED;
        s.probed |= p->host_lost;
        if (!has_node_on(judge_find_cluster(f, p->name), host)) {
            s.services = judge_list(j, s.services, p->name);
        }
    }
    return s;
}

/* A machine is down if nothing answers there, and Blueprint's leader has found that it does not, or
 * nodes of two clusters are lost with it. */
static void judge_down(struct judge *j, const char *name, const char *host)
{
    struct signs s = signs_of(j, host);
    if (s.alive || (!s.probed && s.n_lost < 2)) {
        return;
    }
    struct survey_finding f = {.id = JUDGE_TEXT(j, "machine-down/%s", name),
                               .error = true,
                               .address = "#/cluster",
                               .command = "dctl machine list"};
    if (s.refuses) {
        f.text = JUDGE_TEXT(j, "No service runs on machine %s (%s)", name, host);
        f.reason = JUDGE_TEXT(j, "the machine answers; it should run %s", s.services);
        f.advice = "Start them. If they end again, read their logs.";
    } else {
        f.text = JUDGE_TEXT(j, "Machine %s (%s) does not answer", name, host);
        f.reason = JUDGE_TEXT(j, "it ran %s", s.services);
        f.advice = "Start it. If it is gone for good, remove it and add another.";
    }
    chassis_buf_append(&j->dead_hosts, &host, sizeof host);
    judge_add(j, f);
}

/* ---- Fuse ---- */

static bool has_fuse(const struct survey_facts *f, const char *address)
{
    for (const struct survey_process *p = f->processes; p != f->processes + f->n_processes; p++) {
        if (strcmp(p->name, "fuse") == 0 && have_one_host(p->address, address)) {
            return true;
        }
    }
    return false;
}

/* Fuse is no member of a cluster, and one that is stopped leaves no trace in the registry. So it is
 * expected on all of Blueprint's machines if it is on one of them, as dctl machine sets it up. */
static void judge_fuse(struct judge *j, const struct survey_cluster *blueprint)
{
    const char *with = NULL, *without = NULL;
    for (size_t i = 0; i < blueprint->n_nodes; i++) {
        const struct survey_node *n = &blueprint->nodes[i];
        if (has_fuse(j->facts, n->address)) {
            with = judge_list(j, with, n->name);
        } else if (!n->learner && !n->removing && !judge_is_on_dead_machine(j, n->address)) {
            without = judge_list(j, without, n->name);
        }
    }
    if (with != NULL && without != NULL) {
        judge_add(j, (struct survey_finding){
                         .id = "service-missing/fuse",
                         .text = JUDGE_TEXT(j, "Fuse does not run on %s", without),
                         .reason = JUDGE_TEXT(j, "of Blueprint's machines it is only on %s", with),
                         .address = "#/cluster",
                         .command = "dctl machine list",
                         .advice = "Start it there, unless those need no entry port."});
    }
}

/* ---- disks ---- */

static bool is_short_of_space(const struct survey_node *n)
{
    return n->connected && n->disk_free_bytes / 2 < n->disk_reserve_bytes;
}

/* The nodes on one host that are short of space. */
struct shortage {
    const struct survey_node *first, *worst;
    const char *services; /* for people */
    unsigned n;
};

static bool is_at_reserve(const struct survey_node *n)
{
    return n->disk_free_bytes <= n->disk_reserve_bytes;
}

static struct shortage shortage_at(const struct judge *j, const char *address)
{
    const struct survey_facts *f = j->facts;
    struct shortage s = {0};
    for (const struct survey_cluster *c = f->clusters; c != f->clusters + f->n_clusters; c++) {
        for (const struct survey_node *n = c->nodes; n != c->nodes + c->n_nodes; n++) {
            if (is_short_of_space(n) &&
                (n->address == address || have_one_host(n->address, address))) {
                s.first = s.first != NULL ? s.first : n;
                s.worst = s.worst != NULL && is_at_reserve(s.worst) ? s.worst : n;
                s.services = judge_list(j, s.services, c->service);
                s.n++;
            }
        }
    }
    return s;
}

bool judge_is_on_full_disk(const struct judge *j, const char *address)
{
    return shortage_at(j, address).n != 0;
}

bool judge_repeats_wrong_clock(const struct judge *j, const struct survey_process *p)
{
    if (p->causes != SURVEY_CAUSE_CLOCK || p->not_ready) {
        return false;
    }
    const char *host = host_of(j, p->address);
    for (const struct survey_process *other = j->facts->processes; other < p; other++) {
        if (other->causes == SURVEY_CAUSE_CLOCK && is_on(other->address, host) &&
            strcmp(other->problems, p->problems) == 0) {
            return true;
        }
    }
    return false;
}

/* The finding is named after the first node of the machine. */
static void judge_disk(struct judge *j, const struct survey_cluster *c, const struct survey_node *n)
{
    struct shortage s = shortage_at(j, n->address);
    if (s.first != n) {
        return;
    }
    const char *who = s.n > 1 ? JUDGE_TEXT(j, "%s (%s)", host_of(j, n->address), s.services)
                      : c->n_nodes == 1 ? c->service
                                        : JUDGE_TEXT(j, "node %s of %s", n->name, c->service);
    judge_add(j, (struct survey_finding){
                     .id = JUDGE_TEXT(j, "disk-full/%s/%s", c->service, n->name),
                     .error = is_at_reserve(s.worst),
                     .text = JUDGE_TEXT(j, "The disk of %s is nearly full", who),
                     .reason = JUDGE_TEXT(j, "%s free; writes are refused below %s",
                                          judge_size(j, s.worst->disk_free_bytes),
                                          judge_size(j, s.worst->disk_reserve_bytes)),
                     .address = "#/cluster",
                     .command = judge_cluster_command(j, c),
                     .advice = "Remove other files or delete data: see docs/guide/full-disk.md."});
}

/* ---- links ---- */

/* Both work with a third node, and at least one of them has no connection to the other. */
static bool are_apart(const struct survey_cluster *c, size_t a, size_t b)
{
    const struct survey_node *x = &c->nodes[a], *y = &c->nodes[b];
    return a < SURVEY_NODES_MAX && b < SURVEY_NODES_MAX && x->connected && y->connected &&
           ((x->unreachable >> b | y->unreachable >> a) & 1) != 0;
}

static bool has_broken_link(const struct survey_cluster *c, const char *from, const char *to)
{
    for (size_t a = 0; a < c->n_nodes; a++) {
        for (size_t b = 0; b < c->n_nodes; b++) {
            if (are_apart(c, a, b) && have_one_host(c->nodes[a].address, from) &&
                have_one_host(c->nodes[b].address, to)) {
                return true;
            }
        }
    }
    return false;
}

bool judge_link_is_down(const struct judge *j, const char *from, const char *to)
{
    for (size_t i = 0; i < j->facts->n_clusters; i++) {
        if (has_broken_link(&j->facts->clusters[i], from, to) && !have_one_host(from, to)) {
            return true;
        }
    }
    return false;
}

/* The nodes of one machine have one name. So all clusters give the same finding, which is kept once. */
static void judge_link(struct judge *j, const struct survey_node *x, const struct survey_node *y)
{
    const char *services = NULL;
    for (size_t i = 0; i < j->facts->n_clusters; i++) {
        if (has_broken_link(&j->facts->clusters[i], x->address, y->address)) {
            services = judge_list(j, services, j->facts->clusters[i].service);
        }
    }
    judge_add(
        j, (struct survey_finding){
               .id = JUDGE_TEXT(j, "link-down/%s/%s", x->name, y->name),
               .text = JUDGE_TEXT(j, "Nodes %s and %s do not reach each other", x->name, y->name),
               .reason = services != NULL ? JUDGE_TEXT(j, "both run, in %s", services) : NULL,
               .address = "#/cluster",
               .command = "dctl machine list",
               .advice = JUDGE_TEXT(j, "Check the network and the firewalls between %s and %s.",
                                    host_of(j, x->address), host_of(j, y->address))});
}

void judge_machines(struct judge *j)
{
    const struct survey_facts *f = j->facts;
    const struct survey_cluster *blueprint = judge_find_cluster(f, "blueprint");
    for (size_t i = 0; blueprint != NULL && i < blueprint->n_nodes; i++) {
        const struct survey_node *node = &blueprint->nodes[i];
        if (judge_node_is_lost(node) && !judge_is_on_dead_machine(j, node->address)) {
            judge_down(j, node->name, host_of(j, node->address));
        }
    }
    if (blueprint != NULL && f->registry_read) {
        judge_fuse(j, blueprint);
    }
    for (const struct survey_cluster *c = f->clusters; c != f->clusters + f->n_clusters; c++) {
        for (size_t a = 0; a < c->n_nodes; a++) {
            judge_disk(j, c, &c->nodes[a]);
            for (size_t b = 0; b < c->n_nodes; b++) {
                if (are_apart(c, a, b) && strcmp(c->nodes[a].name, c->nodes[b].name) < 0) {
                    judge_link(j, &c->nodes[a], &c->nodes[b]);
                }
            }
        }
    }
}
