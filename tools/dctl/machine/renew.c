/* dctl machine renew: the certificates of this machine and of root's context, and the authority. */
#include <time.h>
#include <unistd.h>

#include "apps/apps.h"
#include "backup_record.h"
#include "cli/value.h"
#include "draft/certificates/v1/certificates.chassis.h"
#include "machine.h"
#include "os/os.h"
#include "member/authority.h"
#include "trust/trust.h"

enum { DAY_S = 24 * 3600, SOON_S = 30 * DAY_S };

struct renewal {
    struct machine_config blueprint;
    struct machine_tls tls; /* the machine's */
    struct authority_facts facts;
    const char *authority; /* Blueprint's certificate; NULL = it does not sign for this machine */
    bool signed_here, renewed;
};

/* One that lasts more than a year was signed here, and not by Blueprint. */
static bool is_due(const struct authority_facts *facts)
{
    int64_t left_s = facts->ends_s - time(NULL), lifetime_s = facts->ends_s - facts->begins_s;
    return left_s < SOON_S || left_s < lifetime_s / 2 || lifetime_s > AUTHORITY_YEAR_S + DAY_S;
}

static bool is_valid_now(const struct authority_facts *facts)
{
    return facts->begins_s <= time(NULL) && time(NULL) < facts->ends_s;
}

/* Whatever its dates are. */
static int describe_file(struct dctl *d, const char *file, struct authority_facts *ret_facts,
                         struct chassis_error *err)
{
    const char *text = host_read(d, file, err);
    return text == NULL || authority_describe(chassis_view_str(text), ret_facts, err) != 0
               ? chassis_error_wrap(err, "read '%s'", file)
               : 0;
}

static int install(struct dctl *d, const struct machine_tls *tls, struct chassis_error *err)
{
    const char *folder;
    return machine_tls_stage(d, tls, &folder, err) != 0 ? dctl_code_of(err)
                                                        : machine_tls_commit(d, folder, err);
}

/* --- without Blueprint --- */

static int refuse_revoked(struct dctl *d, const struct machine_authority *a, const char *file,
                          struct chassis_error *err)
{
    struct certificate_id id;
    bool revoked = a->revocations != NULL &&
                   certificate_id_of_pem(chassis_view_str(host_read(d, file, NULL)), &id) &&
                   trust_list_covers(a->revocations, &id);
    return revoked ? chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "it is revoked") : 0;
}

static int sign_operator_here(struct dctl *d, const struct machine_authority *a, const char *ca,
                              struct chassis_error *err)
{
    struct machine_tls tls, paths = machine_holder_paths(d, MACHINE_OPERATOR, "operator");
    struct authority_facts facts;
    if (describe_file(d, paths.certificate, &facts, &(struct chassis_error){0}) != 0 ||
        is_valid_now(&facts)) {
        return 0;
    }
    return machine_authority_prolong(d, a, ca, paths.certificate, &tls, err) != 0
               ? dctl_code_of(err)
               : machine_tls_write(&paths, &tls, false, err);
}

/* Nobody talks to a machine whose certificate is out of date, not even its own Blueprint. So it signs
 * one from its copy of the authority, and the services take it without a restart. */
static int sign_here(struct dctl *d, struct renewal *r, struct chassis_error *err)
{
    struct machine_tls fresh, paths = machine_tls_paths(d, MACHINE_TLS);
    struct machine_authority a;
    const char *ca = host_read(d, paths.ca, err);
    if (ca == NULL || describe_file(d, paths.certificate, &r->facts, err) != 0) {
        return dctl_code_of(err);
    }
    if (is_valid_now(&r->facts)) {
        return 0;
    }
    const char *secret = machine_secret_file(&r->blueprint);
    if (machine_authority_load(d, MACHINE_AUTHORITY, secret, &a, err) != 0 ||
        refuse_revoked(d, &a, paths.certificate, err) != 0 ||
        machine_authority_prolong(d, &a, ca, paths.certificate, &fresh, err) != 0) {
        err->code = CHASSIS_FAILED_PRECONDITION;
        return chassis_error_wrap(
            err,
            "the certificate %s: check the clock, replace the files in %s, "
            "or run dctl machine add for this machine",
            time(NULL) < r->facts.begins_s ? "is not valid yet" : "has expired", MACHINE_TLS);
    }
    if (install(d, &fresh, err) != 0 || sign_operator_here(d, &a, fresh.ca, err) != 0) {
        return dctl_code_of(err);
    }
    r->signed_here = true;
    dctl_printf(d->err, "the certificate was expired or not yet valid; a temporary one, valid for "
                        "a week, was signed here\n");
    return 0;
}

