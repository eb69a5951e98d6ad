#include "catalyst/term.h"

#include "catalyst/broker/standby.h"
#include "catalyst/rpc/access.h"
#include "catalyst/rpc/relay.h"
#include "catalyst/rpc/tunnel.h"
#include "consensus/clocks.h"
#include "runtime/clock_check.h"
#include "runtime/runtime.h"

enum {
    QUIESCE_MS = 500, /* for calls to end before a hand-over; consensus waits for a second */
    REPAIR_PAUSE_MS = 100,
    REPAIR_PAUSES_MAX = 300, /* for a damaged catalog to come from another node */
};

/* ---- closing: each part before those that it uses ---- */

static void on_broker_closed(void *data)
{
    struct cat_term *t = data;
    t->service->broker = NULL;
    t->state = CAT_TERM_CLOSED;
    if (t->gate != NULL) {
        chassis_streams_release(t->service->streams);
    }
    if (t->stopped != NULL) {
        t->stopped(t->stopped_data);
    }
}

static void close_broker(void *data)
{
    struct cat_term *t = data;
    t->service->groups = NULL;
    cat_push_free(t->push);
    t->push = NULL;
    cat_broker_close(t->service->broker, on_broker_closed, t);
}

static void close_groups(void *data)
{
    struct cat_term *t = data;
    if (t->service->groups != NULL) {
        cat_groups_close(t->service->groups, close_broker, t);
    } else {
        close_broker(t);
    }
}

static void close_push(void *data)
{
    struct cat_term *t = data;
    if (t->push != NULL) {
        cat_push_close(t->push, close_groups, t);
    } else {
        close_groups(t);
    }
}

static void close_devices(void *data)
{
    struct cat_term *t = data;
    cat_device_port_close(t->devices, close_push, t);
}

static void close_sites(void *data)
{
    struct cat_term *t = data;
    cat_site_role_close(t->service->sites, close_devices, t);
}

static void close_mqtt(struct chassis_task *task)
{
    struct cat_term *t = chassis_container_of(task, struct cat_term, closing);
    cat_mqtt_close(&t->mqtt, close_sites, t);
}

/* The parts close behind the steps that end the calls. */
static void close_term(struct cat_term *t)
{
    if (t->state == CAT_TERM_CLOSED || t->state == CAT_TERM_CLOSING) {
        return;
    }
    t->state = CAT_TERM_CLOSING;
    t->service->closed = true;
    if (t->service->groups != NULL) {
        cat_groups_stop(t->service->groups);
    }
    chassis_cancel(t->service->loop, &t->timer);
    if (t->gate != NULL) {
        chassis_gauge_set(t->serving, 0);
        cat_gate_dismiss(t->gate);
    }
    t->closing.run = close_mqtt;
    chassis_post(t->service->loop, &t->closing);
}

/* ---- opening ---- */

static void begin_groups(struct cat_term *t)
{
    struct cat_service *s = t->service;
    t->push = cat_push_new(&t->push_options);
    const struct cat_groups_options options = {.broker = s->broker,
                                               .loop = s->loop,
                                               .log = chassis_log_module("catalyst.groups"),
                                               .filter = cat_group_filter_of,
                                               .push = cat_push_group,
                                               .push_data = t->push,
                                               .check_dead_letters = cat_check_dead_letters,
                                               .check_data = chassis_runtime_server(t->chassis)};
    s->groups = cat_groups_new(&options);
}

/* Returns 1 while there is more to do. */
static int open_slice(struct cat_term *t, struct chassis_error *err)
{
    struct cat_service *s = t->service;
    if (s->groups == NULL) {
        int rc = cat_broker_load(s->broker, err);
        if (rc == 0) {
            begin_groups(t);
        }
        return rc < 0 ? rc : 1;
    }
    int rc = cat_groups_load(s->groups, err);
    if (rc == 0) {
        cat_push_start(t->push, s->groups);
        rc = cat_device_port_open(t->devices, err);
    }
    if (rc == 0) {
        rc = cat_site_role_open(s->sites, err);
    }
    if (rc == 0) {
        cat_broker_begin(s->broker);
        cat_mqtt_open(&t->mqtt, s->broker, s->groups);
        s->closed = false;
        t->state = CAT_TERM_SERVING;
    }
    return rc;
}

