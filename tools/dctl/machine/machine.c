/* dctl machine add and list, and the table of all its commands. */
#include <inttypes.h>
#include <strings.h>
#include <time.h>

#include "auth/auth.h"
#include "base/prng.h"
#include "config/join_file.h"
#include "deployment/history.h"
#include "host/ssh.h"
#include "host/words.h"
#include "machine.h"
#include "members.h"
#include "options.h"
#include "os/os.h"
#include "settings.h"
#include "trust/trust.h"

enum {
    DAY_MS = 24 * 3600 * 1000,
    START_SEEN_MS = 3000,
    REPORT_MS = 15000,
};

struct adding {
    struct machine machine;
    const char *ssh; /* its destination; NULL = the invitation is printed */
    const char *old; /* of --replace; NULL = none */
    bool force;
    bool all_started; /* the caller has started every service of the platform */
    struct machine_tls tls;
    uint64_t lifetime_s;
    struct machine_survey survey;
    struct join_file invitation;
    struct host_words elsewhere; /* the services that run on other members or nowhere */
    struct host_words placed;    /* SERVICE@MACHINE for each machine of the other services */
    bool invites;                /* a member has yet to start */
};

static int check_ssh(struct dctl *d)
{
    const char *to = dctl_string(d, "ssh");
    return to == NULL || host_is_destination(to)
               ? 0
               : dctl_usage(d, "--ssh '%s' must be [USER@]HOST or ssh://[USER@]HOST[:PORT]", to);
}

static bool show_line(void *arg, const char *line)
{
    dctl_printf(arg, "%s\n", line);
    return true;
}

/* `command` is a constant: all that a user has typed travels as `input`. */
static int run_there(struct dctl *d, const char *to, const char *command, const char *input,
                     struct chassis_error *err)
{
    struct host_ssh ssh = {.destination = to,
                           .command = command,
                           .input = chassis_view_str(input),
                           .take_line = show_line,
                           .arg = d->err};
    int rc = host_ssh(d, &ssh, err);
    if (ssh.printed[0] != '\0') {
        show_line(d->err, ssh.printed);
    }
    if (rc == 0) {
        return 0;
    }
    err->code = CHASSIS_FAILED_PRECONDITION; /* the platform itself can be reached */
    return chassis_error_wrap(err,
                              "`%s` on %s (run this command again once the cause above is gone)",
                              command, ssh.destination);
}

/* --- adding --- */

static bool is_at(struct dctl *d, const machine_member *m, const char *host)
{
    return strcasecmp(machine_host_of(d, m->peer_address), host) == 0;
}

/* What can be refused is refused before the first change. */
static int check_members(struct dctl *d, const struct adding *a, struct chassis_error *err)
{
    const struct machine *new = &a->machine;
    if (a->old != NULL && !members_have(&a->survey, a->old) &&
        !trust_removal_is_open(d, &a->survey, a->old)) {
        if (!members_have(&a->survey, new->name)) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                     "--replace: no service has a member '%s': see dctl machine "
                                     "list; if it is removed already, leave the option out",
                                     a->old);
        }
        dctl_printf(d->err, "dctl: no service has a member '%s', so none is removed\n", a->old);
    }
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        const machine_cluster *c = a->survey.clusters[i];
        for (size_t k = 0; c != NULL && k < c->n_nodes; k++) {
            const machine_member *m = c->nodes[k];
            bool named = strcmp(m->name, new->name) == 0;
            bool goes = !m->connected && a->old != NULL && strcmp(m->name, a->old) == 0;
            if (named != is_at(d, m, new->host) && !goes && !(named && m->unstarted)) {
                return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                         "%s has the member '%s' at %s; its name and address are "
                                         "free with --replace, once it is switched off",
                                         machine_services[i], m->name, m->peer_address);
            }
            if (strcmp(machine_host_of(d, m->peer_address), "localhost") == 0) {
                return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                         "%s is at %s: run dctl machine init on its machine",
                                         machine_services[i], m->peer_address);
            }
        }
    }
    return 0;
}

