#include "runtime/local_routes.h"

#include "platform/local_route.h"
#include "runtime/internal.h"
#include "runtime/socket_file.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(local_routes, LIST, "service.local_routes", NULL, "gRPC services of this process, as package.Service, that every program on the platform's machines may call at fuse.local_port.")
/* clang-format on */
CONFIG_KEYS(config, KEYS);

static bool has_service(const struct chassis *c, const char *name)
{
    for (unsigned i = 0; i < c->n_services; i++) {
        if (strcmp(c->services[i].type->name, name) == 0) {
            return true;
        }
    }
    return false;
}

int local_routes_check(const struct chassis *c, struct chassis_buf *problems)
{
    size_t before = problems->len;
    for (size_t i = 0; i < config.local_routes.n; i++) {
        const char *name = config.local_routes.items[i];
        if (!has_service(c, name) || !c->wants_registration || socket_file_path(c) != NULL) {
            chassis_buf_printf(
                problems, "service.local_routes: this process registers no service '%s'\n", name);
        }
    }
    return problems->len == before ? 0 : CHASSIS_CONFIG;
}

int local_routes_add(struct chassis *c, struct chassis_error *err)
{
    for (size_t i = 0; i < config.local_routes.n; i++) {
        CHASSIS_TRY(chassis_routing_add_local(c->routing, config.local_routes.items[i], err));
    }
    return 0;
}
