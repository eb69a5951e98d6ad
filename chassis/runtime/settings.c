#include "runtime/settings.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include <chassis/log.h>

#include "auth/secret_url.h"
#include "base/host_port.h"
#include "base/view.h"
#include "consensus/identity.h"
#include "otlp/variables.h"
#include "config/redact.h"

CONFIG_TABLE(chassis_settings_table, chassis_settings, SETTINGS_KEYS);

static void check_tracing(const struct chassis_settings *s, struct chassis_buf *problems)
{
    const char *url = s->tracing_url != NULL ? s->tracing_url : "";
    if (url[0] != '\0' && strncasecmp(url, "http://", 7) != 0 &&
        strncasecmp(url, "https://", 8) != 0) {
        chassis_buf_append_str(problems,
                               "service.tracing.url: must begin with http:// or https://\n");
    }
    if (url[0] != '\0' && s->tracing_bytes == 0) {
        chassis_buf_append_str(problems,
                               "service.tracing.memory: must not be 0 with service.tracing.url\n");
    }
    for (size_t i = 0; i < s->tracing_headers.n; i++) {
        if (!otlp_header_is_valid(s->tracing_headers.items[i])) {
            chassis_buf_printf(
                problems, "service.tracing.headers: item %zu must be name=value, on one line\n",
                i + 1);
        }
    }
}

bool settings_members_changed(const struct chassis_settings *s)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/consensus/members", s->data_directory);
    return access(path, F_OK) == 0;
}

static void check_members(const struct chassis_settings *s, struct chassis_buf *problems)
{
    bool here = s->raft_members.n == 0 || settings_members_changed(s) ||
                (s->raft_join == SETTINGS_JOIN_AUTO && s->node_id != NULL);
    size_t before = problems->len;
    for (size_t i = 0; i < s->raft_members.n; i++) {
        const char *item = s->raft_members.items[i];
        const char *at = strchr(item, '@');
        struct chassis_view host;
        if (at == NULL || at == item || host_port_cut(at + 1, &host) == NULL) {
            chassis_buf_printf(problems, "raft.members: '%s' must be name@host:port\n",
                               config_quote_value(item).text);
            continue;
        }
        here = here || chassis_view_is(chassis_view(item, (size_t)(at - item)), s->node_id);
    }
    struct identity identity;
    struct chassis_error err = {0};
    if (problems->len == before && s->raft_members.n != 0 &&
        identity_members(s->raft_members.items, (unsigned)s->raft_members.n, &identity, &err) !=
            0) {
        chassis_buf_printf(problems, "raft.members: %s\n", err.text);
    }
    if (!here) {
        chassis_buf_printf(problems,
                           "raft.members: this node, raft.node-id '%s', is not among them\n",
                           s->node_id != NULL ? s->node_id : "");
    }
}

static void check_log_modules(const struct chassis_settings *s, struct chassis_buf *problems)
{
    for (size_t i = 0; i < s->log_modules.n; i++) {
        const char *equals = strchr(s->log_modules.items[i], '=');
        enum chassis_log_level level;
        if (equals == NULL || chassis_log_level_parse(equals + 1, &level) != 0) {
            chassis_buf_printf(problems, "service.logging.modules: '%s' must be module=level\n",
                               s->log_modules.items[i]);
        }
    }
}

const char *settings_node_name(const struct chassis_settings *s)
{
    return s->node_id != NULL ? s->node_id : s->name;
}

bool settings_peer_listener(const struct chassis_settings *s)
{
    return s->raft_port != 0 && s->raft_port != s->bind_port;
}

int chassis_settings_check(const struct chassis_settings *s, struct chassis_buf *problems)
{
    size_t before = problems->len;
    check_members(s, problems);
    check_log_modules(s, problems);
    settings_check_urls(s, problems);
    check_tracing(s, problems);
    if ((s->tls_certificate == NULL) != (s->tls_key == NULL)) {
        chassis_buf_append_str(
            problems, "service.network.tls.certificate: certificate and key belong together\n");
    }
    if (s->tls_client_required && s->tls_ca == NULL) {
        chassis_buf_append_str(problems, "service.network.tls.client_required: needs a ca\n");
    }
    if (s->heartbeat_ms * 2 > s->election_ms) {
        chassis_buf_append_str(problems,
                               "raft.heartbeat: must be at most half of raft.election_timeout\n");
    }
    if (strcmp(s->raft_scheme, "http") != 0 && strcmp(s->raft_scheme, "https") != 0) {
        chassis_buf_printf(problems, "raft.scheme: '%s' must be http or https\n", s->raft_scheme);
    }
    for (size_t i = 0; i < s->secret_urls.n; i++) {
        const char *url = s->secret_urls.items[i].value;
        if (!chassis_secret_url_valid(url)) {
            chassis_buf_printf(
                problems,
                "secrets.%s.url: '%s' must be file:///directory, file:relative/directory, "
                "env:PREFIX_ or systemd:\n",
                s->secret_urls.items[i].name, url);
        }
    }
    return problems->len == before ? 0 : CHASSIS_CONFIG;
}
