/* dctl machine join: this machine takes an invitation.
 *
 * First it only looks, and a refusal changes nothing. Then it changes files while no service runs.
 * The file `joined` notes how far each service has come, as "STAGE SERVICE CLUSTER MEMBER":
 *
 *     (no line) ──▶ clearing ──▶ cleared       clearing: its data may be moved aside
 *                                              cleared: whatever is there now is this member's
 */
#include <errno.h>
#include <inttypes.h>
#include <time.h>
#include <unistd.h>

#include "apps/apps.h"
#include "auth/auth.h"
#include "base/hex.h"
#include "config/join_file.h"
#include "machine.h"
#include "os/files.h"
#include "cli/value.h"
#include "settings.h"

#define JOINED MACHINE_ETC "/joined"
#define TRIAL  MACHINE_ETC "/.trial.yaml"

enum part {
    PART_ABSENT,  /* neither here nor in the platform */
    PART_SURPLUS, /* only here; it would serve alone beside the platform */
    PART_STAYS,   /* it is a member already, or it is Fuse */
    PART_JOINS,
};

struct joining {
    const char *text; /* of the invitation */
    struct join_file file;
    struct machine machine;
    const char *tls_folder;
    enum part parts[MACHINE_SERVICES];
    struct machine_config configs[MACHINE_SERVICES]; /* as they will be */
    struct chassis_view yamls[MACHINE_SERVICES];     /* the platform's; empty = ours stays */
    struct chassis_view site_file;                   /* empty unless the platform is a site */
};

static const struct join_service *invited(const struct joining *j, enum machine_service s)
{
    return s != MACHINE_FUSE ? join_file_service(&j->file, machine_services[s]) : NULL;
}

static bool says(const struct joining *j, const char *key)
{
    return strcmp(chassis_yaml_text(chassis_yaml_root(j->file.yaml), key, ""), "true") == 0;
}

/* --- the file `joined` --- */

static const char *stage_line(struct dctl *d, const struct joining *j, enum machine_service s,
                              const char *stage)
{
    const struct join_service *service = invited(j, s);
    return MACHINE_TEXT(d, "%s %s %s %" PRIu64 "\n", stage, service->name, service->cluster,
                        service->member);
}

static const char *used_line(struct dctl *d, const struct joining *j)
{
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    char digits[2 * sizeof hash + 1];
    chassis_auth_sha256(chassis_view(j->file.token, JOIN_TOKEN_LEN), hash);
    hex_encode(hash, sizeof hash, digits);
    return MACHINE_TEXT(d, "used %s\n", digits);
}

static bool is_noted(struct dctl *d, const char *line)
{
    const char *text = host_read(d, JOINED, NULL);
    return text != NULL && strstr(text, line) != NULL;
}

static int note(struct dctl *d, const char *line, struct chassis_error *err)
{
    const char *text = host_read(d, JOINED, NULL);
    text = MACHINE_TEXT(d, "%s%s", text != NULL ? text : "# How far dctl machine join has come.\n",
                        line);
    return is_noted(d, line) ? 0 : host_write(JOINED, chassis_view_str(text), 0644, false, err);
}

/* --- looking --- */

static int check_invitation(struct dctl *d, struct joining *j, struct chassis_error *err)
{
    const struct join_file *f = &j->file;
    struct machine_tls tls = {f->ca, f->certificate, f->key};
    j->machine = (struct machine){
        f->name, f->address, chassis_yaml_text(chassis_yaml_root(f->yaml), "bind", NULL), true};
    if (f->ca == NULL || f->certificate == NULL || f->key == NULL ||
        invited(j, MACHINE_BLUEPRINT) == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "this is no complete invitation: dctl machine add makes one");
    }
    if (is_noted(d, used_line(d, j))) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                 "the invitation was used: this machine has joined with it");
    }
    if (f->expires_s <= time(NULL)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the invitation has expired: run dctl machine add again");
    }
    if (machine_validate(&j->machine, err) != 0 || machine_tls_check(&tls, f->address, err) != 0) {
        return dctl_code_of(err);
    }
    return machine_tls_stage(d, &tls, &j->tls_folder, err);
}

