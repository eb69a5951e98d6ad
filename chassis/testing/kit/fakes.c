/* The other services: their fakes, faults and delays, by name. */
#include "base/view.h"
#include "runtime/internal.h"
#include "testing/kit/kit.h"

enum { WORKERS_MAX = 256 };

/* A server with one service, or the canned answer of one method. */
struct fake {
    struct fake *next; /* an older one */
    struct chassis_server *server;
    const char *path;
    struct chassis_view answer;
};

struct other {
    struct other *next;
    const char *name;
    struct fake *fakes;
    int fault;
    unsigned faults, losses;
    uint64_t delay_ns;
};

static struct {
    struct other *others;
    struct chassis_executor *loop;
    struct chassis_pool *workers;
} fakes;

const char *fakes_name_of(const char *address)
{
    size_t len = strlen(address), suffix = strlen(KIT_SUFFIX);
    bool resolved = len > suffix && strcmp(address + len - suffix, KIT_SUFFIX) == 0;
    return chassis_arena_strndup(&kit.arena, address, resolved ? len - suffix : len);
}

static const char *without_scheme(const char *name)
{
    const char *at = strstr(name, "://");
    return at != NULL ? at + strspn(at, ":/") : name;
}

static struct other *other_of(const char *name)
{
    struct other *o = fakes.others;
    name = without_scheme(name);
    while (o != NULL && strcmp(o->name, name) != 0) {
        o = o->next;
    }
    if (o == NULL) {
        o = chassis_arena_zalloc(&kit.arena, sizeof *o);
        o->name = chassis_arena_strdup(&kit.arena, name);
        o->next = fakes.others;
        fakes.others = o;
    }
    return o;
}

static void add_fake(const char *name, struct fake fake)
{
    struct other *o = other_of(name);
    fake.next = o->fakes;
    o->fakes = memcpy(chassis_arena_alloc(&kit.arena, sizeof fake), &fake, sizeof fake);
}

/* ---- what a test asks for ---- */

void chassis_test_serve(struct chassis_test *t, const char *name, struct chassis_service service)
{
    struct chassis_server *server = NULL;
    struct chassis_error err = {0};
    int rc = fakes.workers == NULL
                 ? chassis_os_pool_start_growing("fake", 2, WORKERS_MAX, &fakes.workers)
                 : 0;
    if (rc != 0) {
        kit_fail("cannot start threads: %s", chassis_status_text(rc));
    }
    const struct chassis_server_options options = {
        .loop = fakes.loop,
        .workers = chassis_os_pool_executor(fakes.workers),
        .verify_token = service_verify_token,
        .verify_user = service_verify_user,
    };
    if (chassis_server_new(&options, &server, &err) != 0 ||
        chassis_server_add(server, service, &err) != 0 || chassis_server_start(server, &err) != 0) {
        kit_fail("the fake of '%s' cannot start: %s", name, err.text);
    }
    chassis_server_set_serving(server, "", true);
    add_fake(name, (struct fake){.server = server});
}

void chassis_test_answer(struct chassis_test *t, const char *name,
                         const struct chassis_method *method, const char *answer)
{
    if (method->kind != CHASSIS_UNARY) {
        kit_fail("%s is a stream: fake it with chassis_test_serve", method->name);
    }
    add_fake(name, (struct fake){.path = method->path,
                                 .answer = calls_encode(method->response, answer, "answer")});
}

void chassis_test_fault(struct chassis_test *t, const char *name, int code, unsigned calls)
{
    if (code >= 0 && calls != 0) {
        kit_fail("%d is no failure: give a status such as CHASSIS_UNAVAILABLE", code);
    }
    other_of(name)->fault = code;
    other_of(name)->faults = calls;
}

void chassis_test_lose(struct chassis_test *t, const char *name, unsigned calls)
{
    other_of(name)->losses = calls;
}

void chassis_test_delay(struct chassis_test *t, const char *name, uint64_t ms)
{
    other_of(name)->delay_ns = (ms < UINT32_MAX ? ms : UINT32_MAX) * CHASSIS_NS_PER_MS;
}

