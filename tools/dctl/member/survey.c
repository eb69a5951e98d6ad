/* The platform, as the registry and the member tables show it: see member.h. */
#include <inttypes.h>
#include <poll.h>
#include <strings.h>
#include <sys/param.h>

#include "host/stop.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "member.h"
#include "os/os.h"

#define SD(name)      Core__Registry__ServiceDiscovery__V1__##name
#define SD_NAME(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

enum { PAUSE_MS = 200, MACHINES_MAX = 64 };

bool machine_pause(uint64_t began_ns, uint64_t limit_ms)
{
    uint64_t spent_ms = (chassis_os_monotonic_ns() - began_ns) / CHASSIS_NS_PER_MS;
    if (spent_ms >= limit_ms || dctl_stop_asked()) {
        return false;
    }
    poll(NULL, 0, spent_ms < MACHINE_PATIENCE_MS ? PAUSE_MS : 25 * PAUSE_MS);
    return true;
}

static void list_add(struct dctl *d, const char **list, const char *item)
{
    if (item[0] != '\0' && !machine_listed(*list, item)) {
        *list = *list != NULL ? MACHINE_TEXT(d, "%s,%s", *list, item) : item;
    }
}

const machine_member *machine_find(const machine_cluster *cluster, const char *name)
{
    for (size_t i = 0; cluster != NULL && i < cluster->n_nodes; i++) {
        if (strcmp(cluster->nodes[i]->name, name) == 0) {
            return cluster->nodes[i];
        }
    }
    return NULL;
}

/* An adopted cluster may know this machine by another of its names or addresses. */
static bool is_here(struct dctl *d, const char *address)
{
    const struct machine member = {.host = machine_host_of(d, address)};
    const char *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    return host == NULL || strcasecmp(member.host, host) == 0 ||
           machine_check_here(&member, &(struct chassis_error){0}) == 0;
}

int machine_check_member(struct dctl *d, const machine_cluster *blueprint,
                         struct chassis_error *err)
{
    const machine_member *own = machine_find(blueprint, machine_own_name(d));
    if (own != NULL && (is_here(d, own->peer_address) || is_here(d, own->address))) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "%s is no longer a machine of the platform: switch it off, or add it "
                             "with dctl machine add --force",
                             machine_own_name(d));
}

const char *machine_voters(struct dctl *d, const machine_cluster *cluster, bool all)
{
    const char *list = NULL;
    for (int round = 0; round < 2 + all; round++) {
        for (size_t i = 0; i < cluster->n_nodes; i++) {
            const machine_member *m = cluster->nodes[i];
            bool now =
                round == 0 ? strcmp(m->name, cluster->leader) == 0 : m->connected || round == 2;
            if (now && !m->learner && !m->removing) {
                list_add(d, &list, m->address[0] != '\0' ? m->address : m->peer_address);
            }
        }
    }
    return list;
}

static int ask_status(struct dctl *d, machine_cluster **ret_cluster, struct chassis_error *err)
{
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    return DCTL_READ(d, cluster_status, &req, ret_cluster, err);
}

/* The leader's word counts: it knows who answers, and its table is the newest. */
int machine_status(struct dctl *d, const char *targets, machine_cluster **ret_cluster,
                   struct chassis_error *err)
{
    int rc = dctl_client_at(d, targets, err);
    rc = rc != 0 ? rc : ask_status(d, ret_cluster, err);
    const machine_member *leader =
        rc == 0 ? machine_find(*ret_cluster, (*ret_cluster)->leader) : NULL;
    size_t len = leader != NULL ? strlen(leader->address) : 0;
    if (len == 0 || !leader->connected ||
        (strncmp(targets, leader->address, len) == 0 && strcspn(targets, ",") == len)) {
        return rc;
    }
    const char *voters = machine_voters(d, *ret_cluster, false);
    rc = dctl_client_at(d, voters != NULL ? voters : targets, err);
    return rc != 0 ? rc : ask_status(d, ret_cluster, err);
}

static bool is_on_a_machine(struct dctl *d, const struct machine_survey *s, const char *address)
{
    const machine_cluster *c = s->clusters[MACHINE_BLUEPRINT];
    const char *host = machine_host_of(d, address);
    bool found = false;
    for (size_t i = 0; i < c->n_nodes && !found; i++) {
        found = strcasecmp(host, machine_host_of(d, c->nodes[i]->address)) == 0 ||
                strcasecmp(host, machine_host_of(d, c->nodes[i]->peer_address)) == 0;
    }
    return found;
}