/* The addresses of the invitation, after `first` if that is not NULL. */
static const char *addresses(struct dctl *d, const struct join_service *service, const char *first)
{
    const char *list = first;
    for (unsigned i = 0; i < service->n_ask; i++) {
        const char *address = service->ask[i];
        struct machine m = {.name = "any", .host = machine_host_of(d, address)};
        if (machine_validate(&m, NULL) == 0 && (first == NULL || strcmp(first, address) != 0)) {
            list = list != NULL ? MACHINE_TEXT(d, "%s,%s", list, address) : address;
        }
    }
    return list != NULL ? list : "";
}

static int fetch_yamls(struct dctl *d, struct joining *j, enum machine_service s,
                       struct chassis_error *err)
{
    Draft__Cluster__V1__EnterRequest req = DRAFT__CLUSTER__V1__ENTER_REQUEST__INIT;
    Draft__Cluster__V1__EnterResponse *res;
    req.id = invited(j, s)->member;
    req.token = (ProtobufCBinaryData){JOIN_TOKEN_LEN, j->file.token};
    int rc = DCTL_READ(d, cluster_enter, &req, &res, err);
    for (size_t i = 0; rc == 0 && i < res->n_files; i++) {
        struct chassis_view content = {res->files[i]->content.data, res->files[i]->content.len};
        if (strcmp(res->files[i]->name, "config") == 0) {
            j->yamls[s] = content;
        } else if (s == MACHINE_BLUEPRINT && strcmp(res->files[i]->name, "fuse") == 0) {
            j->yamls[MACHINE_FUSE] = content;
        } else if (s == MACHINE_CATALYST && strcmp(res->files[i]->name, "site") == 0) {
            j->site_file = content;
        }
    }
    for (size_t i = 0; rc == 0 && i < res->n_secret_stores; i++) {
        dctl_printf(d->err, "dctl: %s needs the secret store '%s', which is not copied\n",
                    machine_services[s], res->secret_stores[i]);
    }
    return rc;
}

/* A member that has started cannot enter again. Its data must be here. */
static int ask_cluster(struct dctl *d, struct joining *j, enum machine_service s,
                       struct chassis_error *err)
{
    const struct join_service *service = invited(j, s);
    const struct machine_config *c = &j->configs[s];
    machine_cluster *cluster;
    machine_call_with(d, j->tls_folder, NULL);
    if (machine_status(d, addresses(d, service, NULL), &cluster, err) != 0) {
        return dctl_code_of(err);
    }
    const machine_member *m = machine_find(cluster, j->machine.name);
    if (m == NULL || m->id != service->member ||
        strcmp(cluster->cluster_id, service->cluster) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the invited member was removed: run dctl machine add again");
    }
    /* One that has entered may be about to vote. Stopping it would then cost the majority. */
    bool has_data = access(MACHINE_TEXT(d, "%s/consensus", c->data), F_OK) == 0;
    if (m->unstarted && !(has_data && is_noted(d, stage_line(d, j, s, "entered")))) {
        j->parts[s] = PART_JOINS;
        return fetch_yamls(d, j, s, err);
    }
    j->parts[s] = PART_STAYS;
    return strcmp(c->node_id, m->name) == 0 && has_data
               ? 0
               : chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                   "the invitation was used: '%s' has started before, and its data "
                                   "are not here; see dctl machine add --replace",
                                   m->name);
}

/* Reads the configuration that the service will have, and refuses data that are in use. */
static int look_at_data(struct dctl *d, struct joining *j, enum machine_service s,
                        struct chassis_error *err)
{
    const struct machine_config now = j->configs[s], *then = &j->configs[s];
    if (j->yamls[s].len != 0) {
        int rc = host_write(TRIAL, j->yamls[s], 0600, false, err);
        rc = rc != 0 ? rc : machine_config_read(d, s, TRIAL, &j->configs[s], err);
        unlink(TRIAL);
        if (rc != 0) {
            return chassis_error_wrap(err, "the platform's %s.yaml", machine_services[s]);
        }
    }
    if (j->parts[s] != PART_JOINS || dctl_flag(d, "force") || machine_data_empty(d, then->data) ||
        is_noted(d, stage_line(d, j, s, "clearing")) ||
        (strcmp(now.data, then->data) == 0 && now.tls_files.certificate == NULL &&
         machine_data_unused(d, s, now.port))) {
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "'%s' is in use: dctl machine add or join moves its files aside with --force", then->data);
}