static void on_slice(struct chassis_timer *timer)
{
    struct cat_term *t = chassis_container_of(timer, struct cat_term, timer);
    uint64_t until_ns = chassis_now_ns(t->service->loop) + 10 * CHASSIS_NS_PER_MS;
    struct chassis_error err = {0};
    int rc;
    while ((rc = open_slice(t, &err)) > 0 && chassis_now_ns(t->service->loop) < until_ns) {
    }
    if (rc > 0) {
        chassis_post_after(t->service->loop, timer, 0);
    } else if (rc == CHASSIS_UNAVAILABLE && t->service->groups == NULL &&
               t->repair_pauses++ < REPAIR_PAUSES_MAX) {
        chassis_post_after(t->service->loop, timer, REPAIR_PAUSE_MS * CHASSIS_NS_PER_MS);
    } else if (rc < 0) {
        chassis_error_wrap(&err, "open the broker");
        chassis_runtime_fail(t->chassis, err.text); /* another node may do better */
        close_term(t);
    } else {
        chassis_gauge_set(t->serving, 1);
        chassis_counter_add(t->terms, 1);
        t->other_secret = false;
        cat_gate_open(t->gate);
    }
}

/* ---- what the cluster says ---- */

static void on_begin(void *data)
{
    struct cat_term *t = data;
    if (t->stopped != NULL) {
        return;
    }
    t->state = CAT_TERM_OPENING;
    t->service->broker = cat_broker_new(&t->broker);
    t->repair_pauses = 0;
    t->timer.run = on_slice;
    chassis_post_after(t->service->loop, &t->timer, 0);
}

static void on_idle(struct chassis_task *task)
{
    struct cat_term *t = chassis_container_of(task, struct cat_term, idle);
    if (t->state == CAT_TERM_QUIESCING) {
        close_term(t);
    }
}

static void on_quiesced(struct chassis_timer *timer)
{
    close_term(chassis_container_of(timer, struct cat_term, timer));
}

static void on_hand_over(void *data)
{
    struct cat_term *t = data;
    if (t->state != CAT_TERM_SERVING) {
        close_term(t);
        return;
    }
    chassis_log_info(t->broker.log, "closing the broker for another leader");
    t->state = CAT_TERM_QUIESCING;
    t->timer.run = on_quiesced;
    chassis_post_after(t->service->loop, &t->timer, QUIESCE_MS * CHASSIS_NS_PER_MS);
    t->idle.run = on_idle;
    cat_gate_close(t->gate, &t->idle);
}

static void on_lost(void *data)
{
    struct cat_term *t = data;
    if (t->service->broker != NULL) {
        chassis_log_warn(t->broker.log, "this node has stopped leading: closing the broker");
        cat_broker_depose(t->service->broker);
    }
    close_term(t);
}

static void on_committed(void *data, uint32_t stream, uint32_t dedupe_ms,
                         const struct chassis_journal_record *records, size_t n)
{
    cat_standby_committed(((struct cat_term *)data)->broker.standby, stream, dedupe_ms, records, n);
}

static void on_forgotten(void *data, uint32_t stream)
{
    cat_standby_forgotten(((struct cat_term *)data)->broker.standby, stream);
}

static void on_gap(void *data)
{
    cat_standby_gap(((struct cat_term *)data)->broker.standby);
}

/* A note is a digest of the devices' secret, and the broker's note. */
static void describe(void *data, struct chassis_buf *out)
{
    struct cat_term *t = data;
    if (t->state == CAT_TERM_SERVING) {
        chassis_buf_append(out, t->devices->digest, sizeof t->devices->digest);
        cat_broker_describe(t->service->broker, out);
    }
}

