/* The order of a round, and who takes part in it: the configured addresses, the other nodes of
 * Blueprint, and the registered processes. */
#include <stdlib.h>
#include <string.h>

#include "access/rules.h"
#include "ask_time.h"
#include "base/array.h"
#include "base/host_port.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "round.h"

#define SD(name)      Core__Registry__ServiceDiscovery__V1__##name
#define SD_NAME(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

enum { PAGE_SIZE = 2000, PAGES_MAX = 1000 };

const char *const survey_part_names[SURVEY_PARTS] = {"blueprint", "catalyst", "fuse", "draco",
                                                     "drasi"};

/* ---- for all files ---- */

void *survey_round_keep(struct survey_round *r, struct chassis_buf *list, size_t size,
                        size_t *ret_n)
{
    void *items = chassis_arena_alloc(&r->arena, list->len + size);
    if (list->len != 0) {
        memcpy(items, list->data, list->len);
    }
    *ret_n = list->len / size;
    chassis_buf_fini(list);
    return items;
}

/* A node that knows a leader can answer, and a configured one can be given the proof. */
static const struct survey_entry *best_entry(const struct survey_round *r, enum survey_part part)
{
    const struct survey_entry *best = NULL;
    int best_rank = 0;
    for (size_t i = 0; i < r->n_entries; i++) {
        const struct survey_entry *e = &r->entries[i];
        enum survey_reply reply = e->process.reply;
        if (e->part == part &&
            (reply == SURVEY_ANSWERED || reply == SURVEY_OLDER || reply == SURVEY_DENIED)) {
            int rank = 1 + 8 * survey_entry_knows_leader(e) + 4 * !e->process.not_ready +
                       2 * (reply != SURVEY_DENIED) + e->configured;
            best = rank > best_rank ? e : best;
            best_rank = rank > best_rank ? rank : best_rank;
        }
    }
    return best;
}

struct survey_peer *survey_round_peer(const struct survey_round *r, enum survey_part part)
{
    const struct survey_entry *e = best_entry(r, part);
    /* Only Blueprint answers without a leader. The finding about the cluster says enough. */
    bool led = e != NULL && (e->status == NULL || survey_entry_knows_leader(e));
    return led || (e != NULL && part == SURVEY_BLUEPRINT) ? e->peer : NULL;
}

void *survey_round_answer(struct survey_round *r, const struct survey_question *q,
                          enum survey_part part, const char *subject)
{
    /* Every Blueprint has a registry: without one, the address is that of another program. */
    bool is_older =
        q->code == CHASSIS_UNIMPLEMENTED && q->method != &service_discovery_query_method;
    if (q->code != 0 && !is_older) {
        struct survey_gap gap = {survey_part_names[part], subject, q->failure,
                                 q->code == CHASSIS_UNAUTHENTICATED ||
                                     q->code == CHASSIS_PERMISSION_DENIED};
        chassis_buf_append(&r->gaps, &gap, sizeof gap);
    }
    return q->response;
}

void *survey_round_call(struct survey_round *r, enum survey_part part, const char *subject,
                        const struct chassis_method *method, const void *request)
{
    struct survey_question q = {
        .peer = survey_round_peer(r, part), .method = method, .request = request};
    survey_ask(r->peers, &q, 1, UINT64_MAX, &r->arena);
    return survey_round_answer(r, &q, part, subject);
}

/* ---- entries ---- */

static struct survey_entry *add_entry(struct survey_round *r, const char *name, const char *address)
{
    r->entries = array_grow(r->entries, &r->cap_entries, r->n_entries + 1, sizeof *r->entries);
    struct survey_entry *e = &r->entries[r->n_entries++];
    *e = (struct survey_entry){.process = {.name = chassis_arena_strdup(&r->arena, name),
                                           .address = chassis_arena_strdup(&r->arena, address),
                                           .pid = "",
                                           .reason = "",
                                           .failure = "",
                                           .problems = "",
                                           .version = "",
                                           .certificate_file = ""},
                               .part = SURVEY_PARTS,
                               .own_pid = "",
                               .node_name = ""};
    return e;
}

static void set_part(struct survey_entry *e, enum survey_part part)
{
    e->part = part;
    e->process.platform = e->askable = true;
    e->clustered = part != SURVEY_FUSE;
}

