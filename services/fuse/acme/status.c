/* What Fuse says about automatic certificates: to calls, in checks and in metrics. */
#include "controller.h"

#include "base/view.h"
#include "metrics/series.h"

enum { LEADERLESS_S = 10 }; /* longer than a start takes */

static const char no_leader[] =
    "no Fuse can order it: one needs fuse.acme.email, an HAProxy, the secret of the account, "
    "and the file of fuse.acme.ca if that is set";

static struct fuse_acme *acme_of(struct fuse_certificates *certificates)
{
    struct fuse_acme *a = chassis_container_of(certificates, struct fuse_acme, certificates);
    acme_follow_routes(a);
    return a;
}

static struct fuse_certificate describe(const struct fuse_acme *a, const struct acme_host *host,
                                        struct acme_now now)
{
    const struct acme_certificate *r = &host->record;
    if (!fuse_acme_is_on(&a->options.config)) { /* the directory of other Fuses is not known here */
        now.directory = r->attempts != 0 ? r->attempt_directory : r->directory;
    }
    struct fuse_certificate c = {.host = host->name,
                                 .begins_s = r->begins_s,
                                 .ends_s = r->ends_s,
                                 .due_s = acme_due_s(r, r->chain.len != 0, &now),
                                 .failure = r->failure,
                                 .directory =
                                     r->chain.len != 0 ? r->directory : r->attempt_directory,
                                 .attempts = r->attempts};
    if (host->stored.too_new) {
        c.failure = chassis_view_str("a later release of Fuse has written its record");
    } else if (c.due_s <= now.time_s &&
               chassis_now_ns(a->options.loop) - a->led_ns > LEADERLESS_S * CHASSIS_NS_PER_S) {
        c.failure = chassis_view_str(no_leader);
    }
    c.state = acme_state(r, c.failure.len != 0, now.time_s);
    return c;
}

/* ---- calls ---- */

static bool each_certificate(struct fuse_certificates *certificates,
                             void (*each)(const struct fuse_certificate *certificate, void *data),
                             void *data)
{
    const struct fuse_acme *a = acme_of(certificates);
    const struct acme_now now = acme_now_of(a);
    if (a->cache.n_wanted != 0 && !a->informer.synced) {
        return false;
    }
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &a->cache.hosts);
    for (const struct acme_host *host; (host = acme_next_host(&walk)) != NULL;) {
        if (host->route_version != 0) {
            const struct fuse_certificate c = describe(a, host, now);
            each(&c, data);
        }
    }
    return true;
}

static void renew(struct fuse_certificates *certificates, const char *name, fuse_store_done_cb done,
                  void *data)
{
    struct fuse_acme *a = acme_of(certificates);
    const struct acme_host *host = acme_cache_host(&a->cache, name);
    struct chassis_error err = {0};
    if (host == NULL || host->route_version == 0) {
        chassis_error_set(&err, CHASSIS_NOT_FOUND, "no route asks for a certificate of '%s'", name);
    } else if (!a->informer.synced) {
        chassis_error_set(&err, CHASSIS_UNAVAILABLE,
                          "Fuse has not read the certificates from Blueprint yet");
    } else if (host->stored.too_new) {
        chassis_error_set(&err, CHASSIS_FAILED_PRECONDITION, "a later release of Fuse manages '%s'",
                          name);
    } else {
        struct acme_certificate record = host->record;
        record.requested = true;
        acme_store_write(&a->store,
                         &(struct acme_write){ACME_KEY_CERTIFICATE, name, &acme_certificate_layout,
                                              &record, &host->stored.revision, NULL, done, data});
        return;
    }
    done(err.code, &err, 0, data);
}

/* What keeps this Fuse from serving any automatic certificate; NULL = nothing. */
static const char *obstacle(const struct fuse_acme *a)
{
    return !a->options.has_haproxy
               ? "this Fuse has no HAProxy, and Envoy gets no automatic certificates"
           : !fuse_acme_is_on(&a->options.config)
               ? "fuse.acme.email is not set, so this Fuse neither obtains nor serves automatic "
                 "certificates"
           : !a->options.has_tls_listener
               ? "fuse.listeners has no listener with https, so this Fuse serves no certificate"
               : NULL;
}

static void review(struct fuse_certificates *certificates, const struct fuse_route *route,
                   struct fuse_problems *problems)
{
    if (!route->automatic_certificate) {
        return;
    }
    const struct fuse_acme *a = acme_of(certificates);
    const struct acme_host *host = acme_cache_host(&a->cache, route->host);
    if ((host == NULL || host->route_version == 0) && a->cache.n_wanted >= FUSE_ACME_HOSTS_MAX) {
        fuse_problem_error(problems, "certificate", "%d hosts have one, which is the limit",
                           FUSE_ACME_HOSTS_MAX);
    } else if (obstacle(a) != NULL) {
        fuse_problem_warning(problems, "certificate", NULL, "%s", obstacle(a));
    }
}

