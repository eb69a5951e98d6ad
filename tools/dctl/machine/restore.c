/* dctl machine restore: an archive makes this machine a platform of one.
 *
 * First it only checks, and a refusal changes nothing. The file `restoring` notes how far it has
 * come, as "STAGE TIME… NAME@HOST" with the times of the archives:
 *
 *     (no file) ──▶ replacing ──▶ starting ──▶ (no file)
 *
 * After an interruption `replacing` begins again. In `starting` the services may have taken writes,
 * so their data stay.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "apps/restored.h"
#include "archive.h"
#include "backup.h"
#include "cli/value.h"
#include "machine.h"
#include "os/files.h"
#include "os/os.h"
#include "member/authority.h"
#include "runtime/cluster/succession.h"
#include "trust/trust.h"

#define JOINED_LINE "\nDRAFT_RAFT_NEW_CLUSTER=false\n"

enum { CONNECT_MS = 3000, SOCKETS_MAX = 256, RESTORE_MS = 4 * 3600 * 1000 };

enum stage { STAGE_NONE, STAGE_REPLACING, STAGE_STARTING };

struct restoring {
    struct machine machine;
    const struct restore_set *set;
    const struct archive *archive; /* its first */
    enum stage stage;
    struct machine_tls tls;
    struct machine_config
        configs[MACHINE_SERVICES]; /* as they will be; of the archive's services */
};

static const char *stage_line(struct dctl *d, const struct restoring *r, enum stage stage)
{
    const char *line = stage == STAGE_STARTING ? "starting" : "replacing";
    for (size_t i = 0; i < r->set->n; i++) {
        line = MACHINE_TEXT(d, "%s %" PRId64, line, r->set->archives[i].time_s);
    }
    return MACHINE_TEXT(d, "%s %s@%s\n", line, r->machine.name, r->machine.host);
}

static enum stage noted_stage(struct dctl *d, const struct restoring *r)
{
    const char *text = host_read(d, MACHINE_RESTORING, NULL);
    for (enum stage s = STAGE_REPLACING; text != NULL && s <= STAGE_STARTING; s++) {
        if (strcmp(text, stage_line(d, r, s)) == 0) {
            return s;
        }
    }
    return STAGE_NONE;
}

static int note_stage(struct dctl *d, const struct restoring *r, enum stage stage,
                      struct chassis_error *err)
{
    return host_write(MACHINE_RESTORING, chassis_view_str(stage_line(d, r, stage)), 0644, false,
                      err);
}

/* --- checking --- */

struct probes {
    struct pollfd fds[SOCKETS_MAX];
    const struct archive_member *members[SOCKETS_MAX];
    nfds_t n;
};

static void begin_probe(struct dctl *d, const struct archive_member *m, struct probes *p)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    if (getaddrinfo(machine_host_of(d, m->address), machine_port_of(m->address), &hints, &found) !=
        0) {
        return;
    }
    for (const struct addrinfo *a = found; a != NULL && p->n < SOCKETS_MAX; a = a->ai_next) {
        int fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (fd >= 0 && (connect(fd, a->ai_addr, a->ai_addrlen) == 0 || errno == EINPROGRESS)) {
            p->members[p->n] = m;
            p->fds[p->n++] = (struct pollfd){.fd = fd, .events = POLLOUT};
        } else if (fd >= 0) {
            close(fd);
        }
    }
    freeaddrinfo(found);
}

/* Closes the sockets. Returns a member that has accepted its connection, or NULL. */
static const struct archive_member *end_probes(struct probes *p)
{
    const struct archive_member *answering = NULL;
    uint64_t end_ns = chassis_os_monotonic_ns() + CONNECT_MS * CHASSIS_NS_PER_MS;
    for (nfds_t i = 0; i < p->n; i++) {
        uint64_t now_ns = chassis_os_monotonic_ns();
        bool waits = answering == NULL && now_ns < end_ns;
        int wait_ms = waits ? (int)((end_ns - now_ns) / CHASSIS_NS_PER_MS) : 0;
        if (poll(&p->fds[i], 1, wait_ms) == 1 && p->fds[i].revents == POLLOUT &&
            answering == NULL) {
            answering = p->members[i];
        }
        close(p->fds[i].fd);
    }
    return answering;
}

