/* dctl machine init: the first machine of a platform. */
#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "draft/certificates/v1/certificates.chassis.h"
#include "machine.h"
#include "os/os.h"
#include "member/authority.h"

enum { ASK_MS = 3000 };

struct init {
    struct machine machine;
    struct machine_config configs[MACHINE_SERVICES]; /* without a program: it does not run here */
    struct machine_tls tls;                          /* without a ca: the present files stay */
    const char *authority_key;                       /* for Blueprint; NULL = none */
    const char *yamls[MACHINE_SERVICES];             /* new contents; NULL = unchanged */
    const char *made;                                /* for the report */
    const char *key_file;                            /* of --authority-key; may be NULL */
    const char *former_host; /* the machine moves away from it; NULL = it stays */
};

static int find_services(struct dctl *d, struct init *in, struct chassis_error *err)
{
    if (machine_configs_read(d, in->configs, err) != 0) {
        return dctl_code_of(err);
    }
    const char *name = in->configs[MACHINE_BLUEPRINT].node_id;
    const char *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    if (host != NULL && strcmp(name, in->machine.name) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "this machine is %s@%s already",
                                 name, host);
    }
    if (name[0] != '\0' && strcmp(name, in->machine.name) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "raft.node-id calls this machine '%s': give that name", name);
    }
    in->former_host = host != NULL && strcmp(host, in->machine.host) != 0 ? host : NULL;
    return 0;
}

static bool has_had_peers(struct dctl *d, const struct machine_config *c)
{
    return access(MACHINE_TEXT(d, "%s/consensus/members", c->data), F_OK) == 0 ||
           access(MACHINE_TEXT(d, "%s/consensus/peers", c->data), F_OK) == 0;
}

/* Only a lone node adopts another address. Blueprint is the first cluster to get a member and the
 * last to lose it. It need not run if it has never had another one. */
static int check_may_move(struct dctl *d, const struct init *in, struct chassis_error *err)
{
    const struct machine_config *c = &in->configs[MACHINE_BLUEPRINT];
    const struct chassis_call_options options = {.timeout_ms = ASK_MS};
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    machine_cluster *cluster;
    if (!has_had_peers(d, c)) {
        return 0;
    }
    bool answers = machine_call_as(d, c, err) == 0 &&
                   DCTL_CALL(d, cluster_status, &options, &req, &cluster, err) == 0;
    if (answers && cluster->n_nodes == 1 && machine_find(cluster, in->machine.name) != NULL) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "this machine is %s@%s already, and a member of a cluster moves by "
                             "dctl machine add --replace%s",
                             in->machine.name, in->former_host,
                             answers ? ""
                                     : "; if it is the last one, let Blueprint run at its former "
                                       "address during this command");
}

static int certify_new_address(struct dctl *d, struct init *in, struct chassis_error *err)
{
    const char *secret = machine_secret_file(&in->configs[MACHINE_BLUEPRINT]);
    const char *ca = host_read(d, MACHINE_TLS "/ca.pem", err);
    struct machine_authority a;
    in->made = "renewed";
    if (ca == NULL || machine_authority_load(d, MACHINE_AUTHORITY, secret, &a, err) != 0 ||
        machine_authority_certify(d, &a, ca, &in->machine, &in->tls, err) != 0) {
        err->code = CHASSIS_FAILED_PRECONDITION;
        return chassis_error_wrap(
            err, "give --machine-ca, --machine-cert and --machine-key for '%s'", in->machine.host);
    }
    return 0;
}

/* A new authority would cut a node off from peers that talk in plain text. */
static int check_alone(struct dctl *d, const struct init *in, struct chassis_error *err)
{
    const char *port = in->configs[MACHINE_BLUEPRINT].port;
    const char *own =
        MACHINE_TEXT(d, "127.0.0.1:%s,%s", port, machine_address(d, in->machine.host, port));
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    machine_cluster *cluster;
    machine_call_with(d, NULL, NULL);
    if (host_systemctl(d, "start", machine_unit(d, MACHINE_BLUEPRINT), err) != 0 ||
        dctl_client_at(d, own, err) != 0 ||
        DCTL_READ(d, cluster_status, &req, &cluster, err) != 0) {
        return chassis_error_wrap(err, "ask this machine's Blueprint");
    }
    return cluster->n_nodes <= 1
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "Blueprint has %zu nodes without TLS: give them all "
                                   "certificates first",
                                   cluster->n_nodes);
}