static int certify(struct dctl *d, struct adding *a, struct chassis_error *err)
{
    const char *names[] = {a->machine.name, a->machine.host}, *own = dctl_tls().ca;
    const char *trusted = own != NULL ? host_read(d, own, NULL) : NULL;
    int rc = machine_tls_of_options(d, &a->tls, err);
    if (rc != 0 || a->tls.ca != NULL) {
        return rc != 0 ? rc : machine_tls_check(&a->tls, a->machine.host, err);
    }
    rc = dctl_client_at(d, a->survey.targets[MACHINE_BLUEPRINT], err);
    rc = rc != 0 ? rc
                 : machine_sign(d, names, 1 + (strcmp(names[0], names[1]) != 0), a->lifetime_s,
                                &a->tls, err);
    if (rc == CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "Blueprint keeps no authority: give --machine-ca, --machine-cert "
                                 "and --machine-key, or run dctl machine init first");
    }
    /* While an authority is being changed, the file has two. */
    struct machine_tls both = {trusted, a->tls.certificate, a->tls.key};
    if (rc == 0 && trusted != NULL &&
        machine_tls_check(&both, NULL, &(struct chassis_error){0}) == 0) {
        a->tls = both;
    }
    return rc;
}

/* If only machines that have left have it, this may be one of them under a new name. */
static bool belongs_elsewhere(const struct adding *a, const deploy_record *record)
{
    bool on_members = false, on_any = false;
    for (size_t i = 0; i < record->n_machines; i++) {
        const deploy_result *m = record->machines[i];
        if (m->outcome == DEPLOY_OUTCOME(REMOVED)) {
            continue;
        }
        if (strcmp(m->machine, a->machine.name) == 0) {
            return false;
        }
        on_any = true;
        on_members = on_members || members_have(&a->survey, m->machine);
    }
    return on_members || !on_any;
}

/* The machine cannot ask for them in time: an invitation's certificate has no rights. */
static int find_services_elsewhere(struct dctl *d, struct adding *a, struct chassis_error *err)
{
    deploy_summary **summaries;
    CHASSIS_TRY(dctl_client_at(d, a->survey.targets[MACHINE_BLUEPRINT], err));
    CHASSIS_TRY(deploy_summaries_read(d, &summaries, err));
    for (; *summaries != NULL; summaries++) {
        const deploy_record *current = (*summaries)->current;
        if (belongs_elsewhere(a, current)) {
            host_words_add(d, &a->elsewhere, current->service);
            continue;
        }
        for (size_t i = 0; i < current->n_machines; i++) {
            if (current->machines[i]->outcome != DEPLOY_OUTCOME(REMOVED)) {
                host_words_add(
                    d, &a->placed,
                    MACHINE_TEXT(d, "%s@%s", current->service, current->machines[i]->machine));
            }
        }
    }
    return 0;
}

static int add_member(struct dctl *d, struct adding *a, enum machine_service service,
                      uint64_t *ret_id, struct chassis_error *err)
{
    Draft__Cluster__V1__AddRequest req = DRAFT__CLUSTER__V1__ADD_REQUEST__INIT;
    Draft__Cluster__V1__AddResponse *res = NULL;
    const machine_cluster *c = a->survey.clusters[service];
    const char *port = machine_port_of(machine_find(c, c->leader)->peer_address);
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    chassis_auth_sha256(chassis_view(a->invitation.token, JOIN_TOKEN_LEN), hash);
    req.name = MACHINE_TEXT(d, "%s", a->machine.name);
    req.peer_address = MACHINE_TEXT(d, "%s", machine_address(d, a->machine.host, port));
    req.token_sha256 = (ProtobufCBinaryData){sizeof hash, hash};
    req.ttl_seconds = (uint32_t)a->lifetime_s;
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc = dctl_client_at(d, a->survey.targets[service], err);
    if (rc != 0) {
        return rc;
    }
    do {
        rc = DCTL_READ(d, cluster_add, &req, &res, err); /* a second call changes nothing */
    } while (dctl_exit_of(rc) == DCTL_UNAVAILABLE && machine_pause(began_ns, MACHINE_PATIENCE_MS));
    if (rc != 0) {
        return chassis_error_wrap(err, "add '%s' to %s", req.name, machine_services[service]);
    }
    *ret_id = res->id;
    a->invites = true;
    return 0;
}