static void note_process(struct dctl *d, struct machine_survey *s, const SD(Process) * p,
                         const char *known[MACHINE_SERVICES])
{
    bool runs = p->running_state == SD_NAME(PROCESS_RUNNING_STATE__PROCESS_RUNNING) &&
                p->health_state != SD_NAME(PROCESS_HEALTH_STATE__PROCESS_UNHEALTHY);
    for (size_t i = MACHINE_CATALYST; i < MACHINE_SERVICES; i++) {
        if (strcmp(p->name, machine_services[i]) != 0) {
            continue;
        }
        /* Any program may register under this name, and would be shown the invitation's token. */
        if (s->invites && i < MACHINE_CLUSTERS && !is_on_a_machine(d, s, p->ip_address)) {
            s->elsewhere[i] = true;
        } else {
            list_add(d, &known[i], p->ip_address);
            list_add(d, &s->running[i], runs ? p->ip_address : "");
        }
        return;
    }
    for (size_t i = 0; i < p->n_rpc_services; i++) {
        if (strcmp(p->rpc_services[i], cluster_status_method.service) == 0) {
            list_add(d, &s->others, p->name);
        }
    }
}

static int read_registry(struct dctl *d, struct machine_survey *s, struct chassis_error *err)
{
    SD(QueryRequest) req = SD_NAME(QUERY_REQUEST__INIT);
    SD(Filter) all = SD_NAME(FILTER__INIT);
    const char *known[MACHINE_SERVICES] = {0};
    void **entries;
    size_t n;
    all.attribute_case = SD_NAME(FILTER__ATTRIBUTE_ALL);
    all.all = MACHINE_TEXT(d, "all");
    req.filter = &all;
    req.page_size = 1000;
    int rc = dctl_read_all(d, &service_discovery_query_method, &req, "data", &entries, &n, err);
    if (rc != 0) {
        return chassis_error_wrap(err, "read the registry");
    }
    memset(s->running, 0, sizeof s->running);
    for (size_t i = 0; i < n; i++) {
        const SD(QueryResponse__DataEntry) *entry = entries[i];
        if (entry->value != NULL) {
            note_process(d, s, entry->value, known);
        }
    }
    for (size_t i = MACHINE_CATALYST; i < MACHINE_SERVICES; i++) {
        if (s->targets[i] == NULL || (i < MACHINE_CLUSTERS && s->problems[i] != NULL)) {
            s->targets[i] = s->running[i] != NULL ? s->running[i]
                            : known[i] != NULL    ? known[i]
                                                  : s->targets[i];
        }
        if (s->targets[i] == NULL && s->elsewhere[i]) {
            list_add(d, &s->others, machine_services[i]);
        }
    }
    return 0;
}

/* Puts the first of the addresses last. */
static const char *rotated(struct dctl *d, const char *list)
{
    const char *comma = strchr(list, ',');
    return comma != NULL ? MACHINE_TEXT(d, "%s,%.*s", comma + 1, (int)(comma - list), list) : list;
}

static void read_cluster(struct dctl *d, struct machine_survey *s, size_t i)
{
    struct chassis_error err = {0};
    machine_cluster *c = NULL;
    const char *targets = s->targets[i];
    int rc = machine_status(d, targets, &c, &err);
    /* A node that is cut off answers too. */
    for (const char *p = targets; rc == 0 && c->leader[0] == '\0' && (p = strchr(p, ',')) != NULL;
         p++) {
        targets = rotated(d, targets);
        rc = machine_status(d, targets, &c, &err);
    }
    s->clusters[i] = rc == 0 ? c : NULL;
    const machine_member *leader = rc == 0 ? machine_find(c, c->leader) : NULL;
    s->problems[i] = rc != 0 ? MACHINE_TEXT(d, "does not answer: %s", chassis_error_text(&err))
                     : c->cluster_id[0] == '\0'
                         ? "is not replicated: run dctl machine init on its machine"
                     : leader == NULL || !leader->connected ? "has no leader"
                                                            : NULL;
    const char *voters = rc == 0 && s->problems[i] == NULL ? machine_voters(d, c, true) : NULL;
    s->targets[i] = voters != NULL ? voters : targets;
}

int machine_survey(struct dctl *d, struct machine_survey *s, struct chassis_error *err)
{
    if (s->targets[MACHINE_BLUEPRINT] == NULL) {
        if (!dctl_connect(d, NULL, err)) {
            return dctl_code_of(err);
        }
        s->targets[MACHINE_BLUEPRINT] = d->target;
    }
    read_cluster(d, s, MACHINE_BLUEPRINT);
    if (s->problems[MACHINE_BLUEPRINT] != NULL) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "blueprint %s",
                                 s->problems[MACHINE_BLUEPRINT]);
    }
    int rc = read_registry(d, s, err);
    for (size_t i = MACHINE_CATALYST; rc == 0 && i < MACHINE_CLUSTERS; i++) {
        if (s->targets[i] != NULL) {
            read_cluster(d, s, i);
        }
    }
    return rc;
}

