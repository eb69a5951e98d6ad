#include "unit.h"

#include <inttypes.h>

#include "apps.h"
#include "base/array.h"
#include "base/assert.h"
#include "base/view.h"
#include "member/member.h"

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

static void put_command(struct dctl *d, struct chassis_buf *out, const struct app_machine *m,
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
    chassis_buf_append_str(out, kind == APP_UNIT_CHECK     ? " --print-config\n"
                                : kind == APP_UNIT_MIGRATE ? " --migrate\n"
                                                           : "\n");
}

static void put_supervision(struct dctl *d, struct chassis_buf *out,
                            const deploy_instance *instance, enum app_unit_kind kind)
{
    const char *stem = app_unit_stem(d, instance->deployment, kind);
    if (kind != APP_UNIT_SERVE) {
        chassis_buf_printf(out,
                           "Type=oneshot\nRemainAfterExit=yes\nTimeoutStartSec=%s\n"
                           "StandardOutput=truncate:" APP_RUN "/%s.out\n"
                           "StandardError=truncate:" APP_RUN "/%s.err\n",
                           kind == APP_UNIT_CHECK ? "120" : "2h", stem, stem);
        return;
    }
    chassis_buf_printf(out,
                       "Type=notify\nRestart=always\nRestartSec=1\nRestartPreventExitStatus=2\n"
                       "WatchdogSec=30\nTimeoutStartSec=%" PRIu64 "\nTimeoutStopSec=%" PRIu64 "\n",
                       instance->deployment->ready_within_ms / 1000 + 120,
                       instance->drain_ms / 1000 + STOP_S);
}

const char *app_unit_text(struct dctl *d, const struct app_machine *m,
                          const deploy_instance *instance, enum app_unit_kind kind)
{
    const deploy_deployment *p = instance->deployment;
    const char *part = p->machine_libraries ? "/usr/bin" : "/usr";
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
    chassis_buf_printf(&out,
                       "BindReadOnlyPaths=%s%s:%s\nUser=" APP_USER "\nSyslogIdentifier=%s\n"
                       "StateDirectory=draft/apps/%s/data\nStateDirectoryMode=0700\n"
                       "WorkingDirectory=" APP_FOLDERS "/%s/data\nUMask=0077\nLimitNOFILE=65536\n",
                       app_release_folder(d, p), part, part, p->service, p->service, p->service);
    put_supervision(d, &out, instance, kind);
    chassis_buf_printf(&out, "\n%s", sandbox);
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
                       "StartLimitIntervalSec=0\n\n[Service]\nType=oneshot\n"
                       "ExecStart=/usr/bin/dctl machine apply --step verify " APP_RUN "/%s.json\n"
                       "TimeoutStartSec=30min\nNoNewPrivileges=yes\n"
                       "ProtectSystem=yes\nProtectHome=read-only\n",
                       p->service, p->service, p->number, app_unit_stem(d, p, APP_UNIT_SERVE));
}
