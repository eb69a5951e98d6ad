/* Closing the ports of deployed programs: see firewall.h. */
#include "firewall.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <netinet/in.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/view.h"
#include "internal.h"
#include "os/os.h"

#define NFT      "/usr/sbin/nft"
#define FOLDER   "/run/draft/firewall"
#define RULES    FOLDER "/rules.nft"
#define REPORTED FOLDER "/reported" /* what Blueprint has noted since the boot */
#define STARTED  FOLDER "/started"  /* the timer runs */
#define UNITS    "/run/systemd/system"

enum { NFT_MS = 30000 };

/* Later releases of dctl must take this command. The levels keep systemd's lines about each run out
 * of the journal. */
static const char refresh_service[] =
    "[Unit]\nDescription=Refresh the firewall of Draft's deployed programs\n"
    "ConditionPathExists=/usr/bin/dctl\nStartLimitIntervalSec=0\n\n"
    "[Service]\nType=oneshot\nExecStart=/usr/bin/dctl machine firewall\nTimeoutStartSec=3min\n"
    "StandardOutput=null\nStandardError=journal\nSyslogLevel=warning\nLogLevelMax=notice\n"
    "NoNewPrivileges=yes\n";
static const char refresh_timer[] =
    "[Unit]\nDescription=Refresh the firewall of Draft's deployed programs\n\n"
    "[Timer]\nOnActiveSec=1s\nOnUnitInactiveSec=10s\nAccuracySec=1s\n";
/* Debian's unit runs `flush ruleset` at its start, reload and stop. */
static const char nftables_drop_in[] = "[Service]\n"
                                       "ExecStartPost=-" NFT " -f " RULES "\n"
                                       "ExecReload=-" NFT " -f " RULES "\n"
                                       "ExecStopPost=-" NFT " -f " RULES "\n";

struct closed_ports {
    struct host_words ports, services; /* in pairs */
};

static const char *port_file(struct dctl *d, const char *stem)
{
    return DEPLOY_TEXT(d, APP_RUN "/%s.port", stem);
}

/* It has the cause for which a service was not started. */
static const char *refusal_file(struct dctl *d, const char *service)
{
    return DEPLOY_TEXT(d, FOLDER "/%s.refused", service);
}

char *app_firewall_read_refusal(struct dctl *d, const char *service)
{
    const char *cause = host_read(d, refusal_file(d, service), NULL);
    return DEPLOY_TEXT(d, "%s", cause != NULL ? cause : "");
}

static struct closed_ports read_closed_ports(struct dctl *d)
{
    struct closed_ports closed = {0};
    for (const char *const *name = app_list_folder(d, APP_RUN); *name != NULL; name++) {
        if (fnmatch("*@*.port", *name, 0) != 0) {
            continue;
        }
        const char *text = host_read(d, DEPLOY_TEXT(d, APP_RUN "/%s", *name), NULL);
        uint64_t port;
        if (text != NULL && chassis_view_decimal(chassis_view_str(text), UINT16_MAX, &port)) {
            host_words_add(d, &closed.ports, text);
            host_words_add(d, &closed.services,
                           chassis_arena_strndup(&d->arena, *name, strcspn(*name, "@")));
        }
    }
    return closed;
}

/* The rules need no connection tracking, which would slow down the entry port. Outgoing connections
 * may use a port from 32768 on, so only new connections are refused there. */
static const char *format_rules(struct dctl *d, const struct host_words *ports)
{
    static const char removal[] = "table inet draft\ndelete table inet draft\n";
    if (ports->n == 0) {
        return removal;
    }
    const struct host_words members = app_members_read(d);
    struct chassis_buf out = {0};
    chassis_buf_printf(&out, "%stable inet draft {\nchain program {\niif lo accept\n", removal);
    for (size_t i = 0; i < members.n; i++) {
        chassis_buf_printf(&out, "%s saddr %s accept\n",
                           strchr(members.items[i], ':') != NULL ? "ip6" : "ip", members.items[i]);
    }
    chassis_buf_append_str(&out, "tcp dport >= 32768 tcp flags & (syn | ack) != syn accept\n"
                                 "drop\n}\n"
                                 "chain input {\ntype filter hook input priority 0\n");
    for (size_t i = 0; i < ports->n; i++) {
        chassis_buf_printf(&out, "tcp dport %s jump program\n", ports->items[i]);
    }
    chassis_buf_append_str(&out, "}\n}\n");
    return (const char *)chassis_arena_take(&d->arena, &out).data;
}

static int run_nft(struct dctl *d, const char *option, const char *file, const char *rules,
                   struct chassis_error *err)
{
    struct host_run run = {.argv = (const char *[]){NFT, option, file, NULL}, .limit_ms = NFT_MS};
    CHASSIS_TRY(host_write(file, chassis_view_str(rules), 0644, false, err));
    if (access(NFT, X_OK) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the package nftables is not installed");
    }
    return host_run(d, &run, err);
}

