/* The model of Fuse: a list of versions of routes. No proxy is connected. */
#include "core/control_plane/networking/v1/networking.chassis.h"
#include "draft/routing/v1/routing.chassis.h"
#include "lib/fake_model.h"

struct version {
    const struct version *older;
    const char *name, *route; /* "" = deleted */
    int number;
};

static const struct version *find(struct fake *f, const char *name)
{
    static const struct version none = {.route = ""};
    const struct version **newest = fake_model(f), *v;
    FAKE_LOCKED(v = *newest);
    while (v != NULL && strcmp(v->name, name) != 0) {
        v = v->older;
    }
    return v != NULL && v->route[0] != '\0' ? v : &none;
}

const char *fake_fuse_route(struct fake *f, const char *name)
{
    return find(f, name)->route;
}

void fake_fuse_put(struct fake *f, const char *name, const char *route)
{
    struct version **newest = fake_model(f), *v = fake_alloc(f, sizeof *v);
    fake_lock();
    *v = (struct version){*newest, fake_printf(f, "%s", name), fake_printf(f, "%s", route),
                          *newest != NULL ? (*newest)->number + 1 : 1};
    *newest = v;
    fake_unlock();
}

static bool refuse_other_version(struct fake_call *c, const char *name)
{
    const char *expected = fake_arg(c, "expectedVersion");
    return fake_refuse_if(c, expected[0] != '\0' && atoi(expected) != find(c->fake, name)->number,
                          CHASSIS_ABORTED, "route '%s' has another version", name);
}

static void on_add(struct fake_call *c)
{
    const char *name = fake_arg(c, "route.name");
    if (fake_arg(c, "route.targets")[0] == '\0' && fake_arg(c, "route.endpoint")[0] == '\0') {
        fake_answer(c, "{'code':'INVALID_REQUEST','name':'%s','problems':['targets: none']}", name);
    } else if (!refuse_other_version(c, name)) {
        if (strcmp(fake_fuse_route(c->fake, name), fake_arg(c, "route")) != 0) {
            fake_fuse_put(c->fake, name, fake_arg(c, "route"));
        }
        fake_answer(c, "{'code':'OK','name':'%s','version':%d}", name, find(c->fake, name)->number);
    }
}

/* GetRoute and DeleteRoute. */
static void on_route(struct fake_call *c)
{
    const char *name = fake_arg(c, "name");
    const struct version *v = find(c->fake, name);
    if (fake_refuse_if(c, v->number == 0, CHASSIS_NOT_FOUND, "no route '%s'", name)) {
        return;
    }
    if (c->method == &routing_get_route_method) {
        fake_answer(c, "{'route':%s,'version':%d}", v->route, v->number);
    } else if (!refuse_other_version(c, name)) {
        fake_fuse_put(c->fake, name, "");
        fake_answer(c, "{'code':'DELETE_ROUTE_OK'}");
    }
}

static void on_await_withdrawn(struct fake_call *c)
{
    fake_answer(c, "{'withdrawn':true}");
}

struct fake *fake_fuse_start(void)
{
    static const struct chassis_service_type *const services[] = {&networking_service_type,
                                                                  &routing_service_type, NULL};
    static const struct fake_handler handlers[] = {{"AddRoute", on_add, NULL},
                                                   {"GetRoute", on_route, NULL},
                                                   {"DeleteRoute", on_route, NULL},
                                                   {"AwaitWithdrawn", on_await_withdrawn, NULL},
                                                   {0}};
    return fake_new(services, handlers, sizeof(struct version *));
}
