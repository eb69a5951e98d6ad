/* Blueprint: configuration and registry of a Draft cluster. */
#include <stdio.h>
#include <unistd.h>

#include "access/controller.h"
#include "access/rpc.h"
#include "certificates/controller.h"
#include "certificates/rpc.h"
#include "core/control_plane/networking/v1/networking.pb-c.h"
#include "core/registry/key_value/v1/key_value.pb-c.h"
#include "dns/controller.h"
#include "draft/routing/v1/routing.pb-c.h"
#include "events.h"
#include "health/controller.h"
#include "history/rpc.h"
#include "raft.h"
#include "replica/service.h"
#include "key_value/rpc.h"
#include "machine.h"
#include "monitoring/controller.h"
#include "monitoring/rpc.h"
#include "runtime/access.h"
#include "runtime/cluster/service.h"
#include "runtime/offline/commands.h"
#include "runtime/runtime.h"
#include "runtime/trust.h"
#include "runtime/validate.h"
#include "service_discovery/hosts.h"
#include "service_discovery/rpc.h"

static struct blueprint blueprint;
static struct bp_kv_options kv;
static struct bp_sd_options sd;
static struct bp_dns_options dns_options;
static struct bp_dns dns;
static struct bp_health_options health_options;
static struct bp_health health;
static struct bp_hosts hosts;
static struct bp_monitoring monitoring;
static struct bp_access rules;
static struct bp_certificates certificates;
static struct chassis_auth_key *key;

static void find_key(struct chassis *c, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/node.key", chassis_runtime_settings(c)->data_directory);
}

static int verify_key(struct chassis *c, void *data, struct chassis_error *err)
{
    char path[PATH_MAX];
    struct chassis_auth_key *opened = NULL;
    find_key(c, path);
    int r = access(path, F_OK) == 0 ? chassis_auth_key_open(path, &opened, err) : 0;
    chassis_auth_key_close(opened);
    return r;
}

/* A new key loses nothing, so a node that repairs itself makes one. */
static int open_key(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *own = chassis_runtime_settings(c);
    char path[PATH_MAX], aside[PATH_MAX];
    find_key(c, path);
    snprintf(aside, sizeof aside, "%s/aside-repair-node.key", own->data_directory);
    int r = chassis_auth_key_open(path, &key, err);
    if (r != CHASSIS_CORRUPT || own->raft_join != SETTINGS_JOIN_AUTO || rename(path, aside) != 0) {
        return r;
    }
    chassis_log_error(chassis_logger(c), "the key of this node is damaged: making a new one",
                      chassis_f_str("moved_to", aside));
    chassis_error_clear(err);
    return chassis_auth_key_open(path, &key, err);
}

static int configure(struct chassis *c, void *data, struct chassis_error *err)
{
    if (dns_options.address == NULL || dns_options.address[0] == '\0') {
        dns_options.address = chassis_runtime_settings(c)->bind_address;
    }
    return bp_sd_check_options(&sd, err) != 0 ? err->code
                                              : bp_health_configure(&health, &health_options, err);
}

static int validate_dns(struct chassis *c, void *data, struct chassis_error *err)
{
    const char *host = dns_options.address;
    if (dns_options.port == 0) {
        return 0;
    }
    if (bp_dns_validate(&dns_options, err) != 0 ||
        chassis_runtime_validate_host("blueprint.dns.address", host, true, err) != 0) {
        return err->code;
    }
    return chassis_runtime_claim_port(c, "blueprint.dns.port", host, dns_options.port, err);
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *own = chassis_runtime_settings(c);
    int r = open_key(c, err);
    if (r != 0) {
        return r;
    }
    kv.consensus = sd.consensus = chassis_consensus(c);
    kv.loop = sd.loop = chassis_loop(c);
    kv.scheme = own->raft_scheme;
    sd.key = key;
    sd.keyring = chassis_runtime_keyring(c);
    bp_blueprint_start(&blueprint, &kv, &sd);
    bp_hosts_start(&hosts, &blueprint.sd, chassis_runtime_loop(c));
    bp_monitoring_start(&monitoring, &blueprint, chassis_loop(c), chassis_workers(c));
    return 0;
}

static int start_access(struct chassis *c, void *data, struct chassis_error *err)
{
    rules = (struct bp_access){.replica = &blueprint.replica,
                               .rules = &blueprint.rules,
                               .server = chassis_runtime_server(c),
                               .consensus = chassis_consensus(c),
                               .loop = chassis_loop(c)};
    dns_options.server = rules.server;
    return bp_access_start(&rules, err);
}

static void stop_access(struct chassis *c, void *data)
{
    bp_access_stop(&rules);
}

static int start_certificates(struct chassis *c, void *data, struct chassis_error *err)
{
    certificates = (struct bp_certificates){
        .rules = &blueprint.rules, .consensus = chassis_consensus(c), .loop = chassis_loop(c)};
    return bp_certificates_start(&certificates, err);
}

static void stop_certificates(struct chassis *c, void *data)
{
    bp_certificates_stop(&certificates);
}