/* The lock keeps the timer from loading a list of ports that a deployment has changed since. */
static int load_table(struct dctl *d, struct chassis_error *err)
{
    CHASSIS_TRY(host_make_folder(d, FOLDER, 0700, err));
    int lock = open(FOLDER, O_RDONLY | O_CLOEXEC);
    if (lock < 0) {
        return chassis_error_code(err, -errno, "open '" FOLDER "'");
    }
    uint64_t began_ns = chassis_os_monotonic_ns();
    while (flock(lock, LOCK_EX | LOCK_NB) != 0) {
        if (!machine_pause(began_ns, 2 * (uint64_t)NFT_MS)) {
            close(lock);
            return chassis_error_set(err, CHASSIS_ABORTED, "another dctl has locked " FOLDER);
        }
    }
    const struct closed_ports closed = read_closed_ports(d);
    int rc = run_nft(d, "-f", RULES, format_rules(d, &closed.ports), err);
    close(lock);
    return rc;
}

static int write_text(const char *path, const char *text, struct chassis_error *err)
{
    return host_write(path, chassis_view_str(text), 0644, false, err);
}

/* Installs what brings the table back, once in each boot. Machines without programs have none of it. */
static int start_upkeep(struct dctl *d, struct chassis_error *err)
{
    if (access(STARTED, F_OK) == 0) {
        return 0;
    }
    CHASSIS_TRY(host_make_folder(d, UNITS "/nftables.service.d", 0755, err));
    CHASSIS_TRY(write_text(UNITS "/nftables.service.d/draft.conf", nftables_drop_in, err));
    CHASSIS_TRY(write_text(UNITS "/draft-firewall.service", refresh_service, err));
    CHASSIS_TRY(write_text(UNITS "/draft-firewall.timer", refresh_timer, err));
    CHASSIS_TRY(host_systemctl(d, "daemon-reload", NULL, err));
    CHASSIS_TRY(host_unit_start(d, "draft-firewall.timer", err));
    return write_text(STARTED, "", err);
}

static int explain_refusal(const deploy_deployment *p, struct chassis_error *err)
{
    return chassis_error_wrap(
        err, "the port of %s cannot be closed (open_ports: true runs it all the same)", p->service);
}

static bool should_close(struct dctl *d, const deploy_deployment *p, const deploy_instance *good,
                         bool by_deployer)
{
    bool was_closed = good != NULL && good->closed_ports;
    if (p->program == NULL) {
        return false;
    }
    if (p->program->open_ports) { /* a rollback or a restart opens nothing */
        return was_closed && (p->restores != 0 || deploy_same(d, p, good->deployment));
    }
    return was_closed || by_deployer || p->isolate;
}

int app_firewall_prepare(struct dctl *d, deploy_instance *instance, const deploy_instance *good,
                         bool by_deployer, struct chassis_error *err)
{
    const deploy_deployment *p = instance->deployment;
    struct chassis_error why = {0};
    struct host_words ports = {0};
    instance->closed_ports = should_close(d, p, good, by_deployer);
    /* Later the timer does this. A rollback must work without Blueprint and on a full disk. */
    bool must_update = instance->closed_ports && by_deployer;
    if (p->program != NULL && p->restores == 0) { /* also for FORWARDED_ALLOW_IPS */
        struct chassis_error ignored = {0};
        if (app_members_update(d, must_update ? err : &ignored) != 0 && must_update) {
            return dctl_code_of(err);
        }
    }
    if (!instance->closed_ports) {
        return 0;
    }
    host_words_add(d, &ports, DEPLOY_TEXT(d, "%u", p->ports[0]));
    CHASSIS_TRY(host_make_folder(d, FOLDER, 0700, err));
    if (run_nft(d, "-cf", FOLDER "/check.nft", format_rules(d, &ports), &why) == 0) {
        return 0;
    }
    if (p->isolate) {
        *err = why;
        return explain_refusal(p, err);
    }
    deploy_add_line(d, &instance->firewall_problems, &instance->n_firewall_problems, why.text);
    return 0;
}

static bool is_bound(const struct sockaddr *address, socklen_t len)
{
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    if (fd < 0) {
        return false;
    }
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    bool in_use = bind(fd, address, len) != 0 && errno == EADDRINUSE;
    close(fd);
    return in_use;
}

static bool is_port_in_use(uint16_t port)
{
    const struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    const struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    return is_bound((const struct sockaddr *)&v4, sizeof v4) ||
           is_bound((const struct sockaddr *)&v6, sizeof v6);
}

int app_firewall_check(struct dctl *d, const deploy_instance *trial, struct chassis_error *err)
{
    if (trial->closed_ports && trial->deployment->isolate && load_table(d, err) != 0) {
        return explain_refusal(trial->deployment, err);
    }
    return 0;
}