int machine_survey_led(struct dctl *d, struct machine_survey *s, uint64_t limit_ms,
                       struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc;
    do {
        chassis_error_clear(err);
        rc = machine_survey(d, s, err);
        for (size_t i = 0; rc == 0 && i < MACHINE_CLUSTERS; i++) {
            if (s->problems[i] != NULL) {
                rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s %s", machine_services[i],
                                       s->problems[i]);
            }
        }
    } while (dctl_exit_of(rc) == DCTL_UNAVAILABLE && machine_pause(began_ns, limit_ms));
    return rc;
}

bool machine_runs(struct dctl *d, const struct machine_survey *s, enum machine_service service,
                  const char *host)
{
    const char *all = s->running[service];
    for (char *rest = all != NULL ? MACHINE_TEXT(d, "%s", all) : NULL; rest != NULL;) {
        if (strcasecmp(machine_host_of(d, strsep(&rest, ",")), host) == 0) {
            return true;
        }
    }
    return false;
}

/* --- whether one machine may fail --- */

static bool has_room(const machine_member *m)
{
    return m->room != DRAFT__CLUSTER__V1__ROOM__ROOM_LOW &&
           m->room != DRAFT__CLUSTER__V1__ROOM__ROOM_FULL;
}

static bool is_ready(const machine_member *m)
{
    return m->health != DRAFT__CLUSTER__V1__HEALTH__HEALTH_NOT_READY;
}

static bool reaches(const machine_member *from, const machine_member *to)
{
    for (size_t i = 0; i < from->n_unreachable; i++) {
        if (from->unreachable[i] == to->id) {
            return false;
        }
    }
    return true;
}

static bool are_linked(const machine_member *a, const machine_member *b)
{
    return reaches(a, b) && reaches(b, a);
}

/* Whether all nodes of `set`, a bit for each, vote, can store a write and reach each other. */
static bool work_together(const machine_cluster *c, unsigned set)
{
    for (size_t i = 0; set >> i != 0; i++) {
        const machine_member *m = c->nodes[i];
        if ((set >> i & 1) == 0) {
            continue;
        }
        if (m->learner || !m->connected || !has_room(m) || !is_ready(m)) {
            return false;
        }
        for (size_t k = 0; k < i; k++) {
            if ((set >> k & 1) != 0 && !are_linked(m, c->nodes[k])) {
                return false;
            }
        }
    }
    return true;
}

/* A node is indispensable if it is part of every majority that works. A cluster has at most nine
 * nodes, so all sets are tried. */
static bool survives_any_loss(const machine_cluster *c)
{
    enum { NODES_MAX = 16 };
    size_t n = MIN(c->n_nodes, NODES_MAX);
    unsigned indispensable = (1U << n) - 1;
    int voters = 0;
    for (size_t i = 0; i < c->n_nodes; i++) {
        voters += !c->nodes[i]->learner;
    }
    for (unsigned set = 1; set < 1U << n; set++) {
        if (__builtin_popcount(set) > voters / 2 && work_together(c, set)) {
            indispensable &= set;
        }
    }
    return indispensable == 0;
}

const char *machine_weakness(struct dctl *d, const machine_cluster *c, const machine_member *m)
{
    if (!m->connected) {
        return NULL;
    }
    if (!has_room(m)) {
        return "has no room for writes";
    }
    if (!is_ready(m)) {
        return "is not ready";
    }
    for (size_t i = 0; i < c->n_nodes; i++) {
        if (c->nodes[i]->connected && !are_linked(m, c->nodes[i])) {
            return MACHINE_TEXT(d, "has no connection with %s", c->nodes[i]->name);
        }
    }
    return NULL;
}

/* --- printing --- */

static const char *state_of(struct dctl *d, const machine_member *m)
{
    const char *state = m->removing     ? "leaving"
                        : m->unstarted  ? "invited"
                        : !m->connected ? "unreachable"
                        : m->learner    ? "learns"
                                        : "votes";
    return m->connected && m->missing != 0
               ? MACHINE_TEXT(d, "%s (lacks %" PRIu64 ")", state, m->missing)
               : state;
}

