/* dctl machine rotate: a new authority and new cluster secrets.
 *
 *     rotate            add: every machine keeps the plan, and trusts both authorities
 *     rotate --finish   reissue ─▶ revoke the former authority ─▶ accept ─▶ use ─▶ store the new
 *                       authority ─▶ drop ─▶ devices ─▶ clean ─▶ backup
 *
 * Each step runs on all machines, and the next one waits until their processes show its effect.
 * No service has a new secret or the new authority's key before the former authority is refused.
 * Otherwise a stolen certificate could fetch them, by Enter or Sign.
 * The workstation keeps nothing: a second run finds the plan on the machines.
 */
#include <poll.h>
#include <time.h>

#include "auth/keyring.h"
#include "cli/value.h"
#include "member/gateway.h"
#include "os/os.h"
#include "trust.h"

/* Processes that cannot be asked, and Fuse's proxy, take new files within this time. */
enum { UNSEEN_MS = 6000 };

struct rotation {
    struct trust_platform platform;
    struct trust_machines machines;
    struct trust_plan plan;   /* without an id: no rotation is under way */
    const char *without_plan; /* a machine; NULL = none */
    CERT(Revocations) * list;
    struct certificate_id authority; /* the new one */
    char secrets[MACHINE_CLUSTERS][KEYRING_ID_SIZE];
    struct machine_tls context; /* paths; without a ca: there is none to change */
    uint64_t generation;        /* of the list that revokes the former authority */
};

/* --- steps --- */

static int step_on(struct dctl *d, const struct rotation *r, const struct trust_machine *m,
                   enum trust_step step, const char **ret_printed, struct chassis_error *err)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *order = dctl_map(a), *clusters = dctl_add(order, "clusters", dctl_map(a));
    dctl_add_text(a, order, "machine", m->name);
    dctl_add_u64(a, order, "time", (uint64_t)time(NULL));
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        const machine_cluster *c = r->platform.survey.clusters[s];
        if (machine_find(c, m->name) != NULL) {
            dctl_add_text(a, clusters, machine_services[s], c->cluster_id);
        }
    }
    if (step != TRUST_SHOW && step != TRUST_CLEAN) {
        dctl_add(order, "plan", trust_plan_node(d, &r->plan));
    }
    return trust_run(d, m, MACHINE_TEXT(d, "rotate --step %s", trust_step_names[step]),
                     dctl_json_text(a, order), ret_printed, err);
}

static int step_everywhere(struct dctl *d, const struct rotation *r, enum trust_step step,
                           struct chassis_error *err)
{
    for (size_t i = 0; i < r->machines.n; i++) {
        if (step_on(d, r, &r->machines.list[i], step, NULL, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}

/* --- what the processes must show --- */

static bool has(char *const *items, size_t n, const char *wanted)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(items[i], wanted) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the steps change the files of this process. */
static bool is_reached(const struct rotation *r, const struct trust_process *p)
{
    bool on_machine = false;
    for (size_t i = 0; p->state != NULL && i < r->machines.n; i++) {
        on_machine = on_machine || strcmp(p->state->machine, r->machines.list[i].name) == 0;
    }
    return p->member != NULL || (on_machine && (strcmp(p->state->holder, MACHINE_HOLDER) == 0 ||
                                                strncmp(p->state->holder, "app-", 4) == 0));
}

static bool trusts_new(const struct rotation *r, const trust_state *s)
{
    return r->plan.former == NULL || has(s->authorities, s->n_authorities, r->authority.subject);
}

static bool has_former_certificate(const struct rotation *r, const trust_state *s)
{
    return r->plan.former != NULL && strcmp(s->issuer, r->plan.former) == 0;
}

static bool has_added(const struct trust_process *p, const void *r)
{
    return !is_reached(r, p) || trusts_new(r, p->state);
}

static bool has_reissued(const struct trust_process *p, const void *r)
{
    return !is_reached(r, p) || !has_former_certificate(r, p->state);
}

static bool has_revoked(const struct trust_process *p, const void *data)
{
    const struct rotation *r = data;
    return !is_reached(r, p) || p->state->revocations_generation >= r->generation;
}

static bool accepts(const struct trust_process *p, const void *data)
{
    const struct rotation *r = data;
    return p->member == NULL || has(p->state->secrets, p->state->n_secrets, r->secrets[p->cluster]);
}

static bool uses(const struct trust_process *p, const void *data)
{
    const struct rotation *r = data;
    return p->member == NULL ||
           has(p->state->secrets, p->state->n_secrets != 0, r->secrets[p->cluster]);
}

static bool has_dropped(const struct trust_process *p, const void *r)
{
    return p->member == NULL || (uses(p, r) && p->state->n_secrets == 1);
}

static int await(struct dctl *d, struct rotation *r, trust_done_fn done, const char *what,
                 struct chassis_error *err)
{
    const struct trust_process *late = NULL;
    if (trust_await(d, &r->platform, done, r, true, MACHINE_PATIENCE_MS, &late, err) != 0) {
        return dctl_code_of(err);
    }
    if (late != NULL) {
        return chassis_error_set(
            err, CHASSIS_UNAVAILABLE, "%s does not show %s: %s", trust_process_text(d, late), what,
            late->state == NULL ? late->failure : "see its log, or restart it");
    }
    return 0;
}

/* --- looking --- */

/* A member that misses a step would be shut out. */
static int check_members(struct dctl *d, const struct rotation *r, struct chassis_error *err)
{
    const struct machine_survey *s = &r->platform.survey;
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        if (s->problems[i] != NULL) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s %s", machine_services[i],
                                     s->problems[i]);
        }
        if (s->targets[i] == NULL) {
            dctl_printf(d->err,
                        "dctl: no %s is registered; if the platform has one, its secret "
                        "stays\n",
                        machine_services[i]);
        }
    }
    for (size_t i = 0; i < r->platform.n; i++) {
        const struct trust_process *p = &r->platform.processes[i];
        if (p->member != NULL && p->state == NULL) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "a rotation needs every member, but %s does not take part (%s): "
                "start, upgrade or remove it",
                trust_process_text(d, p), p->failure);
        }
    }
    return 0;
}

