/* Asks processes about themselves. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/host_port.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "draft/process/v1/process.chassis.h"
#include "os/os.h"
#include "round.h"

#define PR(name) Draft__Process__V1__##name

enum { LOOK, STATUS, OWN_STATUS, QUESTIONS }; /* to each process */
enum { VISIT_MS = 10000 };                    /* at least; then no more calls are begun */

enum { LOST_SHARE = 5 }; /* a lost node gets this part of the timeout: mostly it is silent */

static bool is_loopback(const char *address)
{
    struct host_port parts;
    return host_port_split(chassis_view_str(address), &parts) &&
           (strncmp(parts.host, "127.", 4) == 0 || strcmp(parts.host, "::1") == 0 ||
            strcmp(parts.host, "localhost") == 0);
}

/* ---- the answer to Look ---- */

static void take_load(struct survey_process *p, const PR(Load) * load)
{
    double seconds = (double)MAX(load->duration_ns, SURVEY_SECOND_NS) / 1e9;
    p->calls = load->calls;
    p->errors = load->errors;
    p->refused = load->refused;
    p->load = (struct survey_load){true,
                                   {[SURVEY_CALLS] = (double)load->calls / seconds,
                                    [SURVEY_ERRORS] = (double)load->errors / seconds,
                                    [SURVEY_REFUSED] = (double)load->refused / seconds,
                                    [SURVEY_P50] = (double)load->p50_ns / 1e9,
                                    [SURVEY_P99] = (double)load->p99_ns / 1e9,
                                    [SURVEY_CPU] = (double)load->cpu_ns / 1e9 / seconds,
                                    [SURVEY_MEMORY] = (double)load->memory_bytes}};
}

static const char *why_it_fails(const PR(LookResponse) * look, const char *check)
{
    for (size_t i = 0; i < look->n_problems; i++) {
        if (strcmp(look->problems[i]->key, check) == 0) {
            return look->problems[i]->value;
        }
    }
    return "it fails";
}

static enum survey_cause cause_of(const char *check)
{
    static const struct {
        const char *check;
        enum survey_cause cause;
    } causes[] = {
        {"registry", SURVEY_CAUSE_BLUEPRINT},  {"blueprint_watch", SURVEY_CAUSE_BLUEPRINT},
        {"publishing", SURVEY_CAUSE_CATALYST}, {"subscriptions", SURVEY_CAUSE_CATALYST},
        {"changes", SURVEY_CAUSE_CATALYST},    {"disk_space", SURVEY_CAUSE_DISK},
        {"objects", SURVEY_CAUSE_DISK},        {"log", SURVEY_CAUSE_DISK},
        {"sources", SURVEY_CAUSE_CONNECTOR},   {"reactions", SURVEY_CAUSE_CONNECTOR},
        {"clock", SURVEY_CAUSE_CLOCK},         {"centre", SURVEY_CAUSE_CENTRE},
        {"workers", SURVEY_CAUSE_RESOURCE},    {"overload", SURVEY_CAUSE_RESOURCE},
        {"issuer", SURVEY_CAUSE_RESOURCE},     {"timers", SURVEY_CAUSE_TIMERS},
    };
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        if (strcmp(causes[i].check, check) == 0) {
            return causes[i].cause;
        }
    }
    return strncmp(check, "database_", 9) == 0 ? SURVEY_CAUSE_RESOURCE : SURVEY_CAUSE_OWN;
}

/* Checks that have a finding of their own are left out, unless they make the process unready. */
static const char *problems_of(struct survey_round *r, struct survey_entry *e,
                               const PR(LookResponse) * look)
{
    enum { CHECKS_MAX = 64 };
    const char *text = "";
    for (size_t i = 0; i < MIN(look->n_checks, CHECKS_MAX); i++) {
        const char *name = look->checks[i]->key;
        bool told = strcmp(name, "store_space") == 0 || strcmp(name, "acme_orders") == 0 ||
                    (e->status != NULL && strcmp(name, "disk_space") == 0);
        if (!look->checks[i]->value && !(told && look->ready)) {
            e->process.causes |= cause_of(name);
            if (cause_of(name) == SURVEY_CAUSE_RESOURCE && e->process.lack == NULL) {
                e->process.lack = why_it_fails(look, name);
            }
            text =
                chassis_arena_printf(&r->arena, "%s%s%s: %.500s", text, text[0] != '\0' ? "; " : "",
                                     name, why_it_fails(look, name));
        }
    }
    return text;
}