static void add_configured(struct survey_round *r)
{
    for (enum survey_part part = 0; part < SURVEY_PARTS; part++) {
        const char *list = r->peers->options->endpoints[part];
        for (const char *p = list != NULL ? list : ""; *p != '\0'; p += *p == ',') {
            size_t len = strcspn(p, ",");
            if (len != 0) {
                struct survey_entry *e =
                    add_entry(r, survey_part_names[part], chassis_arena_strndup(&r->arena, p, len));
                set_part(e, part);
                e->configured = true;
            }
            p += len;
        }
    }
}

bool survey_is_plain_address(const char *address)
{
    struct host_port parts;
    return host_port_parse(address, &parts) && strpbrk(address, ",/") == NULL &&
           (parts.bracketed || strchr(parts.host, ':') == NULL) &&
           strcmp(parts.host, "unix") != 0 && strcmp(parts.host, "unix-abstract") != 0;
}

/* The configured addresses come first among the entries. */
static struct survey_entry *find_configured(struct survey_round *r, const char *address,
                                            const char *pid, const char *node_name)
{
    for (size_t i = 0; i < r->n_entries && r->entries[i].configured; i++) {
        struct survey_entry *e = &r->entries[i];
        bool same = pid != NULL && e->own_pid[0] != '\0' ? strcmp(e->own_pid, pid) == 0
                                                         : strcmp(e->process.address, address) == 0;
        if ((e->part == SURVEY_BLUEPRINT) == (node_name != NULL) && e->process.pid[0] == '\0' &&
            (same || (node_name != NULL && strcmp(e->node_name, node_name) == 0))) {
            return e;
        }
    }
    return NULL;
}

/* To ask it would cost a timeout. */
static void give_up(struct survey_entry *e, const char *why)
{
    e->visited = true;
    e->process.reply = SURVEY_SILENT;
    e->process.failure = why;
}

static void add_node(struct survey_round *r, const char *name, const char *address, bool lost)
{
    if (find_configured(r, address, NULL, name) != NULL || !survey_is_plain_address(address)) {
        return;
    }
    struct survey_entry *e = add_entry(r, "blueprint", address);
    set_part(e, SURVEY_BLUEPRINT);
    e->node_name = chassis_arena_strdup(&r->arena, name);
    e->lost = lost;
}

static void add_nodes(struct survey_round *r, const struct survey_round *previous)
{
    struct survey_cluster c;
    if (survey_cluster_of(r, "blueprint", &c)) {
        for (size_t i = 0; i < c.n_nodes; i++) {
            const struct survey_node *n = &c.nodes[i];
            if (!n->unstarted && !n->removing) {
                add_node(r, n->name, n->address, !n->connected && c.leader[0] != '\0');
            }
        }
        return;
    }
    for (size_t i = 0; previous != NULL && i < previous->n_entries; i++) {
        const struct survey_entry *e = &previous->entries[i];
        if (e->part == SURVEY_BLUEPRINT && !e->configured) {
            add_node(r, e->node_name, e->process.address, false);
        }
    }
}

static void copy_files(struct survey_round *r, const struct survey_process *from,
                       struct survey_process *to)
{
    struct survey_file *files = chassis_arena_alloc(&r->arena, (from->n_files + 1) * sizeof *files);
    for (size_t i = 0; i < from->n_files; i++) {
        files[i] = (struct survey_file){chassis_arena_strdup(&r->arena, from->files[i].database),
                                        chassis_arena_strdup(&r->arena, from->files[i].id)};
    }
    to->files = files;
    to->n_files = from->n_files;
}

/* Returns the configured entry that is the registered process `k`, or NULL. What answers at the
 * address of an expired process is its successor. */
static struct survey_entry *match_configured(struct survey_round *r, const struct survey_process *k)
{
    struct survey_entry *e = find_configured(r, k->address, k->pid, NULL);
    if (e == NULL || k->registration != SURVEY_EXPIRED) {
        return e;
    }
    return e->process.reply == SURVEY_SILENT && strcmp(e->process.name, k->name) == 0 ? e : NULL;
}