/* Only a connection is tried: a member whose certificate has expired or changed is alive too. */
static int check_former_members(struct dctl *d, const struct restoring *r,
                                struct chassis_error *err)
{
    struct probes p = {0};
    for (size_t i = 0; i < archive_n_members(r->archive); i++) {
        const struct archive_member *m = archive_member(r->archive, i);
        if (strcasecmp(machine_host_of(d, m->address), r->machine.host) != 0) {
            begin_probe(d, m, &p);
        }
    }
    const struct archive_member *m = end_probes(&p);
    if (m == NULL) {
        return 0;
    }
    const char *advice = dctl_flag(d, "no-start")
                             ? "for a drill, leave it on and give --force"
                             : "switch it off, or give --force to have two platforms that run the "
                               "same jobs and reactions";
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "the former member '%s' answers at %s: %s", m->name, m->address,
                             advice);
}

static int check_data_unused(struct dctl *d, const struct restoring *r, enum machine_service s,
                             struct chassis_error *err)
{
    const char *data = r->configs[s].data;
    struct machine_config now = {0};
    if (machine_data_empty(d, data) ||
        (machine_config_read(d, s, machine_yaml(d, s), &now, err) == 0 &&
         strcmp(now.data, data) == 0 && now.tls_files.certificate == NULL &&
         machine_data_unused(d, s, now.port))) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "'%s' is in use: with --force its files are moved aside", data);
}

static int check_empty(struct dctl *d, const struct restoring *r, struct chassis_error *err)
{
    if (access(MACHINE_RESTORING, F_OK) == 0) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "another restore is unfinished here: finish it with the same archives or --snapshot, "
            "name and address, or take an empty machine");
    }
    if (access(MACHINE_ENV, F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this machine is part of a platform: with --force its data are "
                                 "moved aside");
    }
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        if (r->archive->has[s] && check_data_unused(d, r, s, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}

static int read_configs(struct dctl *d, struct restoring *r, struct chassis_error *err)
{
    for (enum machine_service s = 0; s < MACHINE_SERVICES; s++) {
        const char *path = MACHINE_TEXT(d, ARCHIVE_ETC "/%s.yaml", machine_services[s]);
        const char *yaml = archive_file(d, r->archive, path);
        if (r->archive->has[s] && yaml == NULL) {
            return chassis_error_set(err, CHASSIS_CORRUPT, "the archive lacks '%s'", path);
        }
        if (r->archive->has[s] && machine_config_read(d, s, yaml, &r->configs[s], err) != 0) {
            return chassis_error_wrap(err, "the archive's %s.yaml", machine_services[s]);
        }
    }
    return 0;
}

static int sign_from_archive(struct dctl *d, struct restoring *r, struct chassis_error *err)
{
    const struct archive *a = r->archive;
    const char *file = archive_file(d, a, ARCHIVE_AUTHORITY);
    const char *secret = archive_file(d, a, "blueprint/" ARCHIVE_SECRET);
    struct machine_authority authority;
    if (file == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the platform had an authority of your own: give --machine-ca, "
                                 "--machine-cert and --machine-key");
    }
    const char *ca = host_read(d, archive_file(d, a, ARCHIVE_CA), err);
    if (ca == NULL || machine_authority_load(d, file, secret, &authority, err) != 0) {
        return dctl_code_of(err);
    }
    return machine_authority_certify(d, &authority, ca, &r->machine, &r->tls, err);
}

static int choose_tls(struct dctl *d, struct restoring *r, struct chassis_error *err)
{
    if (machine_tls_of_options(d, &r->tls, err) != 0 ||
        (r->tls.ca == NULL && sign_from_archive(d, r, err) != 0) ||
        machine_tls_check(&r->tls, r->machine.host, err) != 0) {
        return dctl_code_of(err);
    }
    return machine_tls_check_holder(&r->tls, r->configs[MACHINE_BLUEPRINT].peers, err);
}

/* Sites dial at once when Catalyst starts, so a warning afterwards would be too late. */
static int check_centre(struct dctl *d, const struct restoring *r, struct chassis_error *err)
{
    if (!r->configs[MACHINE_CATALYST].centre || r->stage != STAGE_NONE || dctl_flag(d, "centre")) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "this is the archive of a centre, and each site that connects goes "
                             "back to its records and keys: if those have changed since, block "
                             "catalyst.sites.port; then give --centre");
}