static bool is_under_way(const struct rotation *r)
{
    return r->list->rotation != NULL && !r->list->rotation->finished;
}

/* Only the plan that Blueprint names counts. Any other is left from a finished rotation, or from a
 * backup. Its id is public, so the machines must agree on the rest: none may choose the secrets. */
static int find_plan(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    bool devices = dctl_flag(d, "devices");
    const char *keeper = NULL;
    for (const struct trust_machine *m = r->machines.list; m < r->machines.list + r->machines.n;
         m++) {
        struct trust_plan plan;
        struct dctl_node *shown;
        const char *printed = "";
        if (step_on(d, r, m, TRUST_SHOW, &printed, err) != 0) {
            return dctl_code_of(err);
        }
        const char *line = strrchr(printed, '\n');
        if (dctl_json_parse(&d->arena, chassis_view_str(line != NULL ? line : printed), &shown,
                            err) != 0) {
            return chassis_error_wrap(err, "the answer of %s", m->name);
        }
        if (!is_under_way(r) || shown->kind != DCTL_MAP ||
            !trust_plan_of(dctl_find(shown, "plan"), &plan) ||
            strcmp(plan.id, r->list->rotation->id) != 0) {
            r->without_plan = m->name;
            continue;
        }
        if (keeper != NULL && !trust_plan_equals(&r->plan, &plan)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s and %s have different secrets in '%s': delete the file "
                                     "that was changed, and run dctl machine rotate",
                                     keeper, m->name, TRUST_PLAN);
        }
        keeper = m->name;
        r->plan = plan;
        devices = devices || plan.devices;
    }
    r->plan.devices = devices;
    return 0;
}

static int look(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    CHASSIS_TRY(trust_survey(d, &r->platform, err));
    if (machine_gateway_is_in_use()) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "a rotation would shut out a context of ssh://: run it as root on "
                                 "a machine, or with a context from dctl context import");
    }
    if (trust_list(d, &r->list, err) != 0 || check_members(d, r, err) != 0 ||
        trust_machines(d, &r->platform.survey, &r->machines, err) != 0) {
        return dctl_code_of(err);
    }
    struct chassis_tls_files own = dctl_tls();
    if (own.ca != NULL && strncmp(own.ca, MACHINE_ETC "/", sizeof MACHINE_ETC) != 0) {
        r->context = (struct machine_tls){own.ca, own.certificate, own.key};
    }
    return find_plan(d, r, err);
}

/* --- the beginning --- */

