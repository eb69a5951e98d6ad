/* A machine that is removed loses its certificates: see trust.h.
 *
 * One that runs is revoked last, because its own removal may need its vote. Blueprint notes the
 * beginning, so that a second run finds the name although no member has it any more.
 */
#include "member/gateway.h"
#include "os/os.h"
#include "trust.h"

enum { EXIT_MS = 5000, ASK_MS = 500 };

bool trust_removal_is_open(struct dctl *d, const struct machine_survey *survey, const char *name)
{
    struct chassis_error ignored = {0};
    CERT(Revocations) *list = NULL;
    if (trust_at_blueprint(d, survey, &ignored) != 0 || trust_list(d, &list, &ignored) != 0) {
        return false;
    }
    for (size_t i = 0; i < list->n_removals; i++) {
        if (list->removals[i]->under_way && strcmp(list->removals[i]->machine, name) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_context_from(struct dctl *d, const char *name)
{
    const char *file = dctl_tls().certificate;
    struct certificate_id id;
    return file != NULL && certificate_id_of_pem(chassis_view_str(host_read(d, file, NULL)), &id) &&
           strcmp(id.machine, name) == 0;
}

int trust_removal_begin(struct dctl *d, const struct machine_survey *survey, const char *name,
                        struct chassis_error *err)
{
    int rc = trust_at_blueprint(d, survey, err);
    if (rc != 0) {
        return rc;
    }
    if (machine_gateway_is_in_use() && is_context_from(d, name)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "that would revoke the context of %s, which this command uses: go "
                                 "through another machine",
                                 name);
    }
    rc = trust_note_removal(d, name, false, err);
    if (rc == CHASSIS_UNIMPLEMENTED) { /* the end says so */
        chassis_error_clear(err);
        return 0;
    }
    return rc == 0 ? 0 : chassis_error_wrap(err, "note the removal of '%s'", name);
}

void trust_removal_await_exit(struct dctl *d, const machine_member *member)
{
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    const struct chassis_call_options options = {.timeout_ms = ASK_MS};
    struct chassis_error ignored = {0};
    machine_cluster *cluster;
    uint64_t began_ns = chassis_os_monotonic_ns();
    if (member == NULL || !member->connected || dctl_client_at(d, member->address, &ignored) != 0) {
        return;
    }
    req.local = true;
    while (DCTL_CALL(d, cluster_status, &options, &req, &cluster, &ignored) == 0 &&
           machine_pause(began_ns, EXIT_MS)) {
        continue;
    }
}

/* A context that was copied from root on that machine gets a key that the machine has never had. */
static int detach_context(struct dctl *d, const char *name, struct chassis_error *err)
{
    struct chassis_tls_files own = dctl_tls();
    struct machine_tls paths = {own.ca, own.certificate, own.key};
    const char *here = machine_env_get(d, "DRAFT_RAFT_NODE_ID");
    if ((here != NULL && strcmp(here, name) == 0) || !is_context_from(d, name)) {
        return 0;
    }
    if (trust_reissue_files(d, NULL, &paths, false, err) != 0) {
        return chassis_error_wrap(err, "this context is a copy from '%s', and needs a new key",
                                  name);
    }
    dctl_printf(d->err,
                "this context was a copy from %s, so it has a new key now; restart the programs "
                "that use %s\n",
                name, own.key);
    return 0;
}

/* Only the certificates that Blueprint signs are sure to have the machine's name. */
static void warn_of_other_names(struct dctl *d, const char *name)
{
    CERT(GetAuthorityRequest) req = CERT_INIT(GET_AUTHORITY_REQUEST);
    CERT(GetAuthorityResponse) * res;
    struct chassis_error ignored = {0};
    if (DCTL_READ(d, certificates_get_authority, &req, &res, &ignored) == CHASSIS_NOT_FOUND) {
        dctl_printf(d->err,
                    "dctl: the authority is your own: unless '%s' is the first DNS name of the "
                    "machine's certificate, or the one after " MACHINE_HOLDER
                    ", it stays valid until you run `dctl machine revoke SERIAL`\n",
                    name);
    }
}

/* Its processes can no longer leave the registry, and would be reported as down. Its successor
 * may have the same host. */
static void end_registrations(struct dctl *d, const struct machine_survey *survey, const char *host)
{
    const machine_cluster *c = survey->clusters[MACHINE_BLUEPRINT];
    struct chassis_error why = {0};
    for (size_t i = 0; host != NULL && i < c->n_nodes; i++) {
        if (!c->nodes[i]->unstarted &&
            strcmp(machine_host_of(d, c->nodes[i]->peer_address), host) == 0) {
            return;
        }
    }
    if (host != NULL && machine_remove_processes_at(d, host, &why) != 0) {
        dctl_printf(d->err, "dctl: %s\n", why.text);
    }
}

int trust_removal_end(struct dctl *d, const struct machine_survey *survey, const char *name,
                      const char *host, const char *spared, struct chassis_error *err)
{
    CERT(RevokeRequest) req = CERT_INIT(REVOKE_REQUEST);
    struct certificate_id id;
    req.name = MACHINE_TEXT(d, "%s", name);
    req.removed = true;
    if (certificate_id_of_pem(chassis_view_str(spared), &id)) {
        req.spared_serial = id.serial;
    }
    if (trust_at_blueprint(d, survey, err) != 0 || detach_context(d, name, err) != 0 ||
        trust_at_blueprint(d, survey, err) != 0) {
        return dctl_code_of(err);
    }
    int rc = trust_revoke(d, &req, NULL, err);
    /* Run on the machine itself, the revocation closes the connection that waits for its answer. */
    if (rc == CHASSIS_UNAUTHENTICATED && strstr(chassis_error_text(err), "is revoked") != NULL) {
        rc = 0;
    }
    if (rc != 0 && rc != CHASSIS_UNIMPLEMENTED) {
        return chassis_error_wrap(err, "revoke the certificates of '%s'", name);
    }
    chassis_error_clear(err);
    if (rc != 0) {
        dctl_printf(d->err,
                    "dctl: the certificates of %s stay valid: upgrade all nodes of Blueprint, and "
                    "run `dctl machine revoke %s`\n",
                    name, name);
        return 0;
    }
    dctl_printf(
        d->err,
        "the certificates of %s are revoked, but its disk has the cluster secrets: erase it "
        "and run `dctl machine forget %s`, or run `dctl machine rotate`\n",
        name, name);
    warn_of_other_names(d, name);
    end_registrations(d, survey, host);
    return 0;
}