/* An earlier run may have started the member, which has connected since the survey. */
static bool has_started_since(struct dctl *d, const struct adding *a, enum machine_service service,
                              uint64_t id)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    do {
        struct chassis_error ignored = {0};
        machine_cluster *cluster;
        const machine_member *m =
            machine_status(d, a->survey.targets[service], &cluster, &ignored) == 0
                ? machine_find(cluster, a->machine.name)
                : NULL;
        if (m != NULL && m->id == id && !m->unstarted) {
            return true;
        }
    } while (machine_pause(began_ns, START_SEEN_MS));
    return false;
}

/* Members that have started are listed too, so that the machine can finish what it began. */
static int invite_to(struct dctl *d, struct adding *a, enum machine_service service,
                     struct chassis_error *err)
{
    const machine_member *m = machine_find(a->survey.clusters[service], a->machine.name);
    struct join_service *entry = &a->invitation.services[a->invitation.n_services++];
    int rc = 0;
    if (m != NULL && (m->removing || (m->unstarted && !is_at(d, m, a->machine.host)))) {
        rc = members_remove(d, &a->survey, service, m, err);
        m = NULL;
    }
    if (m != NULL && !m->unstarted) {
        entry->member = m->id;
    } else if (rc == 0) {
        rc = add_member(d, a, service, &entry->member, err);
        if (rc != 0 && m != NULL && has_started_since(d, a, service, m->id)) {
            chassis_error_clear(err);
            entry->member = m->id;
            rc = 0;
        }
    }
    if (rc != 0) {
        return rc;
    }
    entry->name = machine_services[service];
    entry->cluster = a->survey.clusters[service]->cluster_id;
    char *rest = MACHINE_TEXT(d, "%s", a->survey.targets[service]);
    while (rest != NULL && entry->n_ask < JOIN_ASK_MAX) {
        entry->ask[entry->n_ask++] = strsep(&rest, ",");
    }
    return 0;
}

static const char *invite(struct dctl *d, struct adding *a, struct chassis_error *err)
{
    a->invitation = (struct join_file){.name = a->machine.name,
                                       .address = a->machine.host,
                                       .expires_s = time(NULL) + (int64_t)a->lifetime_s,
                                       .ca = a->tls.ca,
                                       .certificate = a->tls.certificate,
                                       .key = a->tls.key};
    chassis_base_random_bytes(a->invitation.token, JOIN_TOKEN_LEN);
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        if (a->survey.targets[s] != NULL && invite_to(d, a, s, err) != 0) {
            return NULL;
        }
    }
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, "# An invitation for dctl machine join. Keep it secret.\n");
    /* `fuse`: the platform has one. `lasting`: the certificate is not exchanged. */
    chassis_buf_printf(&text, "fuse: %s\n",
                       a->survey.targets[MACHINE_FUSE] != NULL ? "true" : "false");
    chassis_buf_printf(&text, "lasting: %s\n", dctl_flag(d, "machine-cert") ? "true" : "false");
    chassis_buf_printf(&text, "elsewhere: \"%s\"\n", host_words_join(d, &a->elsewhere, ","));
    chassis_buf_printf(&text, "placed: \",%s\"\n", host_words_join(d, &a->placed, ","));
    if (a->ssh != NULL || a->invites) {
        chassis_buf_append_str(
            &text, settings_fetch(d, a->survey.clusters[MACHINE_BLUEPRINT], &a->machine, a->ssh));
    }
    if (a->machine.bind != NULL) {
        chassis_buf_printf(&text, "bind: \"%s\"\n", a->machine.bind);
    }
    join_file_print(&a->invitation, &text);
    const char *copy = MACHINE_TEXT(d, "%s", (const char *)text.data);
    chassis_buf_fini(&text);
    return copy;
}