static int make_plan(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    CERT(GetAuthorityRequest) req = CERT_INIT(GET_AUTHORITY_REQUEST);
    CERT(GetAuthorityResponse) *res = NULL;
    struct certificate_id former;
    bool devices = r->plan.devices;
    for (size_t i = 0; i < r->platform.n; i++) {
        const struct trust_process *p = &r->platform.processes[i];
        if (p->member != NULL && p->state->n_secrets > 1) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s has two secrets, and no machine has '%s': put that file "
                                     "back, or give all members of each service one secret",
                                     trust_process_text(d, p), TRUST_PLAN);
        }
    }
    int rc = DCTL_READ(d, certificates_get_authority, &req, &res, err);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return chassis_error_wrap(err, "ask Blueprint for its authority");
    }
    chassis_error_clear(err);
    bool signs = rc == 0 && certificate_id_of_pem(chassis_view_str(res->certificate), &former);
    trust_plan_make(d, signs ? chassis_arena_strdup(&d->arena, former.subject) : NULL, &r->plan);
    r->plan.devices = devices;
    return trust_note_rotation(d, r->plan.id, false, err);
}

static int update_context(struct dctl *d, const struct rotation *r, bool drop,
                          struct chassis_error *err)
{
    return r->context.ca != NULL ? trust_update_authorities(d, r->context.ca, &r->plan, drop, err)
                                 : 0;
}

static int add_authority(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    (void)certificate_id_of_pem(chassis_view_str(r->plan.certificate), &r->authority);
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        uint8_t secret[KEYRING_SECRET_LEN];
        trust_plan_secret(&r->plan, machine_services[s], secret);
        keyring_id(chassis_view(secret, sizeof secret), r->secrets[s]);
        explicit_bzero(secret, sizeof secret);
    }
    if (step_everywhere(d, r, TRUST_ADD, err) != 0 || update_context(d, r, false, err) != 0) {
        return dctl_code_of(err);
    }
    return await(d, r, has_added, "the new authority", err);
}

/* --- what the steps do not reach --- */

static void add_row(struct dctl *d, struct dctl_node *rows, const char *what, const char *needs)
{
    struct dctl_node *row = dctl_add(rows, NULL, dctl_map(&d->arena));
    dctl_add_text(&d->arena, row, "what", what);
    dctl_add_text(&d->arena, row, "needs", needs);
}

/* Of a process that is no member. NULL if it needs nothing. */
static const char *needs_of(struct dctl *d, const struct rotation *r, const struct trust_process *p)
{
    if (p->state == NULL) {
        return MACHINE_TEXT(d, "a look: %s", p->failure);
    }
    if (is_reached(r, p)) {
        return NULL;
    }
    return !trusts_new(r, p->state)              ? "ca.pem, then a certificate"
           : has_former_certificate(r, p->state) ? "a certificate"
                                                 : NULL;
}

