/* The load of machine_loss.py: one writer for each replicated service, with the client that dctl uses.
 *
 *     writers FOLDER EXTENSION-ID VERSION-ID HOST…
 *
 * FOLDER has ca.pem, operator.pem and operator.key
 *
 * Until its input ends, it prints a line for each write that was acknowledged: "SERVICE NUMBER BEGAN
 * ENDED", from the first attempt on, in nanoseconds of the monotonic clock. Lines "stall CPU BEGAN
 * ENDED" say when a thread that only sleeps was held up by the host. */
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/array.h"
#include "base/assert.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "draft/events/v1/events.chassis.h"
#include "draft/extensions/v1/extensions.chassis.h"
#include "draft/queries/v1/queries.chassis.h"
#include "os/os.h"
#include "rpc/client/cluster.h"

enum { NAP_MS = 5, LATE_MS = 20, AGAIN_MS = 20, CPUS_MAX = 64 };

static atomic_bool ending;
static char *extension_id, *version_id;
static const struct chassis_call_options repeatable = {.idempotent = true};

struct attempt {
    struct chassis_client *client;
    struct chassis_arena arena;
    char *name; /* "w" and the number of the write */
    struct chassis_error err;
};
#define TEXT(a, ...) chassis_arena_printf(&(a)->arena, __VA_ARGS__)

static int set_record(struct attempt *a)
{
    Core__Registry__KeyValue__V1__SetRequest req = CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST__INIT;
    Core__Registry__KeyValue__V1__SetResponse *res;
    Google__Protobuf__Any value = GOOGLE__PROTOBUF__ANY__INIT;
    value.type_url = TEXT(a, "type.googleapis.com/core.registry.key_value.v1.Value");
    req.key = a->name;
    req.value = &value;
    return key_value_set_sync(a->client, &req, &repeatable, &a->arena, &res, &a->err);
}

static int publish_event(struct attempt *a)
{
    Core__MessageBroker__Actors__V1__CloudEvent event =
        CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT__INIT;
    Core__MessageBroker__Actors__V1__CloudEvent *events[] = {&event};
    Core__MessageBroker__Actors__V1__CloudEventBatch batch =
        CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT_BATCH__INIT;
    Draft__Events__V1__PublishRequest req = DRAFT__EVENTS__V1__PUBLISH_REQUEST__INIT;
    Draft__Events__V1__PublishResponse *res;
    event.id = a->name;
    event.source = event.type = req.stream = TEXT(a, "load");
    event.spec_version = TEXT(a, "1.0");
    batch.events = events;
    batch.n_events = 1;
    req.batch = &batch;
    int rc =
        events_event_service_publish_sync(a->client, &req, &repeatable, &a->arena, &res, &a->err);
    return rc == 0 && res->n_refusals != 0
               ? chassis_error_set(&a->err, CHASSIS_ABORTED, "%s", res->refusals[0]->text)
               : rc;
}

static int create_execution(struct attempt *a)
{
    Draft__Extensions__V1__Request req = DRAFT__EXTENSIONS__V1__REQUEST__INIT;
    Draft__Extensions__V1__Request__PropertiesEntry property =
        DRAFT__EXTENSIONS__V1__REQUEST__PROPERTIES_ENTRY__INIT;
    Draft__Extensions__V1__Request__PropertiesEntry *properties[] = {&property};
    Draft__Extensions__V1__Execution *res;
    property.key = TEXT(a, "load");
    req.extension_id = extension_id;
    req.extension_version_id = version_id;
    req.idempotency_key = property.value = a->name;
    req.properties = properties;
    req.n_properties = 1;
    return extensions_execution_service_create_sync(a->client, &req, &repeatable, &a->arena, &res,
                                                    &a->err);
}

static int apply_source(struct attempt *a)
{
    Draft__Queries__V1__ApplyRequest req = DRAFT__QUERIES__V1__APPLY_REQUEST__INIT;
    Draft__Queries__V1__File file = DRAFT__QUERIES__V1__FILE__INIT;
    Draft__Queries__V1__ApplyResponse *res;
    file.text = TEXT(a, "{kind: Source, name: %s, spec: {kind: Push}}", a->name);
    req.file = &file;
    return queries_resource_service_apply_sync(a->client, &req, &repeatable, &a->arena, &res,
                                               &a->err);
}