static int look(struct dctl *d, struct joining *j, struct chassis_error *err)
{
    bool fuse = says(j, "fuse");
    int rc = check_invitation(d, j, err);
    for (enum machine_service s = 0; rc == 0 && s < MACHINE_SERVICES; s++) {
        if (invited(j, s) == NULL && !(s == MACHINE_FUSE && fuse)) {
            j->parts[s] = machine_program(d, s) != NULL ? PART_SURPLUS : PART_ABSENT;
            continue;
        }
        j->parts[s] = PART_STAYS;
        rc = machine_config_read(d, s, machine_yaml(d, s), &j->configs[s], err);
        if (rc == 0 && s != MACHINE_FUSE && ask_cluster(d, j, s, err) != 0) {
            rc = chassis_error_wrap(err, "%s", machine_services[s]);
        }
    }
    rc = rc != 0 ? rc : machine_check_here(&j->machine, err);
    for (enum machine_service s = 0; rc == 0 && s < MACHINE_SERVICES; s++) {
        rc = j->parts[s] >= PART_STAYS ? look_at_data(d, j, s, err) : 0;
    }
    const struct machine_tls tls = {.certificate = j->file.certificate};
    return rc == 0 && says(j, "lasting")
               ? machine_tls_check_holder(&tls, j->configs[MACHINE_BLUEPRINT].peers, err)
               : rc;
}

/* --- changing --- */

/* Our own service comes first, so that calls stay on this machine. */
static const char *list_for(struct dctl *d, const struct joining *j, enum machine_service s)
{
    const struct join_service *service = invited(j, s);
    return service == NULL
               ? NULL
               : addresses(d, service, machine_address(d, j->machine.host, j->configs[s].port));
}

static int stop_services(struct dctl *d, const struct joining *j, bool all,
                         struct chassis_error *err)
{
    int rc = 0;
    for (int i = MACHINE_SERVICES - 1; rc == 0 && i >= 0; i--) {
        enum machine_service s = (enum machine_service)i;
        if (j->parts[s] == PART_JOINS) {
            rc = note(d, stage_line(d, j, s, "clearing"), err);
        } else if (j->parts[s] == PART_SURPLUS) {
            dctl_printf(d->err, "dctl: the platform has no %s, so it is switched off here\n",
                        machine_services[s]);
            rc = host_systemctl(d, "disable", machine_unit(d, s), err);
        } else if (j->parts[s] == PART_ABSENT || (!all && j->yamls[s].len == 0)) {
            continue;
        }
        rc = rc != 0 ? rc : host_systemctl(d, "stop", machine_unit(d, s), err);
    }
    return rc;
}

/* Whether the history places the service under neither the old nor the new name of this machine. Its
 * data here are then out of date, even if its later machine has left too. */
static bool has_moved_away(struct dctl *d, const struct joining *j, const char *service)
{
    const char *placed = chassis_yaml_text(chassis_yaml_root(j->file.yaml), "placed", "");
    return strstr(placed, MACHINE_TEXT(d, ",%s@", service)) != NULL &&
           !machine_listed(placed, MACHINE_TEXT(d, "%s@%s", service, machine_own_name(d))) &&
           !machine_listed(placed, MACHINE_TEXT(d, "%s@%s", service, j->machine.name));
}

/* A former member still has what it ran before a restore. Beside the restored instance, that would
 * take a share of the writes into its old data. What a follower of updates runs is its own. */