static bool is_machine(const struct rotation *r, const char *name)
{
    for (size_t i = 0; i < r->machines.n; i++) {
        if (strcmp(r->machines.list[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

static int list_unreached(struct dctl *d, struct rotation *r, struct dctl_node *rows,
                          struct chassis_error *err)
{
    struct trust_certificate *all = NULL;
    struct certificate_id own = {0};
    size_t n = 0;
    if (r->plan.former == NULL) {
        return 0;
    }
    if (trust_refresh(d, &r->platform, err) != 0 || trust_issued(d, &all, &n, err) != 0) {
        return dctl_code_of(err);
    }
    if (r->context.certificate != NULL) {
        (void)certificate_id_of_pem(chassis_view_str(host_read(d, r->context.certificate, NULL)),
                                    &own);
    }
    for (size_t i = 0; i < n; i++) {
        const struct certificate_id *id = &all[i].id;
        if (strcmp(id->issuer, r->plan.former) == 0 && id->machine[0] == '\0' &&
            !is_machine(r, id->holder) && strcmp(id->serial, own.serial) != 0 &&
            !trust_list_covers(r->list, id)) {
            add_row(d, rows,
                    MACHINE_TEXT(d, "%s%s%s", id->holder, all[i].host[0] != '\0' ? " for " : "",
                                 all[i].host),
                    "a certificate");
        }
    }
    for (size_t i = 0; i < r->platform.n; i++) {
        const struct trust_process *p = &r->platform.processes[i];
        const char *needs = needs_of(d, r, p);
        if (needs != NULL) {
            add_row(d, rows, trust_process_text(d, p), needs);
        }
    }
    return 0;
}

static const char *names_of(struct dctl *d, const struct rotation *r)
{
    const char *names = r->machines.list[0].name;
    for (size_t i = 1; i < r->machines.n; i++) {
        names = MACHINE_TEXT(d, "%s, %s", names, r->machines.list[i].name);
    }
    return names;
}

static int report(struct dctl *d, const struct rotation *r, struct dctl_node *unreached,
                  bool finished)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a), *machines = dctl_add(map, "machines", dctl_list(a));
    for (size_t i = 0; i < r->machines.n; i++) {
        dctl_add_text(a, machines, NULL, r->machines.list[i].name);
    }
    dctl_add_bool(a, map, "finished", finished);
    dctl_add_bool(a, map, "authority", r->plan.former != NULL);
    dctl_add_bool(a, map, "devices", r->plan.devices);
    dctl_add_copy(a, map, "unreached", unreached);
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, map, NULL);
    }
    const char *what =
        r->plan.former != NULL ? "a new authority and new cluster secrets" : "new cluster secrets";
    dctl_printf(d->out, "%s: %s %s\n", names_of(d, r), finished ? "changed to" : "ready for", what);
    if (r->plan.former == NULL) {
        dctl_printf(d->out, "the authority is your own, so it stays\n");
    }
    dctl_printf(d->out, "%s\n",
                !r->plan.devices ? "the devices' secret and Draco's keys stay"
                : finished       ? "every device and site needs a new key; Draco's keys stay"
                                 : "every device and site will need a new key; Draco's keys stay");
    if (r->platform.survey.targets[MACHINE_FUSE] != NULL) {
        dctl_printf(d->out, "automatic certificates, if any, %s ordered again\n",
                    finished ? "are" : "will be");
    }
    if (unreached->first != NULL) {
        dctl_printf(d->out, "%s:\n",
                    finished ? "these are shut out until you replace their files"
                             : "replace the files of these yourself");
        dctl_print_table(d, unreached, "WHAT,NEEDS");
    }
    if (!finished) {
        dctl_printf(d->out, "%sthen run this command with --finish\n",
                    r->plan.former == NULL
                        ? ""
                        : "as root on a machine, `dctl machine certificate` signs with the new "
                          "authority; every other operator's context needs that too\n");
    }
    return DCTL_OK;
}

static int begin(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    struct dctl_node *unreached = dctl_list(&d->arena);
    if ((r->plan.id == NULL && make_plan(d, r, err) != 0) || add_authority(d, r, err) != 0 ||
        list_unreached(d, r, unreached, err) != 0) {
        return dctl_code_of(err);
    }
    return report(d, r, unreached, false);
}

/* --- the end --- */

static int change_authority(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    CERT(RevokeRequest) req = CERT_INIT(REVOKE_REQUEST);
    if (r->plan.former == NULL) {
        return 0;
    }
    if (trust_is_former(d, r->context.certificate, &r->plan) &&
        trust_reissue_files(d, &r->plan, &r->context, false, err) != 0) {
        return dctl_code_of(err);
    }
    if (step_everywhere(d, r, TRUST_REISSUE, err) != 0) {
        return dctl_code_of(err);
    }
    uint64_t written_ns = chassis_os_monotonic_ns();
    if (await(d, r, has_reissued, "its new certificate", err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < r->list->n_revocations; i++) {
        if (strcmp(r->list->revocations[i]->issuer, r->plan.former) == 0) {
            r->generation = r->list->revocations[i]->generation;
        }
    }
    while (r->generation == 0 && machine_pause(written_ns, UNSEEN_MS)) {
        continue;
    }
    req.issuer = MACHINE_TEXT(d, "%s", r->plan.former);
    if (r->generation == 0 && trust_revoke(d, &req, &r->generation, err) != 0) {
        return chassis_error_wrap(err, "revoke the former authority");
    }
    return await(d, r, has_revoked, "that it refuses the former authority", err);
}

static int change_secrets(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    if (step_everywhere(d, r, TRUST_ACCEPT, err) != 0 || update_context(d, r, true, err) != 0 ||
        await(d, r, accepts, "that it accepts the new secret", err) != 0 ||
        step_everywhere(d, r, TRUST_USE, err) != 0 ||
        await(d, r, uses, "that it uses the new secret", err) != 0) {
        return dctl_code_of(err);
    }
    if (r->plan.former != NULL &&
        trust_set_authority(d, r->plan.certificate, r->plan.key, err) != 0) {
        return dctl_code_of(err);
    }
    poll(NULL, 0, 2 * KEYRING_FRESH_MS); /* proofs by the former secret may be in flight */
    if (step_everywhere(d, r, TRUST_DROP, err) != 0) {
        return dctl_code_of(err);
    }
    return await(d, r, has_dropped, "that it has dropped the former secret", err);
}

/* Whether the next Catalyst may be restarted. */
static bool is_catalyst_whole(struct dctl *d, const struct rotation *r)
{
    struct chassis_error ignored = {0};
    machine_cluster *c;
    if (machine_status(d, r->platform.survey.targets[MACHINE_CATALYST], &c, &ignored) != 0) {
        return false;
    }
    for (size_t i = 0; i < c->n_nodes; i++) {
        if (!c->nodes[i]->connected || machine_weakness(d, c, c->nodes[i]) != NULL) {
            return false;
        }
    }
    return c->leader[0] != '\0';
}

static int change_devices(struct dctl *d, const struct rotation *r, struct chassis_error *err)
{
    if (!r->plan.devices || r->platform.survey.clusters[MACHINE_CATALYST] == NULL) {
        return 0;
    }
    for (size_t i = 0; i < r->machines.n; i++) {
        if (step_on(d, r, &r->machines.list[i], TRUST_DEVICES, NULL, err) != 0) {
            return dctl_code_of(err);
        }
        for (uint64_t began_ns = chassis_os_monotonic_ns(); !is_catalyst_whole(d, r);) {
            if (!machine_pause(began_ns, MACHINE_PATIENCE_MS)) {
                return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                         "catalyst is not ready after its restart on %s",
                                         r->machines.list[i].name);
            }
        }
    }
    return trust_at_blueprint(d, &r->platform.survey, err);
}

/* Each machine has files that depend on the authority or on a secret, and renew keeps them. */
static int renew_everywhere(struct dctl *d, const struct rotation *r, struct chassis_error *err)
{
    for (size_t i = 0; i < r->machines.n; i++) {
        if (trust_run(d, &r->machines.list[i], "renew", NULL, NULL, err) != 0 &&
            r->plan.former != NULL) { /* with an authority of one's own it fails near the end */
            return dctl_code_of(err);
        }
        chassis_error_clear(err);
    }
    return 0;
}

static int clean_up(struct dctl *d, const struct rotation *r, struct chassis_error *err)
{
    unsigned backups;
    if (step_everywhere(d, r, TRUST_CLEAN, err) != 0 ||
        trust_back_up(d, &r->machines, false, &backups, err) != 0) {
        return chassis_error_wrap(err, "the rotation is finished, but there is no new backup");
    }
    return 0;
}

static int finish_again(struct dctl *d, const struct rotation *r, struct chassis_error *err)
{
    struct dctl_node *map = dctl_map(&d->arena);
    if (r->list->rotation == NULL || is_under_way(r)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "no rotation has begun: run this command without --finish first");
    }
    dctl_add_bool(&d->arena, map, "finished", true);
    return clean_up(d, r, err) != 0
               ? dctl_code_of(err)
               : dctl_print_or(d, map, "%s\n",
                               "the last rotation is finished, and nothing was "
                               "replaced now; a new one begins without --finish");
}