static void take_ejections(struct survey_round *r, struct survey_process *p,
                           const PR(LookResponse) * look)
{
    struct survey_ejection *all =
        chassis_arena_alloc(&r->arena, (look->n_endpoints + 1) * sizeof *all);
    for (size_t i = 0; i < look->n_endpoints; i++) {
        const PR(Endpoint) *e = look->endpoints[i];
        if (e->out_until_ns != 0 && strcmp(e->reason, "it is shutting down") != 0) {
            all[p->n_ejections++] = (struct survey_ejection){e->target, e->address, e->reason};
        }
    }
    p->ejections = all;
}

static void take_handlers(struct survey_round *r, struct survey_process *p,
                          const PR(LookResponse) * look)
{
    struct survey_handler *all =
        chassis_arena_alloc(&r->arena, (look->n_handlers + 1) * sizeof *all);
    for (size_t i = 0; i < look->n_handlers; i++) {
        const PR(Handler) *h = look->handlers[i];
        int kind = (int)h->kind;
        if (kind < SURVEY_METHOD || kind > SURVEY_ROUTE) {
            continue;
        }
        all[p->n_handlers++] = (struct survey_handler){
            .kind = (enum survey_handler_kind)kind,
            .name = h->name,
            .failure = h->failure,
            .trace_id = h->trace_id,
            .callee = h->callee[0] != '\0' ? h->callee : NULL,
            .unconnected = kind == SURVEY_ROUTE && strncmp(h->failure, "status ", 7) != 0,
            .failures = h->failures,
            .results = h->results,
            .hanging = h->hanging,
            .first_age_ns = h->first_failure_age_ns,
            .last_age_ns = h->last_failure_age_ns,
            .oldest_age_ns = h->oldest_age_ns};
    }
    p->handlers = all;
}

static void take_ends(struct survey_round *r, struct survey_process *p,
                      const PR(LookResponse) * look)
{
    enum { ENDS_MAX = 32, FRAMES_MAX = 64 };
    size_t n = MIN(look->n_unclean_ends, ENDS_MAX);
    struct survey_end *all = chassis_arena_alloc(&r->arena, (n + 1) * sizeof *all);
    for (size_t i = 0; i < n; i++) {
        const PR(UncleanEnd) *e = look->unclean_ends[i];
        all[i] = (struct survey_end){.kind = (enum survey_end_kind)e->cause,
                                     .time_ns = e->time_ns,
                                     .version = e->version,
                                     .signal = e->signal,
                                     .method = e->method,
                                     .trace_id = e->trace_id,
                                     .frames = (const char *const *)e->frames,
                                     .n_frames = MIN(e->n_frames, FRAMES_MAX)};
    }
    p->ends = all;
    p->n_ends = n;
}

static bool is_in_history(const char *method)
{
    return strncmp(method, "/core.registry.", 15) == 0 ||
           strncmp(method, "/core.control_plane.", 20) == 0 ||
           strncmp(method, "/draft.routing.", 15) == 0;
}

static void take_actions(struct survey_round *r, const struct survey_process *p,
                         const PR(LookResponse) * look)
{
    for (size_t i = 0; i < look->n_actions; i++) {
        const PR(Action) *a = look->actions[i];
        struct survey_action action = {p->name,  look->pid, a->time_ns,
                                       a->actor, a->method, a->subject};
        if (a->code == 0 && !is_in_history(a->method)) {
            chassis_buf_append(&r->actions, &action, sizeof action);
        }
    }
}