static int make_authority(struct dctl *d, struct init *in, struct chassis_error *err)
{
    struct chassis_buf ca = {0}, ca_key = {0}, request = {0}, key = {0}, certificate = {0};
    const char *names[] = {MACHINE_HOLDER, in->machine.name, in->machine.host};
    authority_make(time(NULL), &ca, &ca_key);
    authority_request(&request, &key);
    struct authority a = {chassis_buf_view(&ca), chassis_buf_view(&ca_key)};
    struct authority_order order = {
        chassis_buf_view(&request), names, 2 + (strcmp(names[1], names[2]) != 0), time(NULL),
        AUTHORITY_YEAR_S,           0};
    int rc = authority_sign(&a, &order, &certificate, err);
    in->tls = (struct machine_tls){MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(ca)),
                                   MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(certificate)),
                                   MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(key))};
    in->authority_key = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(ca_key));
    chassis_secret_wipe(&ca_key);
    chassis_secret_wipe(&key);
    chassis_buf_fini(&ca);
    chassis_buf_fini(&request);
    chassis_buf_fini(&certificate);
    return rc;
}

/* A Blueprint that was restored has an authority, from which services and people have certificates. */
static int keep_or_make_authority(struct dctl *d, struct init *in, struct chassis_error *err)
{
    const char *secret = machine_secret_file(&in->configs[MACHINE_BLUEPRINT]);
    uint64_t began_ns = chassis_os_monotonic_ns();
    struct machine_authority a;
    int rc;
    do {
        rc = machine_authority_fetch(d, secret, &a, err);
    } while (dctl_exit_of(rc) == DCTL_UNAVAILABLE && machine_pause(began_ns, MACHINE_PATIENCE_MS));
    if (rc == CHASSIS_NOT_FOUND) {
        chassis_error_clear(err);
        in->made = "made the authority and";
        return make_authority(d, in, err);
    }
    if (rc == CHASSIS_FAILED_PRECONDITION) {
        return chassis_error_wrap(err, "restore Blueprint with its former secret, or give an "
                                       "authority of your own with --authority-key");
    }
    in->made = "kept Blueprint's authority, and made";
    return rc != 0 ? chassis_error_wrap(err, "ask Blueprint for its authority")
                   : machine_authority_certify(d, &a, a.certificate, &in->machine, &in->tls, err);
}

static int take_authority_key(struct dctl *d, struct init *in, const char *file,
                              struct chassis_error *err)
{
    const char *ca = in->tls.ca != NULL ? in->tls.ca : host_read(d, MACHINE_TLS "/ca.pem", NULL);
    if (ca == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "--authority-key needs the files of this machine: give "
                                 "--machine-ca, --machine-cert and --machine-key");
    }
    in->authority_key = host_read(d, file, err);
    struct authority a = {chassis_view_str(ca), chassis_view_str(in->authority_key)};
    return in->authority_key == NULL || authority_check(&a, time(NULL), err) != 0
               ? chassis_error_wrap(err, "--authority-key")
               : 0;
}