static int begin(struct dctl *d, struct renewal *r, struct chassis_error *err)
{
    if (access(MACHINE_ENV, F_OK) != 0) {
        return machine_call_as_self(d, err); /* it says what is missing */
    }
    return machine_config_read(d, MACHINE_BLUEPRINT, machine_yaml(d, MACHINE_BLUEPRINT),
                               &r->blueprint, err) != 0
               ? dctl_code_of(err)
               : sign_here(d, r, err);
}

int machine_renew_expired(struct dctl *d, struct chassis_error *err)
{
    struct renewal r = {0};
    return begin(d, &r, err);
}

/* --- with Blueprint --- */

/* Whether Blueprint keeps the authority of this machine's certificate. */
static int ask_authority(struct dctl *d, struct renewal *r, struct chassis_error *err)
{
    CERT(GetAuthorityRequest) req = CERT_INIT(GET_AUTHORITY_REQUEST);
    CERT(GetAuthorityResponse) *res = NULL;
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc;
    do {
        rc = DCTL_READ(d, certificates_get_authority, &req, &res, err);
    } while (chassis_status_class(rc) != CHASSIS_CLASS_GONE &&
             dctl_exit_of(rc) == DCTL_UNAVAILABLE &&
             machine_pause(began_ns, dctl_duration_ms(d, "timeout", MACHINE_PATIENCE_MS)));
    if (rc != 0 && rc != CHASSIS_NOT_FOUND && rc != CHASSIS_FAILED_PRECONDITION) {
        return chassis_error_wrap(err, "ask Blueprint for its authority");
    }
    chassis_error_clear(err);
    if (rc == 0 && authority_verify(chassis_view_str(res->certificate),
                                    chassis_view_str(r->tls.certificate), NULL, NULL) == 0) {
        r->authority = res->certificate;
    }
    return 0;
}

/* Keeps the copy up to date, and gives Blueprint a longer certificate when the authority nears its
 * end. Other machines and contexts take that over when they renew. */
static int renew_authority(struct dctl *d, struct renewal *r, struct chassis_error *err)
{
    CERT(SetAuthorityRequest) req = CERT_INIT(SET_AUTHORITY_REQUEST);
    CERT(SetAuthorityResponse) * res;
    struct machine_authority a;
    if (machine_authority_copy(d, MACHINE_AUTHORITY, err) != 0 ||
        machine_authority_load(d, MACHINE_AUTHORITY, machine_secret_file(&r->blueprint), &a, err) !=
            0) {
        return dctl_code_of(err);
    }
    if (!a.extended) {
        return 0;
    }
    req.certificate = MACHINE_TEXT(d, "%s", a.certificate);
    req.key = MACHINE_TEXT(d, "%s", a.key);
    if (DCTL_WRITE(d, certificates_set_authority, &req, &res, err) != 0) {
        return chassis_error_wrap(err, "extend the authority");
    }
    r->authority = a.certificate;
    return machine_authority_copy(d, MACHINE_AUTHORITY, err);
}