/* In the order of their names. */
static size_t list_machines(struct dctl *d, const struct machine_survey *s, const char *gone,
                            struct machine out[MACHINES_MAX])
{
    size_t n = 0;
    if (gone != NULL) {
        out[n++] = (struct machine){.name = gone};
    }
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        for (size_t k = 0; s->clusters[i] != NULL && k < s->clusters[i]->n_nodes; k++) {
            const machine_member *m = s->clusters[i]->nodes[k];
            size_t at = 0;
            while (at < n && strcmp(out[at].name, m->name) < 0) {
                at++;
            }
            if (at == n || strcmp(out[at].name, m->name) != 0) {
                if (n == MACHINES_MAX) {
                    continue;
                }
                memmove(&out[at + 1], &out[at], (n++ - at) * sizeof *out);
                out[at] = (struct machine){.name = m->name};
            }
            if (out[at].host == NULL) {
                out[at].host =
                    machine_host_of(d, m->address[0] != '\0' ? m->address : m->peer_address);
            }
        }
    }
    return n;
}

static const char *cell(struct dctl *d, const struct machine_survey *s,
                        enum machine_service service, const struct machine *m)
{
    if (service == MACHINE_FUSE) {
        return m->host != NULL && machine_runs(d, s, service, m->host) ? "running" : "-";
    }
    const machine_member *member = machine_find(s->clusters[service], m->name);
    return member != NULL                 ? state_of(d, member)
           : s->clusters[service] == NULL ? "unknown"
           : m->host == NULL              ? "removed"
                                          : "-";
}

/* True if the service would stop with one more machine. */
static bool is_fragile(const struct machine_survey *s, enum machine_service service)
{
    if (service == MACHINE_FUSE) {
        return s->running[service] == NULL || strchr(s->running[service], ',') == NULL;
    }
    return s->problems[service] != NULL || !survives_any_loss(s->clusters[service]);
}

static void warn(struct dctl *d, const struct machine_survey *s, enum machine_service service)
{
    const machine_cluster *c = s->clusters[service];
    const char *members = NULL, *all = s->running[service];
    if (s->problems[service] != NULL) {
        dctl_printf(d->err, "dctl: %s %s\n", machine_services[service], s->problems[service]);
        return;
    }
    for (size_t i = 0; i < c->n_nodes; i++) {
        const char *weakness = machine_weakness(d, c, c->nodes[i]);
        if (weakness != NULL) {
            dctl_printf(d->err, "dctl: %s on %s %s\n", machine_services[service], c->nodes[i]->name,
                        weakness);
        }
        list_add(d, &members, c->nodes[i]->address);
    }
    for (char *rest = all != NULL ? MACHINE_TEXT(d, "%s", all) : NULL; rest != NULL;) {
        const char *address = strsep(&rest, ",");
        if (!machine_listed(members, address)) {
            dctl_printf(d->err, "dctl: %s at %s is registered, and no member of the cluster\n",
                        machine_services[service], address);
        }
    }
}

int machine_print(struct dctl *d, const struct machine_survey *s, const char *gone)
{
    struct chassis_arena *a = &d->arena;
    struct machine machines[MACHINES_MAX];
    struct dctl_column columns[MACHINES_MAX + 2] = {{"SERVICE", "@", 0}};
    struct dctl_node *map = dctl_map(a), *list = dctl_add(map, "machines", dctl_list(a));
    struct dctl_node *rows = dctl_list(a), *states[MACHINES_MAX];
    const char *fragile = NULL;
    size_t n = list_machines(d, s, gone, machines);
    for (size_t k = 0; k < n; k++) {
        struct dctl_node *machine = dctl_add(list, NULL, dctl_map(a));
        dctl_add_text(a, machine, "name", machines[k].name);
        dctl_add_text(a, machine, "host", machines[k].host);
        states[k] = dctl_add(machine, "services", dctl_map(a));
        columns[k + 1] = (struct dctl_column){machines[k].name, machines[k].name, 0};
    }
    for (enum machine_service i = 0; i < MACHINE_SERVICES; i++) {
        if (s->targets[i] == NULL) {
            continue;
        }
        struct dctl_node *row = dctl_add(rows, NULL, dctl_map(a));
        dctl_add_text(a, row, "@", machine_services[i]);
        for (size_t k = 0; k < n; k++) {
            dctl_add_text(a, row, machines[k].name, cell(d, s, i, &machines[k]));
            dctl_add_copy(a, states[k], machine_services[i], row->last);
        }
        if (is_fragile(s, i)) {
            fragile = MACHINE_TEXT(d, "%s%s%s", fragile != NULL ? fragile : "",
                                   fragile != NULL ? ", " : "", machine_services[i]);
        }
        if (i != MACHINE_FUSE && gone == NULL) {
            warn(d, s, i);
        }
    }
    dctl_add_bool(a, map, "one_may_fail", fragile == NULL);
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, map, NULL);
    }
    dctl_print(d, rows, columns);
    dctl_printf(d->out, "%s%s\n",
                fragile != NULL ? "the loss of one machine would stop "
                                : "any one machine may fail",
                fragile != NULL ? fragile : "");
    return DCTL_OK;
}