/* The files of the options, else those that the machine has, else those of a new authority. */
static int choose_tls(struct dctl *d, struct init *in, struct chassis_error *err)
{
    const struct machine_tls *configured = &in->configs[MACHINE_BLUEPRINT].tls_files;
    const char *key_file = in->key_file;
    bool has_tls = configured->certificate != NULL;
    bool begun = access(MACHINE_ENV, F_OK) == 0;
    if (machine_tls_of_options(d, &in->tls, err) != 0 ||
        (!has_tls && check_alone(d, in, err) != 0)) {
        return dctl_code_of(err);
    }
    if (has_tls && configured->ca == NULL && in->tls.ca == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "Blueprint has a certificate, and no service.network.tls.ca");
    }
    if (in->tls.ca == NULL && has_tls && !begun &&
        machine_tls_load(d, configured, &in->tls, err) != 0) {
        return dctl_code_of(err);
    }
    in->made = in->tls.ca != NULL ? "took" : "kept";
    if (key_file != NULL && take_authority_key(d, in, key_file, err) != 0) {
        return dctl_code_of(err);
    }
    if (in->tls.ca == NULL && !begun) {
        return keep_or_make_authority(d, in, err);
    }
    if (in->tls.ca == NULL) {
        return in->former_host != NULL ? certify_new_address(d, in, err)
                                       : machine_renew_expired(d, err);
    }
    int rc = machine_tls_check(&in->tls, in->machine.host, err);
    return rc != 0 ? rc
                   : machine_tls_check_holder(&in->tls, in->configs[MACHINE_BLUEPRINT].peers, err);
}

/* The key is the same on all machines and people add to it, so it stands in NAME.yaml. */
static int plan_operators(struct dctl *d, struct init *in, struct chassis_error *err)
{
    const char *name = in->configs[MACHINE_BLUEPRINT].first_operator;
    const char *trial = MACHINE_ETC "/.trial.yaml";
    for (enum machine_service s = 0; s < MACHINE_SERVICES; s++) {
        struct machine_config c = in->configs[s];
        if (c.program == NULL || c.first_operator != NULL) {
            continue;
        }
        const char *text = host_read(d, machine_yaml(d, s), err);
        if (text == NULL) {
            return dctl_code_of(err);
        }
        in->yamls[s] = MACHINE_TEXT(
            d,
            "%s%s# Certificates with these names are operators.\nservice.network.operators: [%s]\n",
            text, text[0] != '\0' && text[strlen(text) - 1] != '\n' ? "\n" : "",
            name != NULL && authority_name_valid(name) ? name : "operator");
        int rc = host_write(trial, chassis_view_str(in->yamls[s]), 0600, false, err);
        rc = rc != 0 ? rc : machine_config_read(d, s, trial, &c, err);
        unlink(trial);
        if (rc != 0) {
            return chassis_error_wrap(
                err, "add 'operator' to service.network.operators in '%s' yourself",
                machine_yaml(d, s));
        }
    }
    return 0;
}

static int each_unit(struct dctl *d, const struct init *in, const char *verb,
                     struct chassis_error *err)
{
    /* Draco needs Fuse to take its route back. */
    static const enum machine_service stops[MACHINE_SERVICES] = {
        MACHINE_DRASI, MACHINE_DRACO, MACHINE_FUSE, MACHINE_CATALYST, MACHINE_BLUEPRINT};
    int rc = 0;
    for (enum machine_service i = 0; rc == 0 && i < MACHINE_SERVICES; i++) {
        enum machine_service s = strcmp(verb, "stop") == 0 ? stops[i] : i;
        rc = in->configs[s].program != NULL ? host_systemctl(d, verb, machine_unit(d, s), err) : 0;
    }
    return rc;
}

/* A machine with peers keeps its guards. Its data may be lost, in repair or not mounted, and a service
 * without the guard would begin a second cluster. */
static bool needs_guard(struct dctl *d, const struct init *in, enum machine_service s)
{
    const struct machine_config *blueprint = &in->configs[MACHINE_BLUEPRINT];
    if (access(MACHINE_TEXT(d, "%s/consensus", in->configs[s].data), F_OK) == 0) {
        return true;
    }
    bool alone = access(MACHINE_TEXT(d, "%s/consensus/identity", blueprint->data), F_OK) == 0 &&
                 !has_had_peers(d, blueprint);
    return !alone && access(MACHINE_ENV, F_OK) == 0 && machine_unit_is_guarded(d, s);
}