static const char *thumbprint(struct fuse_certificates *certificates, const char *name)
{
    const struct fuse_acme *a = acme_of(certificates);
    const struct acme_host *host = acme_cache_host(&a->cache, name);
    bool answers = a->options.has_haproxy && fuse_acme_is_on(&a->options.config) && host != NULL &&
                   host->route_version != 0 && a->cache.thumbprint[0] != '\0';
    return answers ? a->cache.thumbprint : NULL;
}

const struct fuse_certificates_ops acme_certificates_ops = {each_certificate, renew, review,
                                                            thumbprint};

/* ---- checks ---- */

enum chassis_check_state fuse_acme_check(const struct fuse_acme *a, struct chassis_buf *ret_why)
{
    const struct chassis_error *problem = a->cache.keyring.problem.code != 0
                                              ? &a->cache.keyring.problem
                                          : a->orderer.problem.code != 0 ? &a->orderer.problem
                                                                         : &a->member.problem;
    if (a->cache.n_wanted == 0 || !a->options.has_haproxy) {
        return CHASSIS_CHECK_OK;
    }
    if (obstacle(a) != NULL) {
        chassis_buf_append_str(ret_why, obstacle(a));
    } else if (problem->code != 0) {
        chassis_buf_append_str(ret_why, problem->text);
    } else if (a->secrets.ca_errno != 0) {
        chassis_buf_printf(
            ret_why, "fuse.acme.ca: cannot read '%s' (%s), so this Fuse orders no certificates",
            a->orderer.ca, chassis_status_text(-a->secrets.ca_errno));
    } else if (a->known && a->cache.account_opened == ACME_LOCKED) {
        chassis_buf_printf(
            ret_why,
            "this Fuse lacks the secret that encrypts the keys, so it gets no new certificates: "
            "run dctl machine renew on each machine, or copy '%s' from another Fuse",
            a->secrets.own != NULL ? a->secrets.own : a->secrets.given);
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

/* Anybody may read this, so it names no host. */
enum chassis_check_state fuse_acme_check_orders(const struct fuse_acme *a,
                                                struct chassis_buf *ret_why)
{
    unsigned n =
        a->n_by_state[FUSE_CERTIFICATE_FAILED] + a->n_by_state[FUSE_CERTIFICATE_RENEWAL_FAILED];
    if (n == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(
        ret_why, "%u certificate%s cannot be obtained or renewed: see dctl routes certificates", n,
        n == 1 ? "" : "s");
    return CHASSIS_CHECK_DEGRADED;
}

/* ---- metrics ---- */

struct counting {
    unsigned n_by_state[FUSE_CERTIFICATE_STATES_END];
    struct chassis_series *begins, *ends; /* `ends` NULL = they are as before */
};

static void count(const struct fuse_certificate *c, void *data)
{
    struct counting *counting = data;
    counting->n_by_state[c->state]++;
    if (counting->ends != NULL && c->ends_s != 0) {
        chassis_series_add(counting->begins, &(struct chassis_label){"host", c->host}, 1,
                           c->begins_s);
        chassis_series_add(counting->ends, &(struct chassis_label){"host", c->host}, 1, c->ends_s);
    }
}

void acme_measure(struct fuse_acme *a, bool leads)
{
    static const char *const states[FUSE_CERTIFICATE_STATES_END] = {NULL, "pending", "valid",
                                                                    "renewal_failed", "failed"};
    struct chassis_series begins = {.name = "fuse_certificate_not_before_seconds",
                                    .help = "When an automatic certificate begins, in Unix time.",
                                    .greatest = true};
    struct chassis_series ends = {.name = "fuse_certificate_not_after_seconds",
                                  .help = "When an automatic certificate ends, in Unix time.",
                                  .greatest = true};
    struct counting counting = {.begins = &begins, .ends = a->records_changed ? &ends : NULL};
    if (!each_certificate(&a->certificates, count, &counting)) {
        return;
    }
    if (counting.ends != NULL) {
        chassis_series_publish(&begins);
        chassis_series_publish(&ends);
        a->records_changed = false;
    }
    memcpy(a->n_by_state, counting.n_by_state, sizeof a->n_by_state);
    for (unsigned s = FUSE_CERTIFICATE_PENDING; s < FUSE_CERTIFICATE_STATES_END; s++) {
        chassis_gauge_set(chassis_gauge("fuse_certificates",
                                        "Hosts that routes ask a certificate for.",
                                        &(struct chassis_label){"state", states[s]}, 1),
                          a->n_by_state[s]);
    }
    chassis_gauge_set(chassis_gauge("fuse_acme_leader",
                                    "1 if this Fuse is the one that orders certificates.", NULL, 0),
                      leads);
}