/* Without its program Fuse would never become ready. A unit's PATH has sbin; ours may not. */
static int check_haproxy(struct dctl *d, const struct restoring *r, struct chassis_error *err)
{
    static const char look_up[] = "PATH=$PATH:/usr/local/sbin:/usr/sbin; command -v -- \"$0\"";
    const char *program = r->configs[MACHINE_FUSE].haproxy;
    struct host_run run = {.argv = (const char *[]){"sh", "-c", look_up, program, NULL}};
    if (program == NULL || host_run(d, &run, err) == 0) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "the archive's Fuse runs '%s': install the package haproxy", program);
}

static int check(struct dctl *d, struct restoring *r, struct chassis_error *err)
{
    bool careful = r->stage == STAGE_NONE && !dctl_flag(d, "force");
    /* First, because other refusals advise --force, which would replace this machine's data. */
    if (careful && dctl_flag(d, "no-start") && access(MACHINE_ENV, F_OK) == 0 &&
        access(MACHINE_RESTORING, F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this machine is part of a platform, and a drill needs an empty "
                                 "machine: with --force its data are moved aside");
    }
    if (read_configs(d, r, err) != 0 || check_centre(d, r, err) != 0 ||
        check_haproxy(d, r, err) != 0 || choose_tls(d, r, err) != 0 ||
        (careful && check_former_members(d, r, err) != 0) || /* before others advise --force */
        restore_check_newest(d, r->set, err) != 0 || restore_services_check(d, r->set, err) != 0 ||
        (careful && check_empty(d, r, err) != 0)) {
        return dctl_code_of(err);
    }
    return 0;
}

/* --- replacing, while no service runs --- */