static int fit_units(struct dctl *d, const struct init *in, struct chassis_error *err)
{
    int rc = 0;
    for (enum machine_service s = 0; rc == 0 && s < MACHINE_SERVICES; s++) {
        if (in->configs[s].program != NULL) {
            rc = machine_fit_unit(d, s, in->configs[s].data, needs_guard(d, in, s), err);
        }
    }
    return rc != 0 ? rc : host_systemctl(d, "daemon-reload", NULL, err);
}

/* It keeps its mode and its owner: it may hold a password. */
static int replace_yaml(const char *path, const char *text, struct chassis_error *err)
{
    struct stat old;
    int rc = stat(path, &old) != 0
                 ? chassis_error_code(err, -errno, "read '%s'", path)
                 : host_write(path, chassis_view_str(text), old.st_mode & 0777, true, err);
    return rc == 0 && chown(path, old.st_uid, old.st_gid) != 0
               ? chassis_error_code(err, -errno, "change the owner of '%s'", path)
               : rc;
}

static const char *own_address(struct dctl *d, const struct init *in, enum machine_service s)
{
    const struct machine_config *c = &in->configs[s];
    return c->program != NULL ? machine_address(d, in->machine.host, c->port) : NULL;
}

/* No service runs while its files change, so those that run have the present ones. */
static int write_files(struct dctl *d, const struct init *in, struct chassis_error *err)
{
    bool begun = access(MACHINE_ENV, F_OK) == 0;
    bool writes_env = !begun || in->former_host != NULL, changes = writes_env;
    const char *folder;
    for (enum machine_service s = 0; s < MACHINE_SERVICES; s++) {
        changes = changes || in->yamls[s] != NULL;
    }
    int rc = fit_units(d, in, err);
    if (rc == 0 && in->authority_key != NULL) {
        rc = host_write(MACHINE_PENDING_KEY, chassis_view_str(in->authority_key), 0600, false, err);
    } else if (!begun) {
        unlink(MACHINE_PENDING_KEY);
    }
    if (rc == 0 && in->former_host != NULL) { /* their certificate is for the former address */
        rc = each_unit(d, in, "stop", err);
    }
    if (rc == 0 && in->tls.ca != NULL) {
        rc = machine_tls_stage(d, &in->tls, &folder, err);
        rc = rc != 0 ? rc : machine_tls_commit(d, folder, err);
    }
    rc = rc == 0 && changes ? each_unit(d, in, "stop", err) : rc;
    for (enum machine_service s = 0; rc == 0 && s < MACHINE_SERVICES; s++) {
        rc = in->yamls[s] != NULL ? replace_yaml(machine_yaml(d, s), in->yamls[s], err) : 0;
    }
    if (rc != 0 || !writes_env) {
        return rc;
    }
    const char *env = machine_env_text(d, &in->machine, in->configs[MACHINE_BLUEPRINT].peers,
                                       own_address(d, in, MACHINE_BLUEPRINT),
                                       own_address(d, in, MACHINE_CATALYST));
    return host_write(MACHINE_ENV, chassis_view_str(env), 0644, false, err);
}

static int await_services(struct dctl *d, const struct init *in, struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    struct machine_survey survey = {0};
    int rc = machine_call_as_self(d, err);
    for (enum machine_service s = MACHINE_CATALYST; rc == 0 && s < MACHINE_SERVICES; s++) {
        while (rc == 0 && in->configs[s].program != NULL &&
               !machine_runs(d, &survey, s, in->machine.host)) {
            rc = machine_pause(began_ns, MACHINE_PATIENCE_MS)
                     ? machine_survey_led(d, &survey, MACHINE_PATIENCE_MS, err)
                     : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                         "%s is not ready: see journalctl -u draft-%s",
                                         machine_services[s], machine_services[s]);
        }
    }
    return rc != 0 ? rc : machine_survey_led(d, &survey, MACHINE_PATIENCE_MS, err);
}