/* The values that lie between the old and the new ones are 0: nobody had this address. */
static void take_series(struct survey_peer *peer, const char *service,
                        const PR(LookResponse) * look)
{
    struct survey_track *t = peer->track;
    uint64_t last = look->n_series != 0 ? look->series[0]->last_ns / SURVEY_STEP_NS : 0;
    if (t == NULL) {
        t = peer->track = chassis_base_zalloc(sizeof *t);
    }
    if (t->service == NULL || strcmp(t->service, service) != 0 || last < t->last_step) {
        free(t->service);
        memset(t, 0, sizeof *t);
        t->service = chassis_base_strdup(service);
    }
    uint64_t n_new = MIN(last - t->last_step, SURVEY_VALUES_MAX);
    for (unsigned figure = 0; figure < SURVEY_FIGURES; figure++) {
        const PR(Series) *s = NULL;
        for (size_t i = 0; i < look->n_series; i++) {
            s = strcmp(look->series[i]->name, survey_figure_names[figure]) == 0 ? look->series[i]
                                                                                : s;
        }
        for (uint64_t back = 0; back < n_new; back++) {
            t->values[figure][(last - back) % SURVEY_VALUES_MAX] =
                s != NULL && back < s->n_values ? s->values[s->n_values - 1 - back] : 0;
        }
    }
    t->last_step = last;
}

static void take_look(struct survey_round *r, struct survey_entry *e,
                      const struct survey_question *q)
{
    const PR(LookResponse) *look = q->response;
    struct survey_process *p = &e->process;
    e->own_pid = look->pid;
    p->reply = SURVEY_ANSWERED;
    p->not_ready = !look->ready;
    p->stopping = look->stopping;
    p->problems = problems_of(r, e, look);
    p->version = look->version;
    p->started_ns = look->started_ns;
    p->ahead_min_ns = (int64_t)(look->now_ns - q->received_ns);
    p->ahead_max_ns = (int64_t)(look->now_ns - q->sent_ns);
    p->open = e->part <= SURVEY_FUSE && look->beyond_loopback &&
              look->access_rules != DRAFT__PROCESS__V1__ACCESS_RULES__ACCESS_RULES_ENFORCED;
    p->requires_certificate = look->client_certificate_required;
    p->dry_run = look->access_rules == DRAFT__PROCESS__V1__ACCESS_RULES__ACCESS_RULES_DRY_RUN;
    e->enforces = look->access_rules == DRAFT__PROCESS__V1__ACCESS_RULES__ACCESS_RULES_ENFORCED;
    for (size_t i = 0; i < look->n_problems; i++) {
        p->denied |= strcmp(look->problems[i]->key, "access_denied") == 0;
    }
    for (size_t i = 0; i < look->n_certificates; i++) {
        const PR(Certificate) *c = look->certificates[i];
        survey_round_expiry(r, SURVEY_FILE, c->file, p->name, p->address, c->not_after_ns);
        p->certificate_refused |= c->refused;
        if (p->certificate_end_ns == 0 || c->not_after_ns < p->certificate_end_ns) {
            p->certificate_end_ns = c->not_after_ns;
            p->certificate_file = c->file;
        }
    }
    if (look->load != NULL) {
        take_load(p, look->load);
    }
    p->data_lost_ns = look->data_lost_ns;
    take_handlers(r, p, look);
    take_ends(r, p, look);
    take_ejections(r, p, look);
    take_actions(r, p, look);
    if (r->peers->options->series) {
        take_series(e->peer, p->name, look);
    }
}

static enum survey_reply reply_of(const struct survey_round *r, const struct survey_entry *e,
                                  int code)
{
    /* An interceptor of the service may refuse with any of these. */
    if (code == CHASSIS_UNAUTHENTICATED || code == CHASSIS_PERMISSION_DENIED ||
        code == CHASSIS_INVALID_ARGUMENT || code == CHASSIS_FAILED_PRECONDITION) {
        return SURVEY_DENIED;
    }
    bool elsewhere = !is_loopback(r->entries[0].process.address);
    return code == CHASSIS_UNIMPLEMENTED ? SURVEY_OLDER
           : elsewhere && !e->configured && !e->process.platform && is_loopback(e->process.address)
               ? SURVEY_OUT_OF_REACH
               : SURVEY_SILENT;
}