static void committed(struct replica *replica)
{
    bp_certificates_committed(&certificates);
    bp_access_committed(&rules);
}

static int verify_token(void *data, const char *token, struct chassis_auth_claims *ret_claims,
                        struct chassis_error *err)
{
    return bp_sd_token_check(&blueprint.sd, token, ret_claims, err);
}

static int start_dns(struct chassis *c, void *data, struct chassis_error *err)
{
    return bp_dns_start(&dns, &dns_options, &blueprint.sd, err);
}

static void stop_dns(struct chassis *c, void *data)
{
    bp_dns_stop(&dns);
}

static int start_health(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *own = chassis_runtime_settings(c);
    health_options.tls =
        (struct chassis_tls_files){own->tls_ca, own->tls_certificate, own->tls_key, NULL};
    bp_health_start(&health, &health_options, &blueprint.sd);
    return 0;
}

static void stop_health(struct chassis *c, void *data)
{
    bp_health_stop(&health);
}

static int answer_node(struct replica *replica, struct chassis_view question,
                       struct chassis_buf *ret_answer)
{
    return bp_health_answer(&health, question, ret_answer);
}

static void stop(struct chassis *c, void *data)
{
    bp_hosts_stop(&hosts);
    bp_blueprint_stop(&blueprint);
}

/* Fuse has no cluster, so dctl machine join gets its configuration from here: the file beside ours.
 * The path is empty in --join, which therefore leaves the file alone. */
static char fuse_yaml[PATH_MAX];

static void fuse_yaml_path(const struct chassis_settings *settings, void *data,
                           char ret_path[PATH_MAX])
{
    memcpy(ret_path, fuse_yaml, PATH_MAX);
}

static int find_fuse_yaml(struct chassis *c, void *data, struct chassis_error *err)
{
    const char *own = chassis_runtime_config_file(c),
               *slash = own != NULL ? strrchr(own, '/') : NULL;
    if (slash != NULL) {
        snprintf(fuse_yaml, sizeof fuse_yaml, "%.*s/fuse.yaml", (int)(slash - own), own);
    }
    return 0;
}

static const struct chassis_config_pair small_defaults[] = {
    {"blueprint.history.revisions", "1000"},
    {NULL, NULL},
};

static void setup(struct chassis *c, struct replica *replica)
{
    chassis_runtime_with_platform_service(c, "2221");
    chassis_runtime_with_own_section(c, "raft");
    chassis_runtime_with_small_defaults(c, small_defaults);
    chassis_runtime_with_http_offset(c, 100);
    chassis_with_config(c, bp_kv_config, &kv);
    chassis_with_config(c, bp_sd_config, &sd);
    chassis_with_config(c, bp_dns_config, &dns_options);
    chassis_with_config(c, bp_health_config, &health_options);
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = configure});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_dns, .dry_run = true});
    chassis_runtime_with_type(c, &core__registry__key_value__v1__value__descriptor);
    chassis_runtime_with_type(c, &core__control_plane__networking__v1__route__descriptor);
    chassis_runtime_with_type(c, &draft__routing__v1__route_version__descriptor);
    chassis_runtime_with_type(c, &draft__routing__v1__quarantine__descriptor);
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
    chassis_with_runner(c, &(struct chassis_runner){.start = start_access, .stop = stop_access});
    chassis_with_runner(
        c, &(struct chassis_runner){.start = start_certificates, .stop = stop_certificates});
    chassis_with_runner(c, &(struct chassis_runner){.start = start_dns, .stop = stop_dns});
    chassis_with_runner(c, &(struct chassis_runner){.start = start_health, .stop = stop_health});
    chassis_with_runner(c, &(struct chassis_runner){.start = find_fuse_yaml});
    chassis_runtime_with_key_verifier(c, verify_key, NULL);
    chassis_runtime_with_shared_file(c, "fuse", fuse_yaml_path, NULL);
    chassis_with_rpc_handler(c, bp_kv_service(replica));
    chassis_with_rpc_handler(c, bp_sd_service(replica));
    chassis_with_rpc_handler(c, bp_history_service(replica));
    chassis_with_rpc_handler(c, bp_raft_service(replica));
    bp_certificates_setup(c, replica);
    bp_monitoring_setup(c, replica);
    chassis_runtime_with_closer(c, bp_hosts_close, &hosts);
    chassis_runtime_with_closer(c, bp_monitoring_stop, &monitoring);
    bp_access_setup(c, replica);
    chassis_runtime_with_own_rules(c, verify_token, NULL);
}

int main(int argc, char **argv)
{
    bp_blueprint_init(&blueprint);
    blueprint.replica.events = &bp_events;
    blueprint.replica.ask_node = answer_node;
    blueprint.replica.committed = committed;
    int code = replica_main(&blueprint.replica, argc, argv, setup);
    bp_health_fini(&health);
    bp_rules_fini(&blueprint.rules);
    bp_history_fini(&blueprint.history);
    chassis_auth_key_close(key);
    return code;
}