/* What the new machine is still waited for; NULL = nothing. */
static const char *awaited(struct dctl *d, const struct adding *a, bool *ret_catches_up)
{
    const struct machine_survey *s = &a->survey;
    *ret_catches_up = false;
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        const machine_member *m = machine_find(s->clusters[i], a->machine.name);
        if (s->targets[i] != NULL && (m == NULL || !m->connected)) {
            return MACHINE_TEXT(d, "%s does not answer", machine_services[i]);
        }
        if (m != NULL && (m->learner || m->missing != 0)) {
            *ret_catches_up = true;
            return MACHINE_TEXT(d, "%s has applied entry %" PRIu64 " and lacks %" PRIu64 " besides",
                                machine_services[i], m->applied, m->missing);
        }
    }
    return s->targets[MACHINE_FUSE] != NULL && !machine_runs(d, s, MACHINE_FUSE, a->machine.host)
               ? "fuse is not ready"
               : NULL;
}

static int await_votes(struct dctl *d, struct adding *a, struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns(), alive_ns = began_ns, reported_ns = began_ns;
    for (;;) {
        bool catches_up;
        if (machine_survey_led(d, &a->survey, MACHINE_PATIENCE_MS, err) != 0) {
            return dctl_code_of(err);
        }
        const char *what = awaited(d, a, &catches_up);
        if (what == NULL) {
            return 0;
        }
        uint64_t now_ns = chassis_os_monotonic_ns();
        alive_ns = catches_up ? now_ns : alive_ns;
        if (now_ns - alive_ns > MACHINE_PATIENCE_MS * CHASSIS_NS_PER_MS ||
            !machine_pause(began_ns, dctl_duration_ms(d, "wait", DAY_MS))) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                     "on %s, %s: see its journal, and run this command again",
                                     a->machine.name, what);
        }
        if (now_ns - reported_ns > REPORT_MS * CHASSIS_NS_PER_MS) {
            dctl_printf(d->err, "waiting for %s: %s\n", a->machine.name, what);
            reported_ns = now_ns;
        }
    }
}

/* With the old name, a member that has never started is the new machine's. */
static bool old_machine_is_member(const struct adding *a)
{
    bool renamed = strcmp(a->old, a->machine.name) != 0, found = false;
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        const machine_member *m = machine_find(a->survey.clusters[i], a->old);
        found = found || (m != NULL && (renamed || !m->unstarted));
    }
    return found;
}

/* A machine of which only some members are replaced keeps its certificates. */
static bool old_machine_leaves(const struct adding *a)
{
    bool answers = false;
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        const machine_member *m = machine_find(a->survey.clusters[i], a->old);
        answers = answers || (m != NULL && m->connected);
    }
    return old_machine_is_member(a) && (!answers || strcmp(a->old, a->machine.name) != 0);
}

/* Under the old name, the invitation's certificate must be signed after the revocation. */
static int revoke_silent(struct dctl *d, struct adding *a, const char *host,
                         struct chassis_error *err)
{
    if (old_machine_is_member(a) || !trust_removal_is_open(d, &a->survey, a->old)) {
        return 0;
    }
    const char *given = dctl_flag(d, "machine-cert") ? a->tls.certificate : NULL;
    int rc = trust_removal_end(d, &a->survey, a->old, host, given, err);
    return rc != 0 || strcmp(a->old, a->machine.name) != 0 ? rc : certify(d, a, err);
}

/* With the old name, a member that has never started is the new one, of an earlier run. */
static int remove_silent(struct dctl *d, struct adding *a, struct chassis_error *err)
{
    if (a->old == NULL) {
        return 0;
    }
    const char *host = members_host(d, &a->survey, a->old);
    if (old_machine_leaves(a) && trust_removal_begin(d, &a->survey, a->old, err) != 0) {
        return dctl_code_of(err);
    }
    const machine_member *draco = machine_find(a->survey.clusters[MACHINE_DRACO], a->old);
    int rc =
        draco == NULL || !draco->connected ? members_delete_route(d, &a->survey, a->old, err) : 0;
    for (int i = MACHINE_CLUSTERS - 1; rc == 0 && i >= 0; i--) {
        const machine_member *m = machine_find(a->survey.clusters[i], a->old);
        if (m != NULL && !m->connected && !(m->unstarted && strcmp(a->old, a->machine.name) == 0)) {
            rc = members_remove(d, &a->survey, (enum machine_service)i, m, err);
        }
    }
    return rc != 0 ? rc : revoke_silent(d, a, host, err);
}