static void take_answers(struct survey_round *r, struct survey_entry *e,
                         const struct survey_question q[QUESTIONS])
{
    const PR(LookResponse) *look = q[LOOK].response;
    const Draft__Cluster__V1__StatusResponse *own = q[OWN_STATUS].response;
    struct survey_process *p = &e->process;
    if (look != NULL && p->pid[0] != '\0' && look->pid[0] != '\0' &&
        strcmp(look->pid, p->pid) != 0) {
        p->reply = strcmp(look->name, p->name) == 0 ? SURVEY_SUCCEEDED
                                                    : reply_of(r, e, CHASSIS_UNAVAILABLE);
        p->failure = "another process has its address";
        return;
    }
    e->status = q[STATUS].response;
    e->own_status = own;
    e->node_name = own != NULL && own->n_nodes == 1 ? own->nodes[0]->name : e->node_name;
    if (look != NULL) {
        take_look(r, e, &q[LOOK]);
    } else {
        p->reply = q[LOOK].skipped ? SURVEY_SKIPPED : reply_of(r, e, q[LOOK].code);
        p->failure = q[LOOK].failure;
        e->unavailable = q[LOOK].code == CHASSIS_UNAVAILABLE;
        e->refuses = strstr(p->failure, "Connection refused") != NULL;
    }
    if (e->process.platform && p->reply != SURVEY_SILENT && p->reply != SURVEY_SKIPPED &&
        q[STATUS].peer != NULL) {
        (void)survey_round_answer(r, &q[STATUS], e->part, "cluster");
    }
}

static bool has_bridge(const PR(LookResponse) * look)
{
    for (size_t i = 0; look != NULL && i < look->n_checks; i++) {
        if (strcmp(look->checks[i]->key, "mqtt") == 0) {
            return true;
        }
    }
    return false;
}

/* No node of Catalyst knows the settings of the others. */
static void compare_bridges(struct survey_round *r, struct survey_entry *entries, size_t n,
                            struct survey_question (*q)[QUESTIONS])
{
    const char *with = NULL;
    for (size_t i = 0; i < n; i++) {
        if (entries[i].part == SURVEY_CATALYST && has_bridge(q[i][LOOK].response)) {
            with = entries[i].process.address;
        }
    }
    for (size_t i = 0; with != NULL && i < n; i++) {
        struct survey_process *p = &entries[i].process;
        if (entries[i].part == SURVEY_CATALYST && p->reply == SURVEY_ANSWERED &&
            !has_bridge(q[i][LOOK].response)) {
            p->causes |= SURVEY_CAUSE_OWN;
            p->problems = chassis_arena_printf(
                &r->arena,
                "%s%smqtt: it lacks the catalyst.mqtt of %s, so there is no bridge while it leads",
                p->problems, p->problems[0] != '\0' ? "; " : "", with);
        }
    }
}

/* ---- asking ---- */

/* False if it cannot be asked. */
static bool choose_peer(struct survey_round *r, struct survey_entry *e)
{
    bool has_tls = r->peers->options->tls != NULL;
    if (e->tls_name != NULL && !has_tls) {
        e->process.reply = SURVEY_DENIED;
        e->process.failure = "it needs TLS, and no authority is configured";
        return false;
    }
    e->peer = survey_peer(r->peers, e->process.address);
    if (e->process.platform) {
        survey_peer_set(e->peer, e->configured ? SURVEY_CONFIGURED : SURVEY_OF_PLATFORM, has_tls,
                        NULL);
    } else if (e->tls_name != NULL) {
        bool named = e->tls_name[0] != '\0' && strpbrk(e->tls_name, "*/") == NULL;
        survey_peer_set(e->peer, SURVEY_STRANGER, true, named ? e->tls_name : NULL);
    } else {
        survey_peer_set(e->peer, SURVEY_STRANGER, e->peer->tls, NULL);
    }
    return true;
}