static int hand_over_authority(struct dctl *d, struct chassis_error *err)
{
    Draft__Certificates__V1__SetAuthorityRequest req =
        DRAFT__CERTIFICATES__V1__SET_AUTHORITY_REQUEST__INIT;
    Draft__Certificates__V1__SetAuthorityResponse *res;
    if (access(MACHINE_PENDING_KEY, F_OK) != 0) {
        return 0;
    }
    const char *key = host_read(d, MACHINE_PENDING_KEY, err);
    const char *ca = key != NULL ? host_read(d, MACHINE_TLS "/ca.pem", err) : NULL;
    if (ca == NULL || machine_call_as_self(d, err) != 0) {
        return dctl_code_of(err);
    }
    req.certificate = MACHINE_TEXT(d, "%s", ca);
    req.key = MACHINE_TEXT(d, "%s", key);
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc;
    do {
        rc = DCTL_WRITE(d, certificates_set_authority, &req, &res, err);
    } while (dctl_exit_of(rc) == DCTL_UNAVAILABLE && machine_pause(began_ns, MACHINE_PATIENCE_MS));
    if (rc != 0) {
        return chassis_error_wrap(err, "give the authority to Blueprint");
    }
    unlink(MACHINE_PENDING_KEY);
    return host_sync_folder(MACHINE_ETC, err);
}

/* The console cannot leave a Blueprint that now has TLS, and a stop may have been cut short.
 * Without raft.node-id, Draco's node had the name of the service. */
static int remove_leftovers(struct dctl *d, const struct init *in, struct chassis_error *err)
{
    const char *before = machine_services[MACHINE_DRACO];
    int rc = machine_call_as_self(d, err);
    rc = rc != 0 ? rc : machine_remove_former_processes(d, in->machine.host, in->former_host, err);
    return rc != 0 || strcmp(in->machine.name, before) == 0
               ? rc
               : machine_delete_draco_route(d, before, err);
}

static int init(struct dctl *d, struct init *in, bool *ret_signs, struct chassis_error *err)
{
    if (machine_check_here(&in->machine, err) != 0 || find_services(d, in, err) != 0 ||
        (in->former_host != NULL && check_may_move(d, in, err) != 0) ||
        choose_tls(d, in, err) != 0 || plan_operators(d, in, err) != 0 ||
        write_files(d, in, err) != 0 || each_unit(d, in, "start", err) != 0 ||
        await_services(d, in, err) != 0 || fit_units(d, in, err) != 0 ||
        hand_over_authority(d, err) != 0 || remove_leftovers(d, in, err) != 0 ||
        machine_settle(d, ret_signs, err) != 0) {
        return dctl_code_of(err);
    }
    machine_restart_console(d);
    return 0;
}

int machine_init(struct dctl *d, const struct machine *m, bool *ret_signs,
                 struct chassis_error *err)
{
    struct init in = {.machine = *m};
    return init(d, &in, ret_signs, err);
}

static int print_result(struct dctl *d, const struct init *in, bool signs)
{
    unsigned n = 0;
    for (enum machine_service s = 0; s < MACHINE_SERVICES; s++) {
        n += in->configs[s].program != NULL;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "name", in->machine.name);
    dctl_add_u64(&d->arena, map, "services", n);
    dctl_add_text(&d->arena, map, "context", signs ? MACHINE_ETC "/operator" : NULL);
    if (d->format == DCTL_TABLE) {
        dctl_printf(d->out, "%s the certificate of %s; %u service%s with TLS\n", in->made,
                    in->machine.name, n, n == 1 ? " runs" : "s run");
    }
    return dctl_print_or(d, map, "%s\n",
                         signs ? "an operator's context is in " MACHINE_ETC "/operator"
                               : "Blueprint signs nothing: certificates come from your authority");
}

int machine_cmd_init(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct init in = {.key_file = dctl_string(d, "authority-key")};
    int rc = machine_parse(d, argv[0], &in.machine);
    int lock = rc == 0 ? machine_lock(err) : -1;
    if (lock < 0) {
        return rc != 0 ? rc : lock;
    }
    bool signs = false;
    rc = init(d, &in, &signs, err);
    close(lock);
    return rc != 0 ? rc : print_result(d, &in, signs);
}