/* An interrupted removal of this name is finished first. Afterwards nothing would tell the former
 * machine's certificates from the new one's. */
static int add(struct dctl *d, struct adding *a, struct chassis_error *err)
{
    CHASSIS_TRY(members_survey(d, &a->survey, err));
    if (!a->all_started) {
        members_warn_of_absent(d, &a->survey);
    }
    if (a->old == NULL && !members_have(&a->survey, a->machine.name) &&
        trust_removal_is_open(d, &a->survey, a->machine.name)) {
        a->old = a->machine.name;
    }
    if (a->old != NULL && old_machine_leaves(a) && !dctl_flag(d, "leave-data")) {
        CHASSIS_TRY(members_check_data(d, &a->survey, a->old, err));
    }
    if (check_members(d, a, err) != 0 || find_services_elsewhere(d, a, err) != 0 ||
        certify(d, a, err) != 0 || remove_silent(d, a, err) != 0) {
        return dctl_code_of(err);
    }
    const char *invitation = invite(d, a, err);
    if (invitation == NULL) {
        return dctl_code_of(err);
    }
    bool catches_up, renamed = a->old != NULL && strcmp(a->old, a->machine.name) != 0;
    if (a->ssh != NULL) {
        const char *command = a->force ? "dctl machine join --force" : "dctl machine join";
        if (run_there(d, a->ssh, command, invitation, err) != 0) {
            return dctl_code_of(err);
        }
    } else if (a->invites || (awaited(d, a, &catches_up) != NULL && !catches_up)) {
        fputs(invitation, d->out);
        dctl_printf(d->err,
                    "give this invitation to `dctl machine join` on %s; then run this "
                    "command again, and it finishes\n",
                    a->machine.name);
        return DCTL_OK;
    }
    if (await_votes(d, a, err) != 0 || (renamed && members_have(&a->survey, a->old) &&
                                        members_remove_machine(d, &a->survey, a->old, err) != 0)) {
        return dctl_code_of(err);
    }
    return members_finish(d, &a->survey, renamed ? a->old : NULL);
}

int machine_add(struct dctl *d, const struct machine *m, const char *ssh, enum machine_past past,
                struct chassis_error *err)
{
    struct adding a = {.old = past == MACHINE_REINSTALLED ? m->name : NULL,
                       .force = past == MACHINE_REMOVED,
                       .all_started = true,
                       .machine = *m,
                       .ssh = ssh,
                       .survey.invites = true,
                       .lifetime_s = DAY_MS / 1000};
    /* The steps read the options of dctl machine add, of which the caller has given none. */
    const struct dctl_command *caller = d->command;
    unsigned n_given = d->n_given;
    d->command = dctl_machine_commands;
    while (strcmp(d->command->name, "machine add") != 0) {
        d->command++;
    }
    d->n_given = 0;
    int rc = add(d, &a, err);
    d->command = caller;
    d->n_given = n_given;
    return rc;
}

static int cmd_add(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct adding a = {.ssh = dctl_string(d, "ssh"),
                       .old = dctl_string(d, "replace"),
                       .force = dctl_flag(d, "force"),
                       .survey.invites = true,
                       .lifetime_s = dctl_duration_ms(d, "lifetime", DAY_MS) / 1000};
    int rc = machine_parse(d, argv[0], &a.machine);
    rc = rc != 0 ? rc : check_ssh(d);
    if (rc == 0 && (a.lifetime_s == 0 || a.lifetime_s > 7 * (DAY_MS / 1000))) {
        rc = dctl_usage(d, "--lifetime is between 1s and 7d");
    }
    if (rc == 0 && dctl_flag(d, "force") && !dctl_flag(d, "ssh")) {
        rc = dctl_usage(d, "--force needs --ssh; else give it to dctl machine join");
    }
    return rc != 0 ? rc : add(d, &a, err);
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct machine_survey s = {0};
    int rc = machine_survey(d, &s, err);
    return rc != 0 ? rc : machine_print(d, &s, NULL);
}