static int stop_deployed_elsewhere(struct dctl *d, const struct joining *j,
                                   struct chassis_error *err)
{
    const char *elsewhere = chassis_yaml_text(chassis_yaml_root(j->file.yaml), "elsewhere", "");
    if (access(FOLLOWER_SOURCE, F_OK) == 0) {
        return 0;
    }
    int rc = 0;
    for (const char *const *name = app_services(d); rc == 0 && *name != NULL; name++) {
        if (machine_listed(elsewhere, *name) || has_moved_away(d, j, *name)) {
            int lock = app_lock(d, err);
            if (lock < 0) {
                return lock;
            }
            rc = app_give_up(d, *name, err);
            close(lock);
        }
    }
    return rc;
}

/* The file may hold passwords, so only the services can read it. The machine's own is kept. */
static int take_file(struct dctl *d, const char *path, struct chassis_view content,
                     struct chassis_error *err)
{
    const char *kept = MACHINE_TEXT(d, "%s.before-join", path);
    if (link(path, kept) != 0 && errno != EEXIST && errno != ENOENT) {
        return chassis_error_code(err, -errno, "keep '%s'", kept);
    }
    return host_write(path, content, 0640, true, err);
}

/* Without the file, a site has no link while this machine leads. */
static int take_site_file(struct dctl *d, const struct joining *j, struct chassis_error *err)
{
    const char *named = j->configs[MACHINE_CATALYST].site_file;
    if (j->site_file.len == 0) {
        return 0;
    }
    if (named != NULL && strcmp(named, MACHINE_SITE) != 0) {
        dctl_printf(d->err, "dctl: catalyst needs the site file %s, which is not copied\n", named);
        return 0;
    }
    return take_file(d, MACHINE_SITE, j->site_file, err);
}

static int prepare(struct dctl *d, const struct joining *j, enum machine_service s,
                   struct chassis_error *err)
{
    const char *data = j->configs[s].data;
    int rc = machine_fit_unit(d, s, data, s != MACHINE_FUSE, err);
    if (rc == 0 && j->parts[s] == PART_JOINS && !is_noted(d, stage_line(d, j, s, "cleared"))) {
        rc = machine_data_move_aside(d, data, err);
        rc = rc != 0 ? rc : note(d, stage_line(d, j, s, "cleared"), err);
    }
    rc = rc == 0 && j->yamls[s].len != 0 ? take_file(d, machine_yaml(d, s), j->yamls[s], err) : rc;
    if (rc == 0 && s == MACHINE_CATALYST) {
        rc = take_site_file(d, j, err);
    }
    rc = rc != 0 ? rc : host_make_folder(d, data, 0700, err);
    return rc != 0 ? rc : host_give_away(data, err);
}

static int enter(struct dctl *d, const struct joining *j, enum machine_service s,
                 struct chassis_error *err)
{
    const struct machine_config *c = &j->configs[s];
    struct host_run run = {.argv = (const char *[]){c->program, "--join", "/dev/stdin", "--config",
                                                    machine_yaml(d, s), NULL},
                           .environment = machine_environment(d),
                           .input = j->text};
    int rc = host_run(d, &run, err);
    rc = rc != 0 ? rc : host_give_away(c->data, err);
    if (rc == 0 && c->draco_keys != NULL && access(c->draco_keys, F_OK) == 0) {
        rc = host_give_away(c->draco_keys, err);
    }
    return rc != 0 ? rc : note(d, stage_line(d, j, s, "entered"), err);
}

/* Services that run must not get the certificate of an invitation, which has no rights. */
static int take_tls(struct dctl *d, const struct joining *j, bool again, struct chassis_error *err)
{
    struct machine_tls present, paths = machine_tls_paths(d, MACHINE_TLS);
    struct chassis_error ignored = {0};
    if (again || says(j, "lasting") || machine_tls_load(d, &paths, &present, &ignored) != 0 ||
        machine_tls_check(&(struct machine_tls){j->file.ca, present.certificate, present.key},
                          j->machine.host, &ignored) != 0) {
        return machine_tls_commit(d, j->tls_folder, err);
    }
    (void)chassis_os_remove_tree(j->tls_folder);
    return 0;
}

