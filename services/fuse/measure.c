#include "fuse/measure.h"

#include <stdio.h>

#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/reach.h"
#include "metrics/series.h"

enum { BEHIND_SECONDS = 10 };

struct walk {
    const struct fuse_model *model;
    struct chassis_series unusable, invalid;
    struct fuse_invalid_routes found;
};

static bool is_usable(const struct fuse_model *model, const struct fuse_target *target, bool http2)
{
    if (target->service[0] == '\0') {
        return fuse_reach_target(model, target).obstacle == NULL;
    }
    const struct fuse_service *service = fuse_model_service(model, target->service);
    for (unsigned i = 0; service != NULL && service->n_usable != 0 && i < service->n_instances;
         i++) {
        if (service->instances[i]->state == FUSE_INSTANCE_USABLE &&
            fuse_reach_instance(model, service->instances[i], http2).obstacle == NULL) {
            return true;
        }
    }
    return false;
}

static bool add_route(const struct fuse_entry *entry, void *data)
{
    struct walk *w = data;
    const struct fuse_route *route = entry->route;
    bool forwards = false, usable = false; /* the proxy may answer by itself */
    for (unsigned i = 0; i < route->n_targets && !usable; i++) {
        if (fuse_target_is_used(route, i)) {
            forwards = true;
            usable = is_usable(w->model, &route->targets[i], route->http2);
        }
    }
    const struct fuse_auth *auth = route->filters->auth;
    if ((forwards && !usable) ||
        (auth != NULL && !is_usable(w->model, &auth->server, auth->grpc))) {
        chassis_series_add(&w->unusable, &(struct chassis_label){"route", route->name}, 1, 1);
    }
    if (route->invalid != NULL) {
        chassis_series_add(&w->invalid, &(struct chassis_label){"route", route->name}, 1, 1);
        if (w->found.n++ == 0) {
            snprintf(w->found.first, sizeof w->found.first, "%s", route->name);
        }
    }
    return true;
}

void fuse_measure(const struct fuse_model *model, struct fuse_proxies *proxies,
                  struct fuse_invalid_routes *ret_invalid)
{
    struct walk w = {
        .model = model,
        .unusable = {.name = "fuse_route_unusable", .help = "1 if a route has no usable instance."},
        .invalid = {.name = "fuse_route_invalid", .help = "1 if the record of a route is invalid."},
    };
    fuse_model_each_route(model, add_route, &w);
    chassis_series_publish(&w.unusable);
    chassis_series_publish(&w.invalid);
    *ret_invalid = w.found;
    chassis_gauge_set(chassis_gauge("fuse_proxies", "Proxies that are connected.", NULL, 0),
                      proxies->n);
    chassis_gauge_set(chassis_gauge("fuse_proxies_behind",
                                    "Proxies that have been out of date for 10 s.", NULL, 0),
                      fuse_proxies_count_behind(proxies, BEHIND_SECONDS));
}