int app_firewall_close_port(struct dctl *d, deploy_instance *instance, bool is_trial,
                            struct chassis_error *err)
{
    const deploy_deployment *p = instance->deployment;
    const char *file = port_file(d, app_unit_stem(d, p, APP_UNIT_SERVE));
    struct chassis_error why = {0};
    unlink(refusal_file(d, p->service));
    if (!instance->closed_ports) {
        return 0;
    }
    bool is_new = access(file, F_OK) != 0;
    /* The port may be that of sshd, which must never be closed. */
    if (is_new && is_trial && !app_unit_is_up(d, instance) &&
        is_port_in_use((uint16_t)instance->port)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "port %u is already in use: choose other `ports`", instance->port);
    }
    CHASSIS_TRY(host_make_folder(d, APP_RUN, 0750, err));
    CHASSIS_TRY(write_text(file, DEPLOY_TEXT(d, "%u", instance->port), err));
    int rc = load_table(d, err);
    if (start_upkeep(d, &why) != 0) { /* also after a failure, which its timer reports */
        dctl_printf(d->err, "dctl: warning: the firewall is not refreshed: %s\n", why.text);
    }
    if (rc == 0) {
        return 0;
    }
    if (!p->isolate || (!is_trial && app_unit_is_up(d, instance))) {
        dctl_printf(d->err, "dctl: warning: the port of %s may be open: %s\n", p->service,
                    err->text);
        if (is_trial) {
            deploy_add_line(d, &instance->firewall_problems, &instance->n_firewall_problems,
                            err->text);
        }
        chassis_error_clear(err);
        return 0;
    }
    if (is_new) {
        unlink(file);
    }
    if (!is_trial) {
        (void)write_text(refusal_file(d, p->service), err->text, &why);
    }
    return explain_refusal(p, err);
}

void app_firewall_release_port(struct dctl *d, const char *stem)
{
    struct chassis_error err = {0};
    if (unlink(port_file(d, stem)) == 0 && load_table(d, &err) != 0) {
        dctl_printf(d->err, "dctl: warning: the firewall was not updated: %s\n", err.text);
    }
}

/* Writes the machine's record for dctl status, if it has changed. `problem` NULL = none. */
static int report_state(struct dctl *d, const struct closed_ports *closed, const char *problem,
                        struct chassis_error *err)
{
    Draft__Deploy__V1__Firewall *record = DEPLOY_NEW(d, firewall);
    const char *machine = machine_env_get(d, "DRAFT_RAFT_NODE_ID");
    if (problem != NULL) {
        deploy_add_line(d, &record->problems, &record->n_problems, problem);
        for (size_t i = 0; i < closed->services.n; i++) {
            deploy_add_line(d, &record->exposed, &record->n_exposed, closed->services.items[i]);
        }
    }
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        const char *cause = app_firewall_read_refusal(d, *service);
        if (cause[0] != '\0') {
            deploy_add_line(d, &record->stopped, &record->n_stopped, *service);
            deploy_add_line(d, &record->causes, &record->n_causes, cause);
        }
    }
    const char *json = deploy_json(d, record), *reported = host_read(d, REPORTED, NULL);
    if (machine == NULL || (reported != NULL && strcmp(reported, json) == 0)) {
        return 0;
    }
    CHASSIS_TRY(machine_call_as_self(d, err));
    CHASSIS_TRY(machine_record_set(d, machine, &record->base, err));
    return write_text(REPORTED, json, err);
}

int app_firewall_refresh(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct chassis_error why = {0};
    if (geteuid() != 0) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "run this command as root");
    }
    const struct closed_ports closed = read_closed_ports(d);
    /* A program with open ports needs the members too, for FORWARDED_ALLOW_IPS. */
    if (app_services(d)[0] != NULL && app_members_update(d, &why) != 0) {
        dctl_printf(d->err, "dctl: warning: %s\n", why.text);
    }
    int rc = closed.ports.n != 0 ? load_table(d, err) : 0;
    if (access(FOLDER, F_OK) == 0 &&
        report_state(d, &closed, rc != 0 ? err->text : NULL, &why) != 0) {
        dctl_printf(d->err, "dctl: warning: Blueprint has not noted the firewall: %s\n", why.text);
    }
    if (rc != 0) {
        return chassis_error_wrap(err, "the ports of the deployed programs may be open");
    }
    const struct host_words members = app_members_read(d);
    struct dctl_node *rows = dctl_list(&d->arena);
    for (size_t i = 0; i < closed.ports.n; i++) {
        struct dctl_node *row = dctl_add(rows, NULL, dctl_map(&d->arena));
        dctl_add_text(&d->arena, row, "service", closed.services.items[i]);
        dctl_add_text(&d->arena, row, "port", closed.ports.items[i])->kind = DCTL_LITERAL;
        struct dctl_node *admits = dctl_add(row, "admits", dctl_list(&d->arena));
        dctl_add_text(&d->arena, admits, NULL, "loopback");
        for (size_t k = 0; k < members.n; k++) {
            dctl_add_text(&d->arena, admits, NULL, members.items[k]);
        }
    }
    return dctl_print_table(d, rows, "SERVICE,PORT,ADMITS");
}
