/* Draco: the extension hub. */
#include "config/keys.h"
#include "draco/rpc/agents.h"
#include "draco/rpc/rpc.h"
#include "draco/node/node.h"
#include "draco/node/events.h"
#include "draco/rpc/executions.h"
#include "draco/http_json/http_json.h"
#include "draco/io/io.h"
#include "draco/objects/objects.h"
#include "draco/rest/rest.h"
#include "draco/web/web.h"
#include "runtime/drain.h"
#include "runtime/runtime.h"

enum { BOOT_MS = 20, UPKEEP_MS = 1000 };

#define KEYS(KEY)                                                                                  \
    KEY(public_url, STRING, "draco.public-url", NULL,                                              \
        "Base of the URLs in answers, for clients behind a proxy.")
CONFIG_KEYS(options, KEYS);

static struct draco draco;
static struct chassis_timer upkeep;
static struct chassis_gauge *behind;
static struct chassis_proposal announcement;
static bool announced, running;

/* --- what objects/ reads of the store --- */

static int read_state(struct chassis_txn *txn, const char *execution_id,
                      struct draco_objects_state *ret_state, struct chassis_error *err)
{
    struct chassis_view text = chassis_view_str(execution_id);
    struct draco_execution e = {0};
    struct chassis_arena arena;
    struct draco_id id;
    chassis_arena_init(&arena, NULL, 0, 0);
    int r = draco_id_parse(text, &id) ? draco_read_execution(txn, &id, &arena, &e, err)
                                      : draco_no_execution(text, err);
    chassis_arena_fini(&arena);
    *ret_state = (struct draco_objects_state){e.now.status == DRACO_PENDING,
                                              draco_is_running(e.now.status), e.now.attempt};
    return r;
}

static int read_first_seen(struct chassis_txn *txn, const uint8_t cluster_id[16], int64_t *ret_ns,
                           struct chassis_error *err)
{
    struct draco_totals totals;
    int r = draco_read_totals(txn, &totals, err);
    bool seen = chassis_view_eq(totals.cluster_id, chassis_view(cluster_id, 16));
    *ret_ns = seen ? (int64_t)(totals.first_seen_ms * CHASSIS_NS_PER_MS) : 0;
    return r;
}

/* --- callbacks of the replica --- */

static void on_announced(struct chassis_proposal *p)
{
    announced = p->status == 0;
    chassis_buf_fini(&p->result);
}

/* The listeners are open once a leader is known. */
static void on_upkeep(struct chassis_timer *timer)
{
    struct replica *r = &draco.replica;
    struct chassis_consensus_status status;
    chassis_consensus_status(r->consensus, &status);
    if (!running) {
        running = true;
        draco_changes_notify(&draco.changes);
        draco_gateway_start(&draco);
        draco_after_start(&draco);
    }
    if (!announced && status.leader_id != 0) {
        struct draco_address own = {chassis_view_str(draco_objects_node()),
                                    chassis_view_str(chassis_http_address(r->chassis))};
        announced = true;
        replica_propose(r->consensus, &announcement, &draco_address_layout, &own, r->loop,
                        on_announced);
    }
    chassis_gauge_set(behind, (int64_t)draco_events_behind(r));
    chassis_post_after(r->loop, timer, (announced ? UPKEEP_MS : BOOT_MS) * CHASSIS_NS_PER_MS);
}

static void leadership(struct replica *replica, bool leader)
{
    draco_leader_set(&draco.leader, leader);
    chassis_post_after(replica->loop, &upkeep, 0);
}

static int ask(struct replica *replica, struct chassis_view question,
               struct chassis_buf *ret_answer)
{
    return draco_leader_answer(&draco.leader, question, ret_answer);
}

static void committed(struct replica *replica)
{
    draco_changes_notify(&draco.changes);
}

/* The gateway always waits for work. */
static bool watched(struct replica *replica)
{
    return true;
}

/* --- life --- */

static int set_public_url(const char *url, struct chassis_error *err)
{
    size_t len = strlen(url), host = strncmp(url, "https://", 8) == 0  ? 8
                                     : strncmp(url, "http://", 7) == 0 ? 7
                                                                       : 0;
    while (len > 0 && url[len - 1] == '/') {
        len--;
    }
    if (host == 0 || len <= host || len >= sizeof draco.base_url ||
        strpbrk(url, "?#@\"\\ \t\r\n") != NULL) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "draco.public-url must be like https://hub.example.com/draco, without user and query");
    }
    draco.public_url = memcpy(draco.base_url, url, len);
    return 0;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    upkeep.run = on_upkeep;
    behind =
        chassis_gauge("draco_events_behind", "Events not yet published; on the leader.", NULL, 0);
    draco_index_init(&draco.taker_groups);
    draco_leader_init(&draco.leader, &draco.replica, chassis_clock_posix());
    draco_changes_init(&draco.changes, &draco.replica);
    return options.public_url != NULL && options.public_url[0] != '\0'
               ? set_public_url(options.public_url, err)
               : 0;
}

static void stop(struct chassis *c, void *data)
{
    draco.stopped = true;
    chassis_cancel(chassis_loop(c), &upkeep);
    draco_leader_set(&draco.leader, false);
    if (running) {
        draco_gateway_stop();
        draco_after_stop();
    }
}

static void setup(struct chassis *c, struct replica *replica)
{
    static const struct draco_objects_store store = {read_state, read_first_seen};
    chassis_runtime_with_platform_service(c, "2230");
    chassis_runtime_with_http_offset(c, 100);
    draco_identity_setup(c, replica);
    draco_catalog_setup(c, replica);
    draco_rest_setup(c, replica);
    draco_objects_setup(c, &store);
    draco_http_json_setup(c);
    draco_io_setup(c);
    chassis_runtime_with_drain(c, draco_gateway_drain);
    /* It stops first, so no new work reaches the parts above while they stop. */
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
    chassis_with_rpc_handler(c, draco_execution_service(replica));
    chassis_with_rpc_handler(c, draco_agent_service(replica));
    draco_web_add(c);
    chassis_register(c, "draco", NULL, 0);
}

int main(int argc, char **argv)
{
    draco.replica = (struct replica){
        .schema = &draco_schema,
        .events = &draco_events,
        .leadership = leadership,
        .ask = ask,
        .committed = committed,
        .watched = watched,
    };
    return replica_main(&draco.replica, argc, argv, setup);
}
