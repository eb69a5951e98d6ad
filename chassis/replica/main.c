/* Assembles the replicated-service kit on the chassis. */
#include <stdio.h>

#include "broker/broker.h"
#include "consensus/options.h"
#include "consensus/space_text.h"
#include "os/os.h"
#include "replica/catalyst.h"
#include "replica/internal.h"
#include "runtime/cluster/service.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

struct program {
    struct replica *replica;
    struct replica_catalyst catalyst;
    char stream_key[96];
    const char *stream;
};

/* Records that contradict each other count as damage, like those with a wrong checksum. */
static void damaged(void *data, const char *text)
{
    chassis_consensus_mark_damaged(chassis_consensus(data), text);
}

/* The service stays ready: its changes wait in the store. */
static enum chassis_check_state check_changes(void *data, struct chassis_buf *ret_why)
{
    enum { GRACE_S = 10 }; /* longer than a restart of Catalyst, with the pause after it */
    const struct program *p = data;
    const struct replica_publisher *e = &p->replica->publisher;
    if (e->failing_since_ns == 0 ||
        chassis_now_ns(p->replica->loop) - e->failing_since_ns < GRACE_S * CHASSIS_NS_PER_S) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "changes do not reach the stream '%s' (%s): the log says why",
                       p->stream, chassis_status_name(e->failure));
    return CHASSIS_CHECK_DEGRADED;
}

static int validate_stream(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct program *p = data;
    if (chassis_runtime_broker_url(c, "catalyst") != NULL && p->stream != NULL &&
        strlen(p->stream) >= sizeof p->catalyst.stream) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s '%s': at most %zu bytes", p->stream_key,
                                 p->stream, sizeof p->catalyst.stream - 1);
    }
    return 0;
}

static int open_sink(struct program *p, struct chassis *c, struct chassis_error *err)
{
    const char *url = chassis_runtime_broker_url(c, "catalyst");
    struct chassis_client *client;
    char target[1024];
    if (url == NULL || p->stream == NULL || p->stream[0] == '\0') {
        return 0;
    }
    int r = chassis_broker_target(url, target, sizeof target, err);
    r = r == 0 ? chassis_runtime_client(c, target, chassis_loop(c), &client, err) : r;
    if (r == 0) {
        chassis_broker_watch_cluster(client);
        replica_catalyst_init(&p->catalyst, client, chassis_loop(c), p->stream,
                              p->replica->events->description);
        p->replica->sink = &p->catalyst.sink;
        chassis_with_check(c, "changes", check_changes, p);
    }
    return r;
}

/* Nodes of earlier releases ask for the status with an empty question. */
static int describe(struct replica *replica, struct chassis_buf *ret_answer)
{
    return chassis_runtime_describe(replica->chassis, ret_answer);
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct program *p = data;
    replica_store_on_damage(damaged, c);
    int r = chassis_consensus_check_tables(chassis_consensus(c), err);
    r = r == 0 ? open_sink(p, c, err) : r;
    if (r == 0) {
        chassis_consensus_set_deletion(chassis_consensus(c), p->replica->schema->deletion);
        replica_start(p->replica, chassis_consensus(c), chassis_loop(c));
    }
    return r;
}

static void stop(struct chassis *c, void *data)
{
    replica_stop(((struct program *)data)->replica);
}

static void in_data_directory(const struct chassis_settings *settings, void *name,
                              char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/%s", settings->data_directory, (const char *)name);
}

void replica_with_shared_file(struct chassis *c, const char *name)
{
    chassis_runtime_with_shared_file(c, name, in_data_directory, (void *)(uintptr_t)name);
}

int replica_main(struct replica *replica, int argc, char **argv,
                 void (*setup)(struct chassis *c, struct replica *replica))
{
    const char *name = replica->schema->name;
    const char *stream = replica->events != NULL ? replica->events->stream : NULL;
    struct program p = {.replica = replica};
    const struct chassis_config_key keys[] = {
        {p.stream_key, CHASSIS_CONFIG_STRING, offsetof(struct program, stream),
         stream != NULL ? stream : name, 0, 0, NULL,
         "Stream of brokers.catalyst.url that changes are published to; empty = none.", 0},
        {0},
    };
    snprintf(p.stream_key, sizeof p.stream_key, "%s.events.stream", name);
    struct chassis *c = chassis_new(name, argc, argv);
    replica->chassis = c;
    replica->describe = describe;
    replica->booted_ns = chassis_os_monotonic_ns();
    replica_set_serving(replica);
    setup(c, replica);
    struct chassis_state_machine machine = replica_machine(replica);
    if (replica->events != NULL) {
        chassis_with_config(c, keys, &p);
        chassis_runtime_with_validator(
            c, (struct chassis_validator){.validate = validate_stream, .data = &p});
    }
    chassis_with_consensus(c, &machine);
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop, .data = &p});
    return replica_run(c, replica->schema);
}