/* `known` has what the registry says. */
static void add_registered(struct survey_round *r, const struct survey_entry *known)
{
    const struct survey_process *k = &known->process;
    struct survey_entry *e = match_configured(r, k);
    if (e == NULL) {
        e = add_entry(r, k->name, k->address);
        e->askable = known->askable;
        e->clustered = known->clustered;
        for (enum survey_part part = SURVEY_CATALYST; part < SURVEY_PARTS; part++) {
            if (strcmp(k->name, survey_part_names[part]) == 0) {
                set_part(e, part);
            }
        }
        e->askable &= k->registration != SURVEY_EXPIRED && survey_is_plain_address(k->address);
        e->tls_name =
            known->tls_name != NULL ? chassis_arena_strdup(&r->arena, known->tls_name) : NULL;
    }
    struct survey_process *p = &e->process;
    p->name = chassis_arena_strdup(&r->arena, k->name);
    p->address = chassis_arena_strdup(&r->arena, k->address);
    p->pid = chassis_arena_strdup(&r->arena, k->pid);
    p->reason = chassis_arena_strdup(&r->arena, k->reason);
    p->release = k->release != NULL ? chassis_arena_strdup(&r->arena, k->release) : NULL;
    p->registration = k->registration;
    p->self_reported = k->self_reported;
    p->job = k->job;
    p->certified = k->certified;
    p->host_lost = k->host_lost;
    p->joined_ns = k->joined_ns;
    p->reported_ns = k->reported_ns;
    p->left_ns = k->left_ns;
    copy_files(r, k, p);
    if (k->host_lost && e->askable && !e->visited && r->facts.registry_read) {
        give_up(e, "its machine does not answer");
    }
}

/* ---- the registry ---- */

static enum survey_registration registration_of(const SD(Process) * p)
{
    return p->left_time != NULL                                                   ? SURVEY_EXPIRED
           : p->running_state <= SD_NAME(PROCESS_RUNNING_STATE__PROCESS_STARTING) ? SURVEY_STARTING
           : p->health_state == SD_NAME(PROCESS_HEALTH_STATE__PROCESS_UNHEALTHY) ||
                   p->running_state == SD_NAME(PROCESS_RUNNING_STATE__PROCESS_DICONNECTED)
               ? SURVEY_UNHEALTHY
               : SURVEY_HEALTHY;
}

static struct survey_entry entry_of(struct survey_round *r, const SD(Process) * p)
{
    static const char sqlite[] = "draft.sqlite.";
    struct survey_file *files = chassis_arena_alloc(&r->arena, (p->n_metadata + 1) * sizeof *files);
    struct survey_entry e = {
        .process = {.name = p->name,
                    .pid = p->pid,
                    .address = p->ip_address[0] != '\0' ? p->ip_address : p->http_address,
                    .job = p->process_kind == SD_NAME(PROCESS_KIND__JOB_PROCESS),
                    .host_lost = p->host_lost,
                    .registration = registration_of(p),
                    .reason = p->reason,
                    .self_reported = strcmp(p->reason, "reported") == 0,
                    .files = files,
                    .joined_ns = survey_time_ns(p->joined_time),
                    .reported_ns = survey_time_ns(p->last_status_time),
                    .left_ns = survey_time_ns(p->left_time)}};
    for (size_t i = 0; i < p->n_metadata; i++) {
        const SD(Metadata) *m = p->metadata[i];
        /* The chassis always sends this key. Other programs are left to Blueprint's probes. */
        e.askable |= strcmp(m->key, "draft.rpc_services") == 0 && p->ip_address[0] != '\0';
        e.tls_name = strcmp(m->key, "draft.tls_name") == 0 ? m->value : e.tls_name;
        e.process.certified |=
            strcmp(m->key, ACCESS_METADATA) == 0 && access_is_certified(chassis_view_str(m->value));
        e.process.release = strcmp(m->key, "draft.release") == 0 ? m->value : e.process.release;
        if (strncmp(m->key, sqlite, strlen(sqlite)) == 0) {
            files[e.process.n_files++] = (struct survey_file){m->key + strlen(sqlite), m->value};
        }
    }
    for (size_t i = 0; i < p->n_rpc_services; i++) {
        e.clustered |= strcmp(p->rpc_services[i], "draft.cluster.v1.ClusterService") == 0;
    }
    return e;
}