static int stop_services(struct dctl *d, const struct restoring *r, struct chassis_error *err)
{
    for (int i = MACHINE_SERVICES - 1; i >= 0; i--) {
        enum machine_service s = (enum machine_service)i;
        const char *unit = machine_unit(d, s);
        if (machine_program(d, s) == NULL) {
            continue;
        }
        if (!r->archive->has[s]) {
            dctl_printf(d->err, "dctl: the platform has no %s, so it is switched off here\n",
                        machine_services[s]);
        }
        /* A reboot must not start a service on half of its data. */
        if (host_systemctl(d, "disable", unit, err) != 0 ||
            host_systemctl(d, "stop", unit, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}

static int keep_own_file(struct dctl *d, const char *path, struct chassis_error *err)
{
    const char *kept = MACHINE_TEXT(d, "%s.before-restore", path);
    return link(path, kept) == 0 || errno == EEXIST || errno == ENOENT
               ? 0
               : chassis_error_code(err, -errno, "keep '%s'", kept);
}

static const char *own_address(struct dctl *d, const struct restoring *r, enum machine_service s)
{
    return r->archive->has[s] ? machine_address(d, r->machine.host, r->configs[s].port) : NULL;
}

/* Variables that somebody had added stay. A cluster that was set up by hand lists its former members
 * in NAME.yaml; a blank overrides that, while an empty variable would be ignored. */
static int write_env(struct dctl *d, const struct restoring *r, struct chassis_error *err)
{
    if (archive_extract(d, r->archive, ARCHIVE_ENV, MACHINE_ENV, err) != 0) {
        return dctl_code_of(err);
    }
    const char *env =
        machine_env_text(d, &r->machine, r->configs[MACHINE_BLUEPRINT].peers,
                         own_address(d, r, MACHINE_BLUEPRINT), own_address(d, r, MACHINE_CATALYST));
    const char *joined = strstr(env, JOINED_LINE); /* this is a first machine */
    if (joined != NULL) {
        env = MACHINE_TEXT(d, "%.*s\n%s", (int)(joined - env), env, joined + strlen(JOINED_LINE));
    }
    if (machine_env_get(d, "DRAFT_RAFT_MEMBERS") == NULL) {
        env = MACHINE_TEXT(d, "%sDRAFT_RAFT_MEMBERS=\" \"\n", env);
    }
    return host_write(MACHINE_ENV, chassis_view_str(env), 0644, false, err);
}

static int restore_configuration(struct dctl *d, struct restoring *r, struct chassis_error *err)
{
    const char *folder;
    for (const char *const *name = archive_list(d, r->archive, ARCHIVE_ETC); *name != NULL;
         name++) {
        if (archive_file(d, r->archive, MACHINE_TEXT(d, ARCHIVE_ETC "/%s", *name)) != NULL) {
            CHASSIS_TRY(keep_own_file(d, MACHINE_TEXT(d, MACHINE_ETC "/%s", *name), err));
        }
    }
    unlink(MACHINE_PENDING_KEY);
    unlink(MACHINE_AUTHORITY);
    unlink(TRUST_PLAN); /* the archive has one if its platform was in a rotation */
    if (archive_extract(d, r->archive, ARCHIVE_ETC, MACHINE_ETC, err) != 0 ||
        archive_extract(d, r->archive, ARCHIVE_AUTHORITY, MACHINE_AUTHORITY, err) != 0 ||
        machine_tls_stage(d, &r->tls, &folder, err) != 0 ||
        machine_tls_commit(d, folder, err) != 0 || write_env(d, r, err) != 0) {
        return dctl_code_of(err);
    }
    return read_configs(d, r, err); /* the variables may name other directories */
}

static int extract_with_parents(struct dctl *d, const struct restoring *r, const char *path,
                                const char *target, struct chassis_error *err)
{
    const char *slash = strrchr(target, '/');
    if (slash != NULL && slash != target &&
        host_make_folder(d, MACHINE_TEXT(d, "%.*s", (int)(slash - target), target), 0755, err) !=
            0) {
        return dctl_code_of(err);
    }
    return archive_extract(d, r->archive, path, target, err);
}

static int restore_files(struct dctl *d, const struct restoring *r, enum machine_service s,
                         struct chassis_error *err)
{
    const struct machine_config *c = &r->configs[s];
    const char *secret = MACHINE_TEXT(d, "%s/" ARCHIVE_SECRET, machine_services[s]);
    if (extract_with_parents(d, r, secret, c->secret_file, err) != 0) {
        return dctl_code_of(err);
    }
    if (s == MACHINE_CATALYST) {
        return extract_with_parents(d, r, ARCHIVE_DEVICES_SECRET, c->devices_secret, err);
    }
    if (s != MACHINE_DRACO) {
        return 0;
    }
    if (extract_with_parents(d, r, ARCHIVE_DRACO_KEYS, c->draco_keys, err) != 0) {
        return dctl_code_of(err);
    }
    return c->draco_objects == NULL
               ? 0
               : extract_with_parents(d, r, ARCHIVE_DRACO_OBJECTS, c->draco_objects, err);
}

/* Only on request: a trial restore cannot tell former members that are off from a healthy platform
 * that it cannot reach yet. */
static int mark_successor(struct dctl *d, const char *data, struct chassis_error *err)
{
    if (!dctl_flag(d, "supersede")) {
        return 0;
    }
    return host_write(MACHINE_TEXT(d, "%s/" SUCCESSOR_MARK, data), chassis_view_str(""), 0600,
                      false, err);
}

/* The next stage does not repeat this, so the new owners must outlast a power cut. */
static int give_away(const char *folder, struct chassis_error *err)
{
    CHASSIS_TRY(host_give_away(folder, err));
    return archive_sync_disk(folder, err);
}

static int restore_service(struct dctl *d, const struct restoring *r, enum machine_service s,
                           struct chassis_error *err)
{
    const struct machine_config *c = &r->configs[s];
    const char *state =
        archive_file(d, r->archive, MACHINE_TEXT(d, "%s/" ARCHIVE_STATE, machine_services[s]));
    struct host_run run = {.argv = (const char *[]){c->program, "--restore", state, "--config",
                                                    machine_yaml(d, s), NULL},
                           .environment = machine_environment(d),
                           .limit_ms = RESTORE_MS};
    if (machine_data_move_aside(d, c->data, err) != 0 ||
        (c->journal != NULL && machine_data_move_aside(d, c->journal, err) != 0) ||
        host_make_folder(d, c->data, 0700, err) != 0 || restore_files(d, r, s, err) != 0 ||
        host_run(d, &run, err) != 0 || mark_successor(d, c->data, err) != 0 ||
        (c->journal != NULL && give_away(c->journal, err) != 0)) {
        return dctl_code_of(err);
    }
    return give_away(c->data, err);
}

static int replace(struct dctl *d, struct restoring *r, struct chassis_error *err)
{
    if (note_stage(d, r, STAGE_REPLACING, err) != 0 || stop_services(d, r, err) != 0 ||
        restore_configuration(d, r, err) != 0 || restore_services_replace(d, r->set, err) != 0) {
        return dctl_code_of(err);
    }
    for (enum machine_service s = 0; s < MACHINE_SERVICES; s++) {
        if (r->archive->has[s] && s != MACHINE_FUSE && restore_service(d, r, s, err) != 0) {
            return chassis_error_wrap(err, "restore %s", machine_services[s]);
        }
        /* Catalyst becomes a member at its first start. machine_init guards the units then. */
        if (r->archive->has[s] && machine_fit_unit(d, s, r->configs[s].data, false, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return note_stage(d, r, STAGE_STARTING, err);
}

/* --- starting --- */

/* Before the other services start, so that none of them calls a former member. */
static int forget_former_members(struct dctl *d, const struct restoring *r,
                                 struct chassis_error *err)
{
    const char *names = r->machine.name, *hosts = "";
    machine_cluster *cluster = NULL;
    uint64_t began_ns = chassis_os_monotonic_ns();
    if (machine_call_as_self(d, err) != 0) {
        return dctl_code_of(err);
    }
    for (const char *own = d->target;
         machine_status(d, own, &cluster, err) != 0 || cluster->leader[0] == '\0';) {
        if (!machine_pause(began_ns, MACHINE_PATIENCE_MS)) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                     "blueprint is not ready: see journalctl -u draft-blueprint");
        }
    }
    chassis_error_clear(err);
    CHASSIS_TRY(restore_services_take_over(d, r->set, err));
    for (size_t i = 0; i < archive_n_members(r->archive); i++) {
        const struct archive_member *m = archive_member(r->archive, i);
        const char *host = machine_host_of(d, m->address);
        if (!machine_listed(hosts, host) && strcasecmp(host, r->machine.host) != 0) {
            CHASSIS_TRY(machine_remove_processes_at(d, host, err));
        }
        hosts = MACHINE_TEXT(d, "%s,%s", hosts, host);
        if (!machine_listed(names, m->name) && machine_delete_draco_route(d, m->name, err) != 0) {
            return dctl_code_of(err);
        }
        names = MACHINE_TEXT(d, "%s,%s", names, m->name);
    }
    return machine_remove_former_processes(d, r->machine.host, hosts, err);
}

static int start(struct dctl *d, const struct restoring *r, bool *ret_signs,
                 struct chassis_error *err)
{
    for (enum machine_service s = 0; s < MACHINE_SERVICES; s++) {
        /* The others reach out to databases, stores, webhooks and sites. */
        bool wanted = s == MACHINE_BLUEPRINT || !dctl_flag(d, "no-start");
        if (wanted && r->archive->has[s] &&
            host_systemctl(d, "enable", machine_unit(d, s), err) != 0) {
            return dctl_code_of(err);
        }
    }
    if (host_systemctl(d, "daemon-reload", NULL, err) != 0 ||
        host_systemctl(d, "start", machine_unit(d, MACHINE_BLUEPRINT), err) != 0 ||
        forget_former_members(d, r, err) != 0 ||
        machine_init(d, &r->machine, ret_signs, err) != 0) {
        return dctl_code_of(err);
    }
    return archive_sync_disk(MACHINE_UNITS, err); /* systemctl enable does not sync its links */
}

/* Reads the restored configuration, because a run after an interruption has not read any. */
static void warn_of_sites(struct dctl *d, const struct restoring *r)
{
    struct machine_config c = {0};
    if (!r->archive->has[MACHINE_CATALYST] ||
        machine_config_read(d, MACHINE_CATALYST, machine_yaml(d, MACHINE_CATALYST), &c,
                            &(struct chassis_error){0}) != 0) {
        return;
    }
    if (c.centre) {
        dctl_printf(d->err,
                    "dctl: this is a centre: each site that connects goes back to the records of "
                    "the backup, so repeat the later changes below site/ and site-class/\n"
                    "dctl: the keys of sites are those of the backup: admit the sites that "
                    "were added or got a new key since, and remove again those that were "
                    "removed\n");
    } else if (c.site_file != NULL || access(MACHINE_SITE, F_OK) == 0) {
        dctl_printf(d->err, "dctl: this is a site: the centre sends it the commands since the "
                            "backup again, unless the backup is from before its first one; if it "
                            "got a new key since, join with that file\n");
    }
}

static void warn_of_former_members(struct dctl *d, const struct restoring *r)
{
    size_t n = archive_n_members(r->archive), here = 0;
    for (size_t i = 0; i < n; i++) {
        const char *host = machine_host_of(d, archive_member(r->archive, i)->address);
        here += strcasecmp(host, r->machine.host) == 0;
    }
    if (here != n && (here == 0 || !dctl_flag(d, "supersede"))) {
        dctl_printf(d->err, "dctl: former machines serve their old data whenever they run; only "
                            "--supersede at the address of one of them ends the others\n");
    } else if (here != n) {
        dctl_printf(d->err, "dctl: the entry ports of former machines may serve their old data: "
                            "keep them out of DNS until they are added\n");
    }
}

static int print_result(struct dctl *d, const struct restoring *r, bool signs)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "name", r->machine.name);
    dctl_add_text(&d->arena, map, "context", signs ? MACHINE_ETC "/operator" : NULL);
    dctl_add_time_ns(&d->arena, map, "time", (uint64_t)r->archive->time_s * CHASSIS_NS_PER_S);
    dctl_printf(d->err,
                "dctl: certificates and tokens that were revoked since the backup are valid "
                "again: revoke them once more\n");
    if (!dctl_flag(d, "no-start")) { /* in a drill they are production, and must not be ended */
        warn_of_former_members(d, r);
    }
    warn_of_sites(d, r);
    if (d->format == DCTL_TABLE) {
        dctl_printf(d->out, "restored %s as of %.19sZ\n",
                    archive_contents(d, r->set->archives, r->set->n),
                    (const char *)map->last->text.data);
    }
    return dctl_print_or(d, map,
                         "%s is a platform of one machine; dctl machine add makes it grow\n",
                         r->machine.name);
}

/* A service that does not start must not keep the backups from beginning. So the restore stays
 * unfinished only while one of them has not been tried. */
static int start_services(struct dctl *d, const struct restoring *r, struct chassis_error *err)
{
    int rc = restore_services_start(d, r->set, err);
    for (const char *const *service = app_services(d); rc != 0 && *service != NULL; service++) {
        if (app_check_restored(d, *service, &(struct chassis_error){0}) != 0) {
            return chassis_error_wrap(err, "run this command again once the cause is gone");
        }
    }
    unlink(MACHINE_RESTORING);
    CHASSIS_TRY(host_sync_folder(MACHINE_ETC, err));
    return rc;
}

int restore_platform(struct dctl *d, const struct restore_set *set, const struct machine *machine,
                     struct chassis_error *err)
{
    struct restoring r = {.machine = *machine, .set = set, .archive = set->archives};
    bool signs = false;
    r.stage = noted_stage(d, &r);
    if (r.stage != STAGE_STARTING && check(d, &r, err) != 0) {
        return dctl_code_of(err);
    }
    if (r.stage != STAGE_STARTING && replace(d, &r, err) != 0) {
        return chassis_error_wrap(err, "run this command again once the cause is gone");
    }
    for (size_t i = 0; i < set->n; i++) {
        (void)chassis_os_remove_tree(set->archives[i].tree); /* the services may need the room */
    }
    restore_services_print(d, set);
    if (start(d, &r, &signs, err) != 0) {
        return chassis_error_wrap(err, "run this command again once the cause is gone");
    }
    restore_warn_of_missing(d, set);
    if (dctl_flag(d, "no-start")) {
        dctl_printf(
            d->err,
            "dctl: only Blueprint runs; the same command without --no-start starts the rest\n");
        return print_result(d, &r, signs);
    }
    int rc = start_services(d, &r, err), printed = print_result(d, &r, signs);
    return rc != 0 ? rc : printed;
}
