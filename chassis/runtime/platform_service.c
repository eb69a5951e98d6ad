/* What Draft's own services add to a chassis: defaults, and validators for its keys. */
#include <stdio.h>

#include "base/array.h"
#include "broker/broker.h"
#include "platform/blueprint.h"
#include "runtime/internal.h"
#include "config/redact.h"

/* The stores stay open for the other validators. */
static int validate_secrets(struct chassis *c, void *data, struct chassis_error *err)
{
    return stage_secrets(c, err);
}

static int validate_tls(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    struct chassis_auth_identity *identity = NULL;
    if (s->tls_certificate != NULL &&
        chassis_auth_identity_open_own(s->tls_ca, s->tls_certificate, s->tls_key, &identity, err) !=
            0) {
        return chassis_error_wrap(err, "service.network.tls");
    }
    chassis_auth_identity_close(identity);
    return 0;
}

static int validate_data_directory(struct chassis *c, void *data, struct chassis_error *err)
{
    const char *path = c->settings.data_directory;
    if (c->machine == NULL && c->streams == NULL) {
        return 0;
    }
    if (path[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG, "service.data_directory: must not be empty");
    }
    return chassis_runtime_validate_directory(c, "service.data_directory", path, err);
}

static int validate_urls(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    const char *catalyst = chassis_runtime_broker_url(c, "catalyst");
    struct chassis_view fuse = chassis_view_str(s->fuse_address);
    struct chassis_buf blueprint = {0};
    char target[1024];
    int rc = blueprint_target(s->entrypoints.items, s->entrypoints.n, &blueprint, err);
    chassis_buf_fini(&blueprint);
    if (rc != 0) {
        return rc;
    }
    if (fuse.len != 0 && !host_port_endpoint(fuse, target)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "fuse.address: '%s' must be http://host:port",
                                 config_quote_value(s->fuse_address).text);
    }
    if (catalyst == NULL) {
        return 0;
    }
    rc = chassis_broker_target(catalyst, target, sizeof target, err);
    if (rc == 0 && s->entrypoints.n == 0 && strncmp(target, "draft://", strlen("draft://")) == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "brokers.catalyst.url: the name '%s' needs service.entrypoint",
                                 catalyst);
    }
    return rc;
}

static void add_validators(struct chassis *c)
{
    static const struct chassis_validator list[] = {
        {.validate = validate_secrets, .dry_run = true, .section = "secrets"},
        {.validate = validate_tls, .dry_run = true},
        {.validate = runtime_validate_tracing, .dry_run = true, .section = "service.tracing"},
        {.validate = runtime_validate_issuer, .dry_run = true},
        {.validate = runtime_validate_token_file, .dry_run = true},
        {.validate = validate_data_directory, .dry_run = true},
        {.validate = cluster_validate, .dry_run = true},
        {.validate = validate_urls, .dry_run = true},
        {.validate = runtime_claim_ports},
        {.validate = runtime_validate_listeners, .dry_run = true},
        {.validate = runtime_validate_probe, .dry_run = true, .section = "service.check"},
    };
    for (size_t i = 0; i < ARRAY_LEN(list); i++) {
        chassis_runtime_with_validator(c, list[i]);
    }
}

void chassis_runtime_with_platform_service(struct chassis *c, const char *port)
{
    c->platform = true;
    add_validators(c);
    chassis_runtime_with_default(c, "service.network.bind_port", port);
    /* All services depend on these, and their callers bring bursts: only a long jam is overload. */
    chassis_runtime_with_default(c, "service.limits.wait", "1s");
}