/* clang-format off */
#define FORCE {"force", 0, DCTL_FLAG, NULL, "Move data that are in use aside.", NULL, false}
static const struct dctl_option init_options[] = {
    MACHINE_BIND_OPTION,
    MACHINE_FILE_OPTIONS,
    {"authority-key", 0, DCTL_FILE, "FILE",
     "The key of your own authority, so that Blueprint signs with it.", NULL, false},
    {0},
};
static const struct dctl_option add_options[] = {
    {"ssh", 0, DCTL_STRING, "[USER@]HOST",
     "Run dctl machine join there, as root or by sudo; else the invitation is printed.", NULL, false},
    {"replace", 0, DCTL_STRING, "NAME", "Remove this machine: first if it is dead, else last.", NULL, false},
    {"leave-data", 0, DCTL_FLAG, NULL, "Also if the replaced machine runs, and has local data or a service's only instance.", NULL, false},
    FORCE,
    {"lifetime", 0, DCTL_DURATION, "TIME", "How long the invitation is valid (24h).", NULL, false},
    {"wait", 0, DCTL_DURATION, "TIME", "How long the machine may take to catch up (24h).", NULL, false},
    MACHINE_BIND_OPTION,
    MACHINE_FILE_OPTIONS,
    {0},
};
static const struct dctl_option join_options[] = {FORCE, {0}};
static const struct dctl_option certificate_options[] = {
    {"host", 0, DCTL_STRING, "HOST", "A DNS name or IP address at which the holder is called.", NULL, true},
    {"lifetime", 0, DCTL_DURATION, "TIME", "How long it is valid (365d).", NULL, false},
    {"to", 0, DCTL_FILE, "DIRECTORY", "Where the files go (the current directory).", NULL, false},
    {"with-context", 0, DCTL_FLAG, NULL, "Also write a draft.yaml, for dctl context import.", NULL, false},
    {0},
};
static const struct dctl_option renew_options[] = {
    {"force", 0, DCTL_FLAG, NULL, "Also if it is not due.", NULL, false},
    {0},
};
static const struct dctl_option remove_options[] = {
    {"leave-data", 0, DCTL_FLAG, NULL, "Also if it has local data or the only instance of a deployed service.", NULL, false},
    {0},
};

const struct dctl_command dctl_machine_commands[] = {
    {"machine init", "NAME@HOST", "Make this machine the first of a platform, with TLS.",
     "As root. Makes an authority, unless the services have certificates, and restarts them. Their\n"
     "data stay. From then on every caller needs a certificate. With another HOST it moves a\n"
     "lone machine.",
     1, 1, init_options, machine_cmd_init},
    {"machine add", "NAME@HOST", "Add a machine to every service of the platform.",
     "The machine needs Draft's packages. After an interruption, run the same command again.",
     1, 1, add_options, cmd_add},
    {"machine join", "[FILE]", "Take the invitation of dctl machine add, from FILE or standard input.",
     "As root, on the new machine. No data are deleted.", 0, 1, join_options, machine_cmd_join},
    {"machine remove", "NAME", "Remove a machine from every service, and revoke its certificates.", NULL, 1, 1, remove_options, machine_cmd_remove},
    {"machine list", "", "Services and machines, and whether one may fail.", NULL, 0, 0, NULL, cmd_list},
    {"machine certificate", "NAME", "Have Blueprint sign a certificate for a person or a service.",
     "Writes NAME.pem, NAME.key and ca.pem. The key is made here and is not sent.",
     1, 1, certificate_options, machine_cmd_certificate},
    {"machine renew", "", "Renew this machine's certificate if half of its time is over.",
     "As root. Also updates the addresses in machine.env, and reports damaged deployments to Blueprint.\n"
     "The timer draft-renew does it daily.\n"
     "A certificate that has expired is renewed from this machine's copy of the authority.", 0, 0, renew_options, machine_cmd_renew},
    {0},
};
/* clang-format on */
