#include "unit.h"

#include <ctype.h>
#include <inttypes.h>
#include <unistd.h>

#include "apps.h"
#include "base/array.h"
#include "base/assert.h"
#include "base/view.h"
#include "member/member.h"
#include "restored.h"

enum { STOP_S = 15 }; /* beyond the drain: to leave the registry and the proxies, and to close */

/* That of debian/service/service.in. */
static const char sandbox[] = "NoNewPrivileges=yes\n"
                              "CapabilityBoundingSet=\n"
                              "ProtectSystem=strict\n"
                              "ProtectHome=yes\n"
                              "PrivateTmp=yes\n"
                              "PrivateDevices=yes\n"
                              "ProtectKernelTunables=yes\n"
                              "ProtectKernelModules=yes\n"
                              "ProtectKernelLogs=yes\n"
                              "ProtectControlGroups=yes\n"
                              "ProtectClock=yes\n"
                              "ProtectHostname=yes\n"
                              "ProtectProc=invisible\n"
                              "RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK\n"
                              "RestrictNamespaces=yes\n"
                              "RestrictRealtime=yes\n"
                              "RestrictSUIDSGID=yes\n"
                              "LockPersonality=yes\n"
                              "MemoryDenyWriteExecute=yes\n"
                              "SystemCallArchitectures=native\n"
                              "SystemCallFilter=@system-service\n"
                              "SystemCallErrorNumber=EPERM\n";

const char *app_unit_stem(struct dctl *d, const deploy_deployment *p, enum app_unit_kind kind)
{
    if (kind == APP_UNIT_EXEC) {
        return DEPLOY_TEXT(d, "%s@exec-%d", p->service, (int)getpid());
    }
    if (kind == APP_UNIT_RESTORE) {
        return DEPLOY_TEXT(d, "%s@restore", p->service);
    }
    return kind == APP_UNIT_SERVE
               ? DEPLOY_TEXT(d, "%s@%" PRIu64, p->service, p->number)
               : DEPLOY_TEXT(d, "%s@%s", p->service, kind == APP_UNIT_CHECK ? "check" : "migrate");
}

const char *app_unit_name(struct dctl *d, const deploy_deployment *p, enum app_unit_kind kind)
{
    return DEPLOY_TEXT(d, APP_UNIT_PREFIX "%s.service", app_unit_stem(d, p, kind));
}

const char *app_release_folder(struct dctl *d, const deploy_deployment *p)
{
    return DEPLOY_TEXT(d, APP_RELEASES "/%s-%s%s", p->service, p->release,
                       p->machine_libraries ? "-program" : "");
}

const char *app_damage_mark(struct dctl *d, const deploy_deployment *p)
{
    return DEPLOY_TEXT(d, APP_RUN "/%s.damaged", app_unit_stem(d, p, APP_UNIT_SERVE));
}

static const struct deploy_key *keys_of(struct dctl *d, const deploy_deployment *p)
{
    const struct deploy_key *keys = NULL;
    int rc = deploy_keys_read(d, p->config, p->service, &keys, &(struct chassis_error){0});
    CHASSIS_ASSERT(rc == 0);
    return keys;
}

static bool has_variable(const struct app_machine *m, const char *variable)
{
    const char *const *name = m->variables;
    while (*name != NULL && strcmp(*name, variable) != 0) {
        name++;
    }
    return *name != NULL;
}

bool app_has_platform(const struct app_machine *m)
{
    return m->blueprint || has_variable(m, "DRAFT_SERVICE_ENTRYPOINT");
}

const char *app_status_file(struct dctl *d, const deploy_deployment *p)
{
    return DEPLOY_TEXT(d, "/run/" APP_UNIT_PREFIX "%s/status", app_unit_stem(d, p, APP_UNIT_SERVE));
}

bool app_needs_certificate(struct dctl *d, const struct app_machine *m, const deploy_deployment *p)
{
    static const char variable[] = "DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE";
    return has_variable(m, variable) && deploy_key_value(keys_of(d, p), variable) == NULL;
}

static bool has_secret(const deploy_deployment *p, const char *name)
{
    size_t i = 0;
    while (i < p->n_secrets && strcmp(p->secrets[i], name) != 0) {
        i++;
    }
    return i < p->n_secrets;
}

static bool is_plain(const char *text)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.,*@";
    return text != NULL && text[strspn(text, plain)] == '\0';
}