/* Appends struct survey_entry. */
static bool read_registry(struct survey_round *r, bool stale, struct chassis_buf *known)
{
    SD(Filter) all = SD_NAME(FILTER__INIT);
    SD(QueryRequest) req = SD_NAME(QUERY_REQUEST__INIT);
    all.attribute_case = SD_NAME(FILTER__ATTRIBUTE_ALL);
    all.all = chassis_arena_strdup(&r->arena, "all");
    req.filter = &all;
    req.page_size = PAGE_SIZE;
    req.stale = stale;
    for (unsigned page = 0; page < PAGES_MAX; page++) {
        const SD(QueryResponse) *res = survey_round_call(r, SURVEY_BLUEPRINT, "registry",
                                                         &service_discovery_query_method, &req);
        if (res == NULL) {
            return false;
        }
        for (size_t i = 0; i < res->n_data; i++) {
            if (res->data[i]->value != NULL) {
                struct survey_entry e = entry_of(r, res->data[i]->value);
                chassis_buf_append(known, &e, sizeof e);
            }
        }
        req.page_token = res->next_page_token;
        if (req.page_token[0] == '\0') {
            break;
        }
    }
    return true;
}

static void add_processes(struct survey_round *r, const struct survey_round *previous, bool stale)
{
    struct chassis_buf list = {0};
    r->facts.registry_read = read_registry(r, stale, &list);
    const struct survey_entry *known = (const void *)list.data;
    size_t n = list.len / sizeof *known;
    if (!r->facts.registry_read) {
        known = previous != NULL ? previous->entries : NULL;
        n = previous != NULL ? previous->n_entries : 0;
    }
    for (size_t i = 0; i < n; i++) {
        if (known[i].process.registration != SURVEY_UNREGISTERED) {
            add_registered(r, &known[i]);
        }
    }
    chassis_buf_fini(&list);
}

static bool may_have_left(const struct survey_entry *e)
{
    return e->unavailable && !e->configured && !e->clustered && e->process.pid[0] != '\0';
}

static bool is_listed(const struct chassis_buf *list, const char *pid)
{
    const struct survey_entry *known = (const void *)list->data;
    for (size_t i = 0; i < list->len / sizeof *known; i++) {
        if (strcmp(known[i].process.pid, pid) == 0) {
            return true;
        }
    }
    return false;
}

/* An instance may have stopped in order between the reading of the registry and its Look. */
static void drop_those_that_left(struct survey_round *r)
{
    struct chassis_buf list = {0};
    bool any = false;
    for (size_t i = 0; i < r->n_entries; i++) {
        any = any || may_have_left(&r->entries[i]);
    }
    if (any && read_registry(r, false, &list)) {
        size_t n = 0;
        for (size_t i = 0; i < r->n_entries; i++) {
            const struct survey_entry *e = &r->entries[i];
            if (!may_have_left(e) || is_listed(&list, e->process.pid)) {
                r->entries[n++] = *e;
            }
        }
        r->n_entries = n;
    }
    chassis_buf_fini(&list);
}

/* ---- the round ---- */

void survey_round_run(struct survey_round *r, const struct survey_round *previous,
                      struct survey_history *history)
{
    struct survey_facts *f = &r->facts;
    add_configured(r);
    survey_visit(r);
    add_nodes(r, previous);
    survey_visit(r);
    const struct survey_entry *blueprint = best_entry(r, SURVEY_BLUEPRINT);
    bool stale = blueprint == NULL || !survey_entry_knows_leader(blueprint);
    bool enforced = blueprint != NULL && blueprint->enforces;
    add_processes(r, previous, stale);
    if (f->registry_read) {
        survey_ask_history(r, history, stale);
    }
    if (f->registry_read && enforced && !stale) {
        survey_ask_denials(r);
        survey_ask_rules(r);
    }
    if (f->registry_read && !stale) {
        survey_ask_deployments(r);
        survey_ask_trust(r);
    }
    survey_visit(r);
    if (f->registry_read && !stale) {
        drop_those_that_left(r);
    }
    survey_take_clusters(r);
    if (f->registry_read && !stale) {
        survey_ask_upkeep(r);
    }
    survey_ask_work(r);
    survey_ask_jobs(r);
    f->time_ns = survey_now_ns();
    f->expected = r->peers->options->expected;
    f->gaps = survey_round_keep(r, &r->gaps, sizeof *f->gaps, &f->n_gaps);
    f->actions = survey_round_keep(r, &r->actions, sizeof *f->actions, &f->n_actions);
    f->expiries = survey_round_keep(r, &r->expiries, sizeof *f->expiries, &f->n_expiries);
    f->processes = chassis_arena_alloc(&r->arena, (r->n_entries + 1) * sizeof *f->processes);
    for (size_t i = 0; i < r->n_entries; i++) {
        f->processes[f->n_processes++] = r->entries[i].process;
    }
}

void survey_round_fini(struct survey_round *r)
{
    free(r->entries);
    chassis_arena_fini(&r->arena);
}