static void on_heard(void *data, struct chassis_view note)
{
    struct cat_term *t = data;
    size_t n = sizeof t->devices->digest;
    if (note.len < n) {
        return;
    }
    bool other = memcmp(note.data, t->devices->digest, n) != 0;
    if (other && !t->other_secret) {
        chassis_log_warn(t->broker.log, "catalyst.devices.secret differs from the leader's");
    }
    t->other_secret = other;
    cat_standby_heard(t->broker.standby, chassis_view(note.data + n, note.len - n));
}

/* ---- the process ---- */

static enum chassis_check_state check_broker(void *data, struct chassis_buf *ret_why)
{
    struct cat_term *t = data;
    struct chassis_consensus_status status;
    uint64_t now_ns = chassis_now_ns(t->service->loop);
    chassis_consensus_status(chassis_consensus(t->chassis), &status);
    bool without = status.role == CHASSIS_ROLE_LEADER && t->state != CAT_TERM_SERVING;
    t->without_ns = !without ? 0 : t->without_ns != 0 ? t->without_ns : now_ns;
    if (without && now_ns - t->without_ns > CAT_LEADER_WAIT_MS * CHASSIS_NS_PER_MS) {
        chassis_buf_append_str(ret_why, "this node leads, but its broker is not open yet");
        return CHASSIS_CHECK_FAILING;
    }
    if (t->other_secret) {
        chassis_buf_append_str(ret_why, "catalyst.devices.secret differs from the leader's: give "
                                        "all nodes the file that the devices' keys come from, and "
                                        "remove key-digests where you replace it");
        return CHASSIS_CHECK_DEGRADED;
    }
    return CHASSIS_CHECK_OK;
}

static int64_t cluster_time_ns(void *data)
{
    return chassis_consensus_time(chassis_consensus(data)).now_ns;
}

static enum chassis_check_state check_clock(void *data, struct chassis_buf *ret_why)
{
    struct cat_broker *broker = ((struct cat_term *)data)->service->broker;
    return broker != NULL
               ? chassis_runtime_check_clock(cat_clock_time(cat_broker_clock(broker)), ret_why)
               : CHASSIS_CHECK_OK;
}

static void follow(struct cat_term *t)
{
    static const struct chassis_streams_events events = {.begin = on_begin,
                                                         .hand_over = on_hand_over,
                                                         .lost = on_lost,
                                                         .committed = on_committed,
                                                         .forgotten = on_forgotten,
                                                         .gap = on_gap,
                                                         .describe = describe,
                                                         .heard = on_heard};
    t->broker.standby = cat_standby_new(
        &(struct cat_standby_options){.loop = t->service->loop,
                                      .time_ns = cluster_time_ns,
                                      .time_data = t->chassis,
                                      .dedupe_events_max = (uint64_t)t->broker.dedupe_events_max});
    t->serving = chassis_gauge("catalyst_leading", "1 while this node runs the broker.", NULL, 0);
    t->terms = chassis_counter("catalyst_terms_total",
                               "Times that this node opened the broker as the leader.", NULL, 0);
    chassis_with_check(t->chassis, "broker", check_broker, t);
    cat_gate_start(t->gate);
    cat_tunnel_serve(chassis_runtime_server(t->chassis), t->service);
    chassis_streams_listen(t->service->streams, &events, t);
}

int cat_term_start(struct cat_term *t, struct chassis_error *err)
{
    t->service->closed = true;
    if (t->gate != NULL) {
        follow(t);
        return 0;
    }
    int rc;
    chassis_with_check(t->chassis, CHASSIS_CLOCK_CHECK, check_clock, t);
    t->state = CAT_TERM_OPENING;
    t->service->broker = cat_broker_new(&t->broker);
    while ((rc = open_slice(t, err)) > 0) {
    }
    return rc;
}

void cat_term_stop(void *term, void (*stopped)(void *data), void *data)
{
    struct cat_term *t = term;
    t->stopped = stopped;
    t->stopped_data = data;
    if (t->gate != NULL) {
        cat_gate_stop(t->gate);
        chassis_streams_stop_waiting(t->service->streams);
    }
    if (t->state != CAT_TERM_CLOSED) {
        close_term(t);
    } else {
        stopped(data);
    }
}