static int finish(struct dctl *d, struct rotation *r, struct chassis_error *err)
{
    struct dctl_node *unreached = dctl_list(&d->arena);
    if (r->plan.id == NULL) {
        return finish_again(d, r, err);
    }
    if (r->without_plan != NULL) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "%s was not included in the first step of this rotation: if it is yours, "
            "run this command without --finish first",
            r->without_plan);
    }
    if (add_authority(d, r, err) != 0 || list_unreached(d, r, unreached, err) != 0 ||
        change_authority(d, r, err) != 0 || change_secrets(d, r, err) != 0 ||
        change_devices(d, r, err) != 0 || renew_everywhere(d, r, err) != 0 ||
        trust_note_rotation(d, r->plan.id, true, err) != 0) {
        return chassis_error_wrap(err, "the rotation is not finished (run this command again)");
    }
    int rc = clean_up(d, r, err);
    report(d, r, unreached, true);
    return rc;
}

int trust_cmd_rotate(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct rotation r = {0};
    if (dctl_flag(d, "step")) {
        return trust_step_here(d, (enum trust_step)dctl_choice(d, "step", 0, 0), err);
    }
    int rc = trust_check_ssh(d);
    if (rc != 0 || (rc = look(d, &r, err)) != 0) {
        return rc;
    }
    return dctl_flag(d, "finish") ? finish(d, &r, err) : begin(d, &r, err);
}
