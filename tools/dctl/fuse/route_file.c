/* Reading files of routes. */
#include "proto/new.h"
#include "routes.h"

/* Adds the routes of a document to `all`. Returns their number. */
static size_t collect(struct chassis_arena *a, const struct dctl_node *node, struct dctl_node *all)
{
    size_t n = 0;
    if (node->first == node->last && dctl_find(node, "routes") != NULL) {
        node = node->first;
    }
    if (node->kind != DCTL_LIST) {
        dctl_add_copy(a, all, NULL, node);
        return 1;
    }
    for (const struct dctl_node *route = node->first; route != NULL; route = route->next, n++) {
        dctl_add_copy(a, all, NULL, route);
    }
    return n;
}

int dctl_routes_read(struct dctl *d, const char *file, struct dctl_routes *ret_routes,
                     struct chassis_error *err)
{
    const ProtobufCMessageDescriptor *type =
        &core__control_plane__networking__v1__route__descriptor;
    struct dctl_node *documents, *all = dctl_list(&d->arena);
    size_t n = 0;
    if (dctl_documents_read(d, file, &documents, err) != 0) {
        return err->code;
    }
    for (const struct dctl_node *node = documents->first; node != NULL; node = node->next) {
        n += collect(&d->arena, node, all);
    }
    if (n == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s: holds no route",
                                 dctl_file_name(file));
    }
    struct dctl_routes routes = {chassis_arena_alloc(&d->arena, n * sizeof(route_message *)), 0};
    for (struct dctl_node *node = all->first; node != NULL; node = node->next) {
        void *route;
        if (node->kind == DCTL_MAP) {
            dctl_remove(node, "status"); /* it is output only */
        }
        if (dctl_document_message(d, file, node, "route", type, &route, err) != 0) {
            return err->code;
        }
        routes.items[routes.n++] = route;
    }
    *ret_routes = routes;
    return 0;
}

void dctl_route_set_service(struct dctl *d, route_message *route, const char *service)
{
    route->name = chassis_arena_strdup(&d->arena, service);
    route->n_targets = 1;
    route->targets = chassis_arena_alloc(&d->arena, sizeof *route->targets);
    route->targets[0] = chassis_message_new(&d->arena, &draft__routing__v1__target__descriptor);
    route->targets[0]->service = route->name;
    if (strcmp(route->certificate, "none") == 0) {
        route->certificate = "";
    }
}