static void put_questions(struct survey_round *r, const struct survey_entry *e,
                          struct survey_question q[QUESTIONS])
{
    static const Draft__Cluster__V1__StatusRequest all = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    Draft__Cluster__V1__StatusRequest *own = chassis_arena_alloc(&r->arena, sizeof *own);
    PR(LookRequest) *look = chassis_arena_alloc(&r->arena, sizeof *look);
    const struct survey_track *t = e->peer->track;
    *own = all;
    own->local = true;
    draft__process__v1__look_request__init(look);
    look->after_ns = !r->peers->options->series ? UINT64_MAX
                     : t != NULL                ? t->last_step * SURVEY_STEP_NS
                                                : 0;
    uint32_t timeout_ms = e->lost ? r->peers->options->timeout_ms / LOST_SHARE : 0;
    q[LOOK] = (struct survey_question){.peer = e->peer,
                                       .method = &process_service_look_method,
                                       .request = look,
                                       .timeout_ms = timeout_ms};
    q[STATUS] = (struct survey_question){.peer = e->clustered && !e->lost ? e->peer : NULL,
                                         .method = &cluster_status_method,
                                         .request = &all};
    q[OWN_STATUS] = (struct survey_question){.peer = e->clustered ? e->peer : NULL,
                                             .method = &cluster_status_method,
                                             .request = own,
                                             .timeout_ms = timeout_ms};
}

/* Older processes do not tell the registry whether they use TLS. So the other way is tried too. */
static bool may_use_other_way(const struct survey_round *r, const struct survey_entry *e, int code)
{
    return code == CHASSIS_UNAVAILABLE && r->peers->options->tls != NULL && e->tls_name == NULL &&
           e->peer->trust == SURVEY_STRANGER;
}

static void ask_other_way(struct survey_round *r, struct survey_entry *entries, size_t n,
                          struct survey_question (*first)[QUESTIONS], uint64_t until_ns)
{
    struct survey_question(*q)[QUESTIONS] = chassis_base_zalloc(n * sizeof *q);
    for (size_t i = 0; i < n; i++) {
        struct survey_entry *e = &entries[i];
        if (first[i][LOOK].peer != NULL && may_use_other_way(r, e, first[i][LOOK].code)) {
            survey_peer_set(e->peer, SURVEY_STRANGER, !e->peer->tls, NULL);
            put_questions(r, e, q[i]);
        }
    }
    survey_ask(r->peers, (struct survey_question *)q, n * QUESTIONS, until_ns, &r->arena);
    for (size_t i = 0; i < n; i++) {
        if (q[i][LOOK].peer != NULL && !q[i][LOOK].skipped &&
            q[i][LOOK].code != CHASSIS_UNAVAILABLE) {
            memcpy(first[i], q[i], sizeof q[i]);
        }
    }
    free(q);
}

void survey_visit(struct survey_round *r)
{
    size_t first = 0;
    while (first < r->n_entries && r->entries[first].visited) {
        first++;
    }
    size_t n = r->n_entries - first;
    if (n == 0) {
        return;
    }
    struct survey_entry *entries = r->entries + first;
    struct survey_question(*q)[QUESTIONS] = chassis_base_zalloc(n * sizeof *q);
    for (size_t i = 0; i < n; i++) {
        if (!entries[i].visited && entries[i].askable && choose_peer(r, &entries[i])) {
            put_questions(r, &entries[i], q[i]);
        }
        entries[i].visited = true;
    }
    uint64_t limit_ms = MAX((uint64_t)VISIT_MS, r->peers->options->timeout_ms);
    uint64_t until_ns = chassis_os_monotonic_ns() + limit_ms * CHASSIS_NS_PER_MS;
    survey_ask(r->peers, (struct survey_question *)q, n * QUESTIONS, until_ns, &r->arena);
    ask_other_way(r, entries, n, q, until_ns);
    for (size_t i = 0; i < n; i++) {
        if (q[i][LOOK].peer != NULL) {
            take_answers(r, &entries[i], q[i]);
        }
    }
    compare_bridges(r, entries, n, q);
    free(q);
}