void chassis_test_called(struct chassis_test *t, const char *name,
                         const struct chassis_method *method, const char *request, unsigned times)
{
    struct chassis_buf seen = {0};
    unsigned n = 0;
    service_running();
    service_settle();
    if (request != NULL) {
        calls_encode(method->request, request, "pattern"); /* also if there was no call */
    }
    chassis_list_foreach (it, exchanges_all()) {
        const struct exchange *ex = chassis_list_entry(it, struct exchange, link);
        if (strcmp(ex->name, without_scheme(name)) == 0 && strcmp(ex->path, method->path) == 0) {
            const char *json =
                ex->requests.n != 0 ? calls_json(method->request, ex->requests.items[0]) : "{}";
            n += match_difference(json, request, method->request) == NULL;
            chassis_buf_printf(&seen, "\n  sent:     %s", json);
        }
    }
    if (n != times) {
        kit_differs(chassis_test_format(t, "the number of calls of %s differs", method->name),
                    chassis_test_format(t, "%u %s", times, request != NULL ? request : ""),
                    chassis_test_format(t, "%u%.*s", n, CHASSIS_VIEW_ARG(chassis_buf_view(&seen))));
    }
    chassis_buf_fini(&seen);
}

/* ---- what the service's calls meet ---- */

static bool serves(struct chassis_server *server, const char *path)
{
    return server != NULL && chassis_server_find(server, chassis_view_str(path)) != NULL;
}

struct fate fakes_next_fate(const char *name)
{
    struct other *o = other_of(name);
    struct fate fate = {.delay_ns = o->delay_ns};
    if (o->faults != 0) {
        o->faults--;
        fate.fault = o->fault;
    } else if (o->losses != 0) {
        o->losses--;
        fate.loses_answer = true;
    }
    return fate;
}

void fakes_route(struct exchange *ex)
{
    /* The chassis asks this by itself. A fake is no cluster, and its faults are for the service. */
    if (strcmp(ex->path, "/draft.cluster.v1.ClusterService/Watch") == 0) {
        ex->fault = CHASSIS_UNIMPLEMENTED;
        return;
    }
    const struct fake *f = other_of(ex->name)->fakes;
    struct fate fate = fakes_next_fate(ex->name);
    ex->delay_ns = fate.delay_ns;
    ex->fault = fate.fault;
    ex->loses_answer = fate.loses_answer;
    if (fate.fault != 0) {
        return;
    }
    while (f != NULL &&
           !(f->server != NULL ? serves(f->server, ex->path) : strcmp(f->path, ex->path) == 0)) {
        f = f->next;
    }
    if (f != NULL) {
        ex->server = f->server;
        ex->canned = f->answer;
    } else if (kit.c != NULL && strcmp(ex->name, kit.c->settings.name) == 0 &&
               serves(kit.c->server, ex->path)) {
        ex->server = kit.c->server;
    } else {
        kit_fail("%s was called at '%s', which has no fake for it: see chassis_test_answer and "
                 "chassis_test_serve",
                 ex->path + 1, ex->name);
    }
}

/* ---- life ---- */

struct chassis_executor *fakes_loop(void)
{
    return fakes.loop;
}

void fakes_open(void)
{
    int rc = chassis_os_thread_start("fake-loop", &fakes.loop);
    if (rc != 0) {
        kit_fail("cannot start a thread: %s", chassis_status_text(rc));
    }
    catalyst_open();
    blueprint_open();
}

void fakes_close(void)
{
    kit.doing = "the test is over, but a call of a fake has not ended";
    for (const struct other *o = fakes.others; o != NULL; o = o->next) {
        for (const struct fake *f = o->fakes; f != NULL; f = f->next) {
            chassis_server_free(f->server);
        }
    }
    chassis_os_pool_stop(fakes.workers);
    chassis_os_thread_stop(fakes.loop);
}