static struct writer {
    const char *service;
    int port, every_ms;
    int (*write)(struct attempt *a);
    struct chassis_client *client;
    pthread_t thread;
} writers[] = {
    {.service = "blueprint", .port = 2221, .every_ms = 20, .write = set_record},
    {.service = "catalyst", .port = 2220, .every_ms = 20, .write = publish_event},
    {.service = "draco", .port = 2230, .every_ms = 50, .write = create_execution},
    {.service = "drasi", .port = 2240, .every_ms = 200, .write = apply_source},
};

static void report(const char *what, int number, uint64_t began_ns)
{
    printf("%s %d %" PRIu64 " %" PRIu64 "\n", what, number, began_ns, chassis_os_monotonic_ns());
}

static void *write_on(void *data)
{
    const struct writer *w = data;
    uint64_t began_ns = chassis_os_monotonic_ns();
    for (int number = 1; !ending;) {
        struct attempt a = {.client = w->client};
        chassis_arena_init(&a.arena, NULL, 0, 0);
        a.name = TEXT(&a, "w%d", number);
        if (w->write(&a) == 0) {
            report(w->service, number++, began_ns);
            poll(NULL, 0, w->every_ms);
            began_ns = chassis_os_monotonic_ns();
        } else {
            fprintf(stderr, "%s %s: %s\n", w->service, a.name, chassis_error_text(&a.err));
            poll(NULL, 0, AGAIN_MS);
        }
        chassis_arena_fini(&a.arena);
    }
    return NULL;
}

static void *watch_cpu(void *data)
{
    int cpu = *(const int *)data;
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(cpu, &one);
    (void)sched_setaffinity(0, sizeof one, &one);
    for (uint64_t now_ns = chassis_os_monotonic_ns(); !ending;) {
        uint64_t due_ns = now_ns + NAP_MS * CHASSIS_NS_PER_MS;
        poll(NULL, 0, NAP_MS);
        now_ns = chassis_os_monotonic_ns();
        if (now_ns > due_ns + LATE_MS * CHASSIS_NS_PER_MS) {
            report("stall", cpu, due_ns);
        }
    }
    return NULL;
}

static void start(struct writer *w, const struct chassis_tls_files *tls, char **hosts)
{
    struct chassis_buf target = {0};
    for (; *hosts != NULL; hosts++) {
        chassis_buf_printf(&target, "%s%s:%d", target.len != 0 ? "," : "", *hosts, w->port);
    }
    struct chassis_client_options options = {.target = (const char *)target.data, .tls = tls};
    CHASSIS_ASSERT(chassis_client_new(&options, &w->client, NULL) == 0);
    chassis_buf_fini(&target);
    rpc_client_watch_cluster(w->client, &(struct rpc_cluster_options){.service = w->service});
    CHASSIS_ASSERT(pthread_create(&w->thread, NULL, write_on, w) == 0);
}

int main(int argc, char **argv)
{
    static int cpus[CPUS_MAX];
    pthread_t watchers[CPUS_MAX];
    char ca[512], certificate[512], key[512];
    cpu_set_t allowed;
    size_t n = 0;
    CHASSIS_ASSERT(argc >= 5 && sched_getaffinity(0, sizeof allowed, &allowed) == 0);
    snprintf(ca, sizeof ca, "%s/ca.pem", argv[1]);
    snprintf(certificate, sizeof certificate, "%s/operator.pem", argv[1]);
    snprintf(key, sizeof key, "%s/operator.key", argv[1]);
    const struct chassis_tls_files tls = {.ca = ca, .certificate = certificate, .key = key};
    extension_id = argv[2];
    version_id = argv[3];
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (int cpu = 0; cpu < CPU_SETSIZE && n < CPUS_MAX; cpu++) {
        if (CPU_ISSET(cpu, &allowed)) {
            cpus[n] = cpu;
            CHASSIS_ASSERT(pthread_create(&watchers[n], NULL, watch_cpu, &cpus[n]) == 0);
            n++;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(writers); i++) {
        start(&writers[i], &tls, argv + 4);
    }
    while (getchar() != EOF) {
    }
    ending = true;
    for (size_t i = 0; i < ARRAY_LEN(writers); i++) {
        pthread_join(writers[i].thread, NULL);
        chassis_client_free(writers[i].client);
    }
    while (n != 0) {
        pthread_join(watchers[--n], NULL);
    }
    return 0;
}