static int renew_machine(struct dctl *d, struct renewal *r, bool force, struct chassis_error *err)
{
    const char *names[AUTHORITY_NAMES_MAX] = {MACHINE_HOLDER};
    const char *ca = machine_ca_updated(d, r->tls.ca, r->authority); /* it may hold further ones */
    if (!force && !r->signed_here && !is_due(&r->facts) && strcmp(ca, r->tls.ca) == 0) {
        return 0;
    }
    size_t n = r->facts.n_names == 0 || !machine_listed(r->blueprint.peers, r->facts.names[0]);
    for (size_t i = 0; i < r->facts.n_names && n < AUTHORITY_NAMES_MAX; i++) {
        names[n++] = r->facts.names[i];
    }
    if (machine_sign(d, names, n, 0, &r->tls, err) != 0) {
        return dctl_code_of(err);
    }
    r->tls.ca = ca;
    if (install(d, &r->tls, err) != 0) {
        return dctl_code_of(err);
    }
    r->renewed = true;
    return authority_describe(chassis_view_str(r->tls.certificate), &r->facts, err);
}

/* Root can read the cluster secrets anyway, so it gets an operator's certificate. */
static int renew_operator(struct dctl *d, const struct renewal *r, bool force,
                          struct chassis_error *err)
{
    const char *name = r->blueprint.first_operator;
    if (name == NULL || !authority_name_valid(name)) {
        return 0;
    }
    struct machine_tls tls, paths = machine_holder_paths(d, MACHINE_OPERATOR, "operator");
    struct chassis_error ignored = {0};
    struct authority_facts facts;
    bool good = !force && machine_tls_load(d, &paths, &tls, &ignored) == 0 &&
                authority_describe(chassis_view_str(tls.certificate), &facts, &ignored) == 0 &&
                !is_due(&facts) && strcmp(facts.names[0], name) == 0 &&
                strcmp(tls.ca, r->tls.ca) == 0 &&
                trust_belongs_to(d, tls.certificate, r->blueprint.node_id);
    if (!good) {
        const char *names[] = {
            name, MACHINE_TEXT(d, "%s" CERTIFICATE_MACHINE_SUFFIX, r->blueprint.node_id)};
        if (machine_sign(d, names, 2, 0, &tls, err) != 0) {
            return dctl_code_of(err);
        }
        tls.ca = r->tls.ca;
        if (host_make_folder(d, MACHINE_OPERATOR, 0700, err) != 0 ||
            machine_tls_write(&paths, &tls, false, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return machine_write_context(d, MACHINE_OPERATOR, "operator", err);
}

static int renew(struct dctl *d, bool force, struct renewal *r, struct chassis_error *err)
{
    struct machine_tls paths = machine_tls_paths(d, MACHINE_TLS);
    if (begin(d, r, err) != 0 || machine_call_as(d, &r->blueprint, err) != 0 ||
        machine_tls_load(d, &paths, &r->tls, err) != 0 ||
        authority_describe(chassis_view_str(r->tls.certificate), &r->facts, err) != 0 ||
        ask_authority(d, r, err) != 0 ||
        machine_acme_secret(d, machine_secret_file(&r->blueprint), err) != 0) {
        return dctl_code_of(err);
    }
    if (r->authority == NULL) {
        return 0;
    }
    if (renew_authority(d, r, err) != 0 || renew_machine(d, r, force, err) != 0) {
        return dctl_code_of(err);
    }
    return renew_operator(d, r, force, err);
}

int machine_renew(struct dctl *d, struct chassis_error *err)
{
    struct renewal r = {0};
    return renew(d, false, &r, err);
}

/* --- the timers --- */

static void start_timer(struct dctl *d, const char *name)
{
    struct chassis_error err = {0};
    const char *timer = MACHINE_TEXT(d, "draft-%s.timer", name);
    if (host_systemctl(d, "enable", timer, &err) != 0 ||
        host_systemctl(d, "start", timer, &err) != 0) {
        dctl_printf(d->err, "dctl: %s\ndctl: make sure that `dctl machine %s` runs daily\n",
                    err.text, name);
    }
}

static void expect_backups(struct dctl *d, const struct renewal *r)
{
    struct chassis_error err = {0};
    if (machine_backup_expect(d, r->blueprint.node_id, &err) != 0) {
        dctl_printf(d->err, "dctl: Blueprint has not noted that backups are due: %s\n",
                    chassis_error_text(&err));
    }
}

int machine_settle(struct dctl *d, bool *ret_signs, struct chassis_error *err)
{
    struct renewal r = {0};
    start_timer(d, "renew");
    start_timer(d, "backup");
    if (access(MACHINE_NOTIFY, F_OK) == 0) { /* from an invitation or an archive */
        start_timer(d, "notify");
    }
    if (renew(d, false, &r, err) != 0) {
        return dctl_code_of(err);
    }
    expect_backups(d, &r);
    *ret_signs = r.authority != NULL;
    return access(MACHINE_OPERATOR "/draft.yaml", F_OK) != 0
               ? 0
               : dctl_context_remember(d, "platform", MACHINE_OPERATOR, err);
}

static const char *voters_of(struct dctl *d, const struct machine_survey *s,
                             enum machine_service service)
{
    return s->clusters[service] != NULL && s->problems[service] == NULL
               ? machine_voters(d, s->clusters[service], true)
               : NULL;
}

/* A service that starts while this machine's Blueprint or Catalyst is down needs the other members. */
static int update_addresses(struct dctl *d, const struct machine_survey *s,
                            struct chassis_error *err)
{
    return machine_env_set_lists(d, voters_of(d, s, MACHINE_BLUEPRINT),
                                 voters_of(d, s, MACHINE_CATALYST), err);
}

/* A former machine must not replace the certificates that a restore has revoked. */
static int keep_up(struct dctl *d, const struct renewal *r, struct chassis_error *err)
{
    struct machine_survey s = {.targets[MACHINE_BLUEPRINT] = d->target, .invites = true};
    struct chassis_error why = {0};
    uint64_t began_ns = chassis_os_monotonic_ns();
    while (machine_survey(d, &s, err) != 0) {
        if (!machine_pause(began_ns, dctl_duration_ms(d, "timeout", MACHINE_PATIENCE_MS))) {
            return dctl_code_of(err);
        }
        chassis_error_clear(err);
    }
    CHASSIS_TRY(machine_check_member(d, s.clusters[MACHINE_BLUEPRINT], err));
    if (update_addresses(d, &s, &why) != 0) {
        dctl_printf(d->err, "dctl: the addresses in %s were not updated: %s\n", MACHINE_ENV,
                    chassis_error_text(&why));
    }
    CHASSIS_TRY(dctl_client_at(d, s.targets[MACHINE_BLUEPRINT], err));
    expect_backups(d, r);
    return app_renew_certificates(d, r->renewed, err);
}

int machine_cmd_renew(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct renewal r = {0};
    int lock = machine_lock(err);
    if (lock < 0) {
        return lock;
    }
    int rc = renew(d, dctl_flag(d, "force"), &r, err);
    if (rc == 0) {
        rc = keep_up(d, &r, err);
    }
    close(lock);
    if (rc != 0) {
        return rc;
    }
    app_report_damage(d, r.blueprint.node_id);
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_bool(&d->arena, map, "renewed", r.renewed);
    dctl_add_time_ns(&d->arena, map, "expires", (uint64_t)r.facts.ends_s * 1000000000);
    const char *day = MACHINE_TEXT(d, "%.10s", (const char *)map->last->text.data);
    if (r.authority == NULL && (dctl_flag(d, "force") || r.facts.ends_s - time(NULL) < SOON_S)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the certificate expires on %s, and Blueprint does not keep its "
                                 "authority: replace the files in %s",
                                 day, MACHINE_TLS);
    }
    return dctl_print_or(d, map, "the certificate of %s %s until %s\n", r.blueprint.node_id,
                         r.renewed ? "was renewed" : "is good", day);
}
