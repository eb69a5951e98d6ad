/* The key `route` of a program: a text, or the fields of a route file. See keys.h. */
#include "fuse/routes.h"
#include "keys.h"

static int read_fields(const struct deploy_reading *r, const struct chassis_yaml_node *map,
                       deploy_program *program)
{
    static const char *const ours[] = {"name", "targets", "endpoint", "redirect", "respond", NULL};
    struct dctl *d = r->d;
    void *message;
    for (const char *const *key = ours; *key != NULL; key++) {
        if (chassis_yaml_get(map, *key) != NULL) {
            return deploy_key_error(r, chassis_yaml_get(map, *key),
                                    "route takes no %s: it has the name of its service, and leads "
                                    "there; add other routes with dctl routes add",
                                    *key);
        }
    }
    /* A guard that has lost its value would otherwise admit everybody. */
    for (const struct chassis_yaml_node *n = map->first; n != NULL; n = n->next) {
        if (n->kind != CHASSIS_YAML_MAP && n->first == NULL && deploy_key_text(r, n)[0] == '\0') {
            return deploy_key_error(r, n, "%s is empty: give it a value, or remove it", n->key);
        }
    }
    if (dctl_document_message(d, r->file, dctl_node_of_yaml(&d->arena, map, 0), "route",
                              &core__control_plane__networking__v1__route__descriptor, &message,
                              r->err) != 0) {
        return r->err->code = CHASSIS_CONFIG;
    }
    const route_match *match = ((const route_message *)message)->match;
    if (match == NULL) {
        return deploy_key_error(r, map, "route needs a match, such as {path_prefix: /}");
    }
    program->route = DEPLOY_TEXT(d, "%s%s", match->host,
                                 match->path_prefix[0] == '/' ? match->path_prefix : "/");
    program->route_fields = DEPLOY_TEXT(d, "%s", deploy_json(d, message));
    return 0;
}

int deploy_read_route(const struct deploy_reading *r, const struct chassis_yaml_node *service,
                      deploy_program *program)
{
    const struct chassis_yaml_node *n = chassis_yaml_get(service, "route");
    const char *text = "";
    if (n != NULL && n->kind == CHASSIS_YAML_MAP) {
        return read_fields(r, n, program);
    }
    CHASSIS_TRY(deploy_read_text(r, service, "route", &text));
    program->route = DEPLOY_TEXT(r->d, "%s", text);
    return 0;
}