/* A variable would override the configuration file. So a key that the file sets gets no default, and
 * is taken out of what machine.env sets. */
static void put_environment(struct dctl *d, struct chassis_buf *out, const struct app_machine *m,
                            const deploy_deployment *p)
{
    const struct deploy_key *keys = keys_of(d, p);
    const char *const defaults[][2] = {
        {"DRAFT_SERVICE_ENV", p->environment},
        {"DRAFT_SERVICE_PROFILE", m->small ? "small" : NULL},
        {"DRAFT_SERVICE_ENTRYPOINT", m->blueprint ? "http://127.0.0.1:2221" : NULL},
        {"DRAFT_BROKERS_CATALYST_URL", m->catalyst ? "http://127.0.0.1:2220" : NULL},
        {"DRAFT_SERVICE_NETWORK_OPERATORS", is_plain(m->operators) ? m->operators : NULL},
        {"DRAFT_SECRETS_UNIT_URL", p->n_secrets != 0 ? "systemd:" : NULL},
        {"DRAFT_RAFT_SECRET_FILE", has_secret(p, "cluster-secret") ? "%d/cluster-secret" : NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(defaults); i++) {
        if (defaults[i][1] != NULL && deploy_key_value(keys, defaults[i][0]) == NULL &&
            !has_variable(m, defaults[i][0])) {
            chassis_buf_printf(out, "Environment=%s=%s\n", defaults[i][0], defaults[i][1]);
        }
    }
    /* No key, because the chassis of an earlier release refuses those that it does not know. */
    chassis_buf_printf(out, "Environment=CHASSIS_DEPLOYMENT=%" PRIu64 "\n", p->number);
    /* OpenSSL's own default is a link in the machine's /usr. */
    chassis_buf_printf(out,
                       "Environment=DRAFT_SERVICE_RELEASE=%s\n"
                       "Environment=SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt\n"
                       "EnvironmentFile=-" MACHINE_ENV "\n"
                       "UnsetEnvironment=DRAFT_RAFT_NEW_CLUSTER DRAFT_CATALYST_REPLICATED",
                       p->release);
    for (const char *const *name = m->variables; *name != NULL; name++) {
        if (deploy_key_value(keys, *name) != NULL) {
            chassis_buf_printf(out, " %s", *name);
        }
    }
    chassis_buf_append_byte(out, '\n');
}

/* One argument of a command line of systemd.service(5). */
static void put_word(struct chassis_buf *out, const char *word)
{
    chassis_buf_append_str(out, " \"");
    for (const uint8_t *c = (const uint8_t *)word; *c != '\0'; c++) {
        if (*c == '%' || *c == '$') {
            chassis_buf_printf(out, "%c%c", *c, *c);
        } else if (isalnum(*c) || strchr("-_./:=", *c) != NULL) {
            chassis_buf_append_byte(out, *c);
        } else {
            chassis_buf_printf(out, "\\x%02x", *c);
        }
    }
    chassis_buf_append_byte(out, '"');
}

static void put_own_certificate(struct dctl *d, struct chassis_buf *out, const deploy_deployment *p)
{
    const struct deploy_key *keys = keys_of(d, p);
    const char *certificate = deploy_key_value(keys, "DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE");
    const char *key = deploy_key_value(keys, "DRAFT_SERVICE_NETWORK_TLS_KEY");
    if (certificate != NULL && key != NULL) {
        put_word(out, DEPLOY_TEXT(d, "--ca=%s", machine_tls_paths(d, MACHINE_TLS).ca));
        put_word(out, DEPLOY_TEXT(d, "--cert=%s", certificate));
        put_word(out, DEPLOY_TEXT(d, "--key=%s", key));
    }
}

static void put_route(struct dctl *d, struct chassis_buf *out, const deploy_deployment *p)
{
    const char *stem = app_unit_stem(d, p, APP_UNIT_SERVE);
    chassis_buf_printf(out, " --trial-file=" APP_RUN "/%s.trial%s", stem,
                       p->isolate ? " --route-acme" : "");
    if (p->program->route_fields[0] != '\0') {
        chassis_buf_printf(out, " --route-file=" APP_RUN "/%s.route", stem);
        return;
    }
    put_word(out, DEPLOY_TEXT(d, "--route-host=%s", deploy_route_host(d, p->program)));
    put_word(out, DEPLOY_TEXT(d, "--route-prefix=%s", strchr(p->program->route, '/')));
}

static void put_registration(struct dctl *d, struct chassis_buf *out, const struct app_machine *m,
                             const deploy_instance *instance)
{
    const deploy_deployment *p = instance->deployment;
    const char *port = DEPLOY_TEXT(d, "%" PRIu32, instance->port);
    chassis_buf_printf(out,
                       "/usr/bin/dctl services register %s --endpoint=${DRAFT_SERVICE_ENTRYPOINT}"
                       " --metadata=draft.release=%s --drain=%" PRIu64 "ms --status-file=%s",
                       p->service, p->release, p->program->drain_ms, app_status_file(d, p));
    chassis_buf_printf(out, " --metadata=draft.deployment=%" PRIu64, p->number);
    if (app_needs_certificate(d, m, p)) {
        chassis_buf_printf(out,
                           " --ca=${DRAFT_SERVICE_NETWORK_TLS_CA} --cert=" APP_FOLDERS
                           "/%s/tls/service.pem --key=" APP_FOLDERS "/%s/tls/service.key",
                           p->service, p->service);
    } else {
        put_own_certificate(d, out, p);
    }
    for (size_t i = 0; i < p->program->n_local_routes; i++) {
        put_word(out, DEPLOY_TEXT(d, "--local-route=%s", p->program->local_routes[i]));
    }
    if (p->program->check[0] != '\0') {
        put_word(out, DEPLOY_TEXT(d, "--%s=%s", p->program->grpc ? "grpc" : "http",
                                  machine_address(d, m->host, port)));
        put_word(out, DEPLOY_TEXT(d, "--ready-at=%s", machine_address(d, m->local_host, port)));
        put_word(out, DEPLOY_TEXT(d, "--check=%s", p->program->check));
    }
    if (p->program->route[0] != '\0') {
        put_route(d, out, p);
    }
    chassis_buf_append_str(out, " -- ");
}

/* For a program that needs the machine's /usr. Later releases of dctl must take these commands. */
static void put_launcher(struct dctl *d, struct chassis_buf *out, const struct app_machine *m,
                         const deploy_instance *instance, enum app_unit_kind kind)
{
    const char *stem = app_unit_stem(d, instance->deployment, kind);
    bool registers = kind == APP_UNIT_SERVE && app_has_platform(m);
    chassis_buf_printf(out, "Environment=HOME=/tmp DRAFT_CONFIG=" APP_RUN "/%s.yaml\n", stem);
    if (kind == APP_UNIT_SERVE) {
        chassis_buf_printf(out, "Environment=PORT=%" PRIu32 "\n", instance->port);
    }
    if (registers) { /* only dctl gets the signal, and passes it on after the drain */
        chassis_buf_printf(out, "KillMode=mixed\nRuntimeDirectory=" APP_UNIT_PREFIX "%s\n", stem);
    }
    chassis_buf_append_str(out, "ExecStart=");
    if (registers) {
        put_registration(d, out, m, instance);
    }
    chassis_buf_printf(out, "/usr/bin/dctl machine launch%s%s -- " APP_RUN "/%s.json",
                       kind == APP_UNIT_CHECK ? " --check" : "",
                       kind == APP_UNIT_MIGRATE ? " --migrate" : "", stem);
}

/* A flag would override the configuration, so a target gets none if that says how to reach it. */
static void put_plain_targets(struct dctl *d, struct chassis_buf *out, const deploy_deployment *p)
{
    const struct deploy_key *keys = keys_of(d, p);
    for (size_t i = 0; i < p->n_plain_targets; i++) {
        char *prefix = DEPLOY_TEXT(d, "DRAFT_SERVICE_TARGETS_%s", p->plain_targets[i]);
        for (char *c = prefix; *c != '\0'; c++) {
            *c = *c == '-' ? '_' : (char)toupper((uint8_t)*c);
        }
        if (deploy_key_value(keys, DEPLOY_TEXT(d, "%s_TLS", prefix)) == NULL &&
            deploy_key_value(keys, DEPLOY_TEXT(d, "%s_ADDRESS", prefix)) == NULL) {
            put_word(out, DEPLOY_TEXT(d, "--service.targets.%s.tls=off", p->plain_targets[i]));
        }
    }
}

static void put_chassis(struct dctl *d, struct chassis_buf *out, const struct app_machine *m,
                        const deploy_instance *instance, enum app_unit_kind kind)
{
    const deploy_deployment *p = instance->deployment;
    uint32_t port = instance->port != 0 ? instance->port : p->ports[0];
    chassis_buf_printf(out,
                       "ExecStart=/usr/bin/%s --config " APP_RUN "/%s.yaml \\\n"
                       "    --service.data_directory=" APP_FOLDERS "/%s/data \\\n"
                       "    --service.network.bind_port=%" PRIu32
                       " --service.network.http_port=%" PRIu32 " \\\n"
                       "    --service.network.admin_address=127.0.0.1"
                       " --service.network.admin_port=%" PRIu32,
                       p->service, app_unit_stem(d, p, kind), p->service, port,
                       port + DEPLOY_HTTP_OFFSET, port + DEPLOY_ADMIN_OFFSET);
    if (app_needs_certificate(d, m, p)) {
        chassis_buf_printf(out,
                           " \\\n    --service.network.tls.certificate=" APP_FOLDERS
                           "/%s/tls/service.pem"
                           " \\\n    --service.network.tls.key=" APP_FOLDERS "/%s/tls/service.key",
                           p->service, p->service);
    }
    put_plain_targets(d, out, p);
    if (m->new_cluster) {
        put_word(out, "--raft.members= ");
    }
    if (kind == APP_UNIT_RESTORE) {
        chassis_buf_append_str(out, " --restore " APP_CHECKPOINT);
    }
    if (kind == APP_UNIT_CHECK || kind == APP_UNIT_MIGRATE) {
        chassis_buf_append_str(out, kind == APP_UNIT_CHECK ? " --print-config" : " --migrate");
    }
}

static bool is_on_chassis(const struct app_machine *m, const deploy_deployment *p,
                          enum app_unit_kind kind)
{
    return p->program == NULL &&
           (kind != APP_UNIT_EXEC || strcmp(m->command->words[0], p->service) == 0);
}

static void put_command(struct dctl *d, struct chassis_buf *out, const struct app_machine *m,
                        const deploy_instance *instance, enum app_unit_kind kind)
{
    const deploy_deployment *p = instance->deployment;
    const char *part = p->machine_libraries ? "/usr/bin" : "/usr";
    bool on_chassis = is_on_chassis(m, p, kind);
    if (on_chassis) {
        chassis_buf_printf(out, "BindReadOnlyPaths=%s%s:%s\n", app_release_folder(d, p), part,
                           part);
        put_chassis(d, out, m, instance, kind);
    } else {
        put_launcher(d, out, m, instance, kind);
    }
    for (size_t i = on_chassis ? 1 : 0; kind == APP_UNIT_EXEC && i < m->command->n_words; i++) {
        put_word(out, m->command->words[i]);
    }
    chassis_buf_append_byte(out, '\n');
}

static void put_supervision(struct dctl *d, struct chassis_buf *out,
                            const deploy_instance *instance, enum app_unit_kind kind)
{
    const char *stem = app_unit_stem(d, instance->deployment, kind);
    if (kind == APP_UNIT_EXEC) {
        const char *files = DEPLOY_TEXT(d, "/proc/%d/fd", (int)getpid());
        chassis_buf_printf(out,
                           "Type=oneshot\nRemainAfterExit=yes\nTimeoutStartSec=%dms\n"
                           "KillSignal=SIGINT\nTimeoutStopSec=10\nStandardInput=file:%s/0\n"
                           "StandardOutput=append:%s/1\nStandardError=append:%s/2\n",
                           DEPLOY_EXEC_MS, files, files, files);
        return;
    }
    if (kind != APP_UNIT_SERVE) {
        chassis_buf_printf(out,
                           "Type=oneshot\nRemainAfterExit=yes\nTimeoutStartSec=%s\n"
                           "StandardOutput=truncate:" APP_RUN "/%s.out\n"
                           "StandardError=truncate:" APP_RUN "/%s.err\n",
                           kind == APP_UNIT_CHECK ? "120" : "2h", stem, stem);
        return;
    }
    if (instance->deployment->program != NULL) {
        chassis_buf_printf(out,
                           "Type=exec\nRestart=always\nRestartSec=1\nTimeoutStopSec=%" PRIu64 "\n",
                           instance->drain_ms / 1000 + STOP_S);
        return;
    }
    chassis_buf_printf(out,
                       "Type=notify\nRestart=always\nRestartSec=1\nRestartPreventExitStatus=2 79\n"
                       "WatchdogSec=30\nTimeoutStartSec=%" PRIu64 "\nTimeoutStopSec=%" PRIu64 "\n",
                       instance->deployment->ready_within_ms / 1000 + 120,
                       instance->drain_ms / 1000 + STOP_S);
}

const char *app_unit_text(struct dctl *d, const struct app_machine *m,
                          const deploy_instance *instance, enum app_unit_kind kind)
{
    const deploy_deployment *p = instance->deployment;
    struct chassis_buf out = {0};
    chassis_buf_printf(&out,
                       "# Written by dctl from " APP_FOLDERS "/%s/state.\n"
                       "[Unit]\nDescription=%s %s, deployment %" PRIu64
                       "\nStartLimitIntervalSec=0\n",
                       p->service, p->service, deploy_release_name(d, p), p->number);
    if (kind == APP_UNIT_SERVE) {
        const char *stem = app_unit_stem(d, p, kind);
        chassis_buf_printf(&out,
                           "Wants=" APP_VERIFY_PREFIX "%s.service\n"
                           "After=" APP_VERIFY_PREFIX "%s.service\nAssertPathExists=!%s\n",
                           stem, stem, app_damage_mark(d, p));
    }
    /* A job fails if a local database starts after its worker, or stops before it. */
    chassis_buf_append_str(&out, "After=postgresql.service pgbouncer.service mariadb.service "
                                 "mysql.service mongod.service redis-server.service "
                                 "valkey-server.service memcached.service rabbitmq-server.service "
                                 "nats-server.service mosquitto.service beanstalkd.service\n");
    /* At a shutdown the service leaves the registry and the proxies while they still run. */
    chassis_buf_append_str(&out, "After=network.target draft-blueprint.service "
                                 "draft-catalyst.service draft-fuse.service\n\n[Service]\n");
    put_command(d, &out, m, instance, kind);
    put_environment(d, &out, m, p);
    if (kind == APP_UNIT_CHECK) { /* a function that the machine's libraries lack fails here */
        chassis_buf_append_str(&out, "Environment=LD_BIND_NOW=1\n");
    }
    for (size_t i = 0; i < p->n_secrets; i++) {
        chassis_buf_printf(&out, "LoadCredential=%s:%s\n", p->secrets[i], m->secret_files[i]);
    }
    if (p->isolate) { /* a release may hold a file such as .env, so it sees only its own */
        chassis_buf_printf(&out, "TemporaryFileSystem=" APP_RELEASES ":ro\nBindReadOnlyPaths=%s\n",
                           app_release_folder(d, p));
    }
    chassis_buf_printf(&out, "User=%s\n", m->user != NULL ? m->user : APP_USER);
    chassis_buf_printf(&out,
                       "SyslogIdentifier=%s\n"
                       "StateDirectory=draft/apps/%s/data\nStateDirectoryMode=0700\n"
                       "WorkingDirectory=" APP_FOLDERS "/%s/data\nUMask=0077\nLimitNOFILE=65536\n",
                       p->service, p->service, p->service);
    put_supervision(d, &out, instance, kind);
    chassis_buf_printf(&out, "\n%s", sandbox);
    if (!is_on_chassis(m, p, kind)) { /* Node and Java compile while they run */
        chassis_buf_append_str(&out, "MemoryDenyWriteExecute=no\n");
    }
    return (const char *)chassis_arena_take(&d->arena, &out).data;
}

/* It is no ExecStartPre, because even a command with "+" has the release's /usr, and so no dctl.
 * The service only wants it, and is refused by the mark. systemd does not repeat a start whose
 * requirement has failed, so a dctl that cannot run for a moment would stop the service for good.
 * Later releases of dctl must take this command. */
const char *app_verify_unit_text(struct dctl *d, const deploy_deployment *p)
{
    return DEPLOY_TEXT(d,
                       "# Written by dctl from " APP_FOLDERS "/%s/state.\n"
                       "[Unit]\nDescription=Verify the release of %s, deployment %" PRIu64 "\n"
                       "RequiresMountsFor=" APP_FOLDERS "/%s/data\n"
                       "StartLimitIntervalSec=0\n\n[Service]\nType=oneshot\n"
                       "ExecStart=/usr/bin/dctl machine apply --step verify " APP_RUN "/%s.json\n"
                       "TimeoutStartSec=30min\nNoNewPrivileges=yes\n"
                       "ProtectSystem=yes\nProtectHome=read-only\n",
                       p->service, p->service, p->number, p->service,
                       app_unit_stem(d, p, APP_UNIT_SERVE));
}
