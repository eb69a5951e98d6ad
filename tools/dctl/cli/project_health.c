/* The health checks of a project's services: see project.h. */
#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/host_port.h"
#include "config/yaml.h"
#include "probe/probe.h"
#include "project.h"

bool dctl_health_parse(struct chassis_arena *arena, const char *url, struct dctl_service *s)
{
    static const struct {
        const char *scheme;
        enum dctl_health health;
    } schemes[] = {
        {"grpc://", DCTL_HEALTH_GRPC}, {"http://", DCTL_HEALTH_HTTP}, {"tcp://", DCTL_HEALTH_TCP}};
    for (size_t i = 0; i < ARRAY_LEN(schemes); i++) {
        size_t n = strlen(schemes[i].scheme);
        if (strncmp(url, schemes[i].scheme, n) == 0) {
            const char *slash = strchr(url + n, '/');
            size_t len = slash != NULL ? (size_t)(slash - url) - n : strlen(url + n);
            s->health = schemes[i].health;
            s->health_url = url;
            s->health_address = chassis_arena_strndup(arena, url + n, len);
            s->health_path = slash != NULL ? slash : "/readyz";
            return host_port_parse(s->health_address, &(struct host_port){0});
        }
    }
    return false;
}

struct health_probe dctl_health_probe(const struct dctl_service *s)
{
    static const enum health_check_kind kinds[] = {[DCTL_HEALTH_GRPC] = HEALTH_CHECK_GRPC,
                                                   [DCTL_HEALTH_HTTP] = HEALTH_CHECK_HTTP,
                                                   [DCTL_HEALTH_TCP] = HEALTH_CHECK_TCP};
    CHASSIS_ASSERT(s->health != DCTL_HEALTH_NONE);
    return (struct health_probe){.check.kind = kinds[s->health],
                                 .address = s->health_address,
                                 .own_page = s->health_path,
                                 .timeout_ms = 1000};
}

static struct chassis_view read_option(const struct chassis_yaml_node *map, const char *key)
{
    return chassis_view_str(chassis_yaml_text(map, key, ""));
}

void dctl_health_from_registration(struct chassis_arena *arena, const struct chassis_yaml_node *map,
                                   struct dctl_service *s)
{
    struct health_probe *probe = chassis_arena_zalloc(arena, sizeof *probe);
    struct host_port at;
    if (health_check_parse(read_option(map, "check"), &probe->check, NULL) != 0) {
        return; /* dctl services register reports a mistake */
    }
    struct chassis_view address =
        health_check_address(&probe->check, read_option(map, "grpc"), read_option(map, "http"));
    if (!host_port_split(address, &at) || (!at.bracketed && strcmp(at.host, "localhost") != 0 &&
                                           at.host[strspn(at.host, "0123456789.")] != '\0')) {
        return; /* names are not probed */
    }
    if (read_option(map, "tls-name").len != 0) {
        probe->check.kind = HEALTH_CHECK_TCP;
    }
    health_check_set_host(&probe->check, read_option(map, "route-host"));
    uint64_t timeout_ms = 0;
    (void)dctl_parse_duration_ms(chassis_yaml_text(map, "check-timeout", "2s"), &timeout_ms);
    probe->timeout_ms = (uint32_t)timeout_ms;
    probe->address = chassis_arena_strndup(arena, address.data, address.len);
    s->registered_probe = probe;
}