static int change(struct dctl *d, const struct joining *j, struct chassis_error *err)
{
    /* The lists of addresses may age, so they alone are no reason for a restart. */
    const char *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    const char *env =
        machine_env_text(d, &j->machine, j->configs[MACHINE_BLUEPRINT].peers,
                         list_for(d, j, MACHINE_BLUEPRINT), list_for(d, j, MACHINE_CATALYST));
    bool again = host == NULL || j->parts[MACHINE_BLUEPRINT] == PART_JOINS;
    int rc = j->parts[MACHINE_BLUEPRINT] == PART_JOINS ? stop_deployed_elsewhere(d, j, err) : 0;
    rc = rc != 0 ? rc : stop_services(d, j, again, err);
    for (enum machine_service s = 0; rc == 0 && s < MACHINE_SERVICES; s++) {
        rc = j->parts[s] >= PART_STAYS ? prepare(d, j, s, err) : 0;
    }
    rc = rc != 0 ? rc : take_tls(d, j, again, err);
    rc = rc != 0 ? rc : host_write(MACHINE_ENV, chassis_view_str(env), 0644, false, err);
    rc = rc != 0 ? rc : host_systemctl(d, "daemon-reload", NULL, err);
    for (enum machine_service s = 0; rc == 0 && s < MACHINE_SERVICES; s++) {
        rc = j->parts[s] == PART_JOINS ? enter(d, j, s, err) : 0;
    }
    rc = rc != 0 ? rc : machine_renew(d, err);
    for (enum machine_service s = 0; rc == 0 && s < MACHINE_SERVICES; s++) {
        if (j->parts[s] >= PART_STAYS) {
            rc = host_systemctl(d, "enable", machine_unit(d, s), err);
            rc = rc != 0 ? rc : host_systemctl(d, "start", machine_unit(d, s), err);
        }
    }
    if (rc == 0) {
        machine_restart_console(d);
    }
    return rc;
}

/* A removal or a restore may have revoked their certificates. An invitation of 0.6.0 does not say which
 * of them have a successor. */
static int renew_deployed(struct dctl *d, const struct joining *j, struct chassis_error *err)
{
    bool knows = chassis_yaml_text(chassis_yaml_root(j->file.yaml), "elsewhere", NULL) != NULL;
    return knows ? app_renew_certificates(d, true, err) : 0;
}

static int join(struct dctl *d, struct joining *j, struct chassis_error *err)
{
    bool signs;
    if (look(d, j, err) != 0) {
        if (j->tls_folder != NULL) {
            (void)chassis_os_remove_tree(j->tls_folder);
        }
        return dctl_code_of(err);
    }
    bool is_new = j->parts[MACHINE_BLUEPRINT] == PART_JOINS;
    CHASSIS_TRY(settings_install(d, chassis_yaml_root(j->file.yaml), is_new, err));
    if (change(d, j, err) != 0 || machine_settle(d, &signs, err) != 0 ||
        (signs && renew_deployed(d, j, err) != 0) || note(d, used_line(d, j), err) != 0) {
        return dctl_code_of(err);
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "name", j->machine.name);
    return dctl_print_or(d, map, "%s has joined\n", j->machine.name);
}

int machine_cmd_join(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct joining j = {0};
    struct chassis_view text;
    const char *file = argc != 0 ? argv[0] : "-";
    if (argc == 0 && isatty(STDIN_FILENO)) {
        return dctl_usage(d, "give the invitation as a FILE or as standard input");
    }
    if (dctl_read_text(d, dctl_file_input(d, file), &text, err) != 0 ||
        join_file_parse(text, dctl_file_name(file), &j.file, err) != 0) {
        return dctl_code_of(err);
    }
    j.text = chassis_arena_strndup(&d->arena, text.data, text.len);
    int lock = machine_lock(err);
    int rc = lock < 0 ? lock : join(d, &j, err);
    if (lock >= 0) {
        close(lock);
    }
    join_file_fini(&j.file);
    return rc;
}
