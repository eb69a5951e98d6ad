/* A trunk is one end of the call. Each connection has a window in each direction, so a site that sends
 * too much or reads too little holds up only itself. */
#include "catalyst/rpc/site_relay.h"

#include <stdio.h>
#include <stdlib.h>

#include <chassis/consensus.h>

#include "base/assert.h"
#include "catalyst/sites/link/frame.h"
#include "draft/site/v1/link.chassis.h"
#include "rpc/server.h"
#include "runtime/runtime.h"

enum { RELAYED_PARTS = 1 };
enum { PART_CONNECTION = 1, PART_DATA, PART_IDENTITY, PART_ADDRESS, PART_WRITTEN, PART_END };
enum {
    MESSAGE_BYTES = 128 << 10,
    QUEUED_MAX = 64 << 20,          /* at a follower whose leader is slow */
    AHEAD_BYTES = 64 << 10,         /* of one link, at the follower or on the way there */
    PASSED_BYTES = CAT_LINK_WINDOW, /* of one link, on the way to the leader or paused there */
    TAKEN_BYTES = 8 << 10,          /* the leader reports when it has taken so many more */
    PART_BYTES = 16, /* are added to each part for the leader, because it may be empty */
};

struct trunk {
    struct cat_site_relay *relay;
    struct chassis_table connections; /* struct cat_relayed, or at the leader struct remote */
    struct chassis_buf queue;         /* parts, from `queue_at` on */
    size_t queue_at;
    struct chassis_timer flush;
    bool blocked, ended;
    struct chassis_call *call;            /* at the leader */
    struct chassis_client_stream *stream; /* at a follower */
};

struct cat_site_relay {
    struct chassis *chassis;
    struct cat_links *const *links;
    struct chassis_buf part; /* scratch */
    struct chassis_client *client;
    char leader[CHASSIS_CONSENSUS_ADDRESS_MAX];
    struct trunk *trunk; /* to that leader */
    uint64_t last_id;
};

/* ---- both ends ---- */

static void flush(struct chassis_timer *timer)
{
    struct trunk *t = chassis_container_of(timer, struct trunk, flush);
    while (!t->blocked && t->queue_at < t->queue.len) {
        const uint8_t *begin = t->queue.data + t->queue_at, *end = t->queue.data + t->queue.len;
        const uint8_t *at = begin;
        while (at < end && at - begin < MESSAGE_BYTES) {
            at = wire_next(at, end, &(struct wire_field){0});
        }
        struct chassis_view message = chassis_view(begin, (size_t)(at - begin));
        int rc = t->call != NULL ? chassis_call_send_bytes(t->call, message)
                                 : chassis_stream_send_bytes(t->stream, message);
        t->blocked = rc == CHASSIS_RESOURCE_EXHAUSTED;
        t->queue_at += t->blocked ? 0 : message.len;
    }
    if (t->queue_at == t->queue.len) {
        chassis_buf_fini(&t->queue);
        t->queue_at = 0;
    } else if (t->queue_at > t->queue.len / 2) {
        chassis_buf_consume(&t->queue, t->queue_at);
        t->queue_at = 0;
    }
}

static struct trunk *trunk_new(struct cat_site_relay *relay)
{
    struct trunk *t = chassis_base_zalloc(sizeof *t);
    *t = (struct trunk){.relay = relay, .flush.run = flush};
    return t;
}

static void trunk_free(struct trunk *t)
{
    chassis_cancel(chassis_loop(t->relay->chassis), &t->flush);
    chassis_table_fini(&t->connections, NULL);
    chassis_buf_fini(&t->queue);
    free(t);
}

static void flush_soon(struct trunk *t)
{
    if (!t->blocked && !t->ended && t->flush.due_ns == 0) {
        chassis_post_after(chassis_loop(t->relay->chassis), &t->flush, 0);
    }
}

static struct chassis_buf *begin_part(const struct trunk *t, uint64_t id)
{
    chassis_buf_clear(&t->relay->part);
    wire_append_varint(&t->relay->part, PART_CONNECTION, id);
    return &t->relay->part;
}

static void send_part(struct trunk *t)
{
    if (!t->ended) {
        wire_append_bytes(&t->queue, RELAYED_PARTS, chassis_buf_view(&t->relay->part));
        flush_soon(t);
    }
}

static void send_field(struct trunk *t, uint64_t id, uint32_t number, struct chassis_view bytes)
{
    wire_append_bytes(begin_part(t, id), number, bytes);
    send_part(t);
}

static void send_end(struct trunk *t, uint64_t id, const char *why)
{
    send_field(t, id, PART_END, chassis_view_str(why[0] != '\0' ? why : "closed"));
}

/* ---- the leader ---- */

struct remote {
    struct chassis_table_link chain;
    struct cat_transport transport;
    struct trunk *trunk;
    struct cat_link *link;
    uint64_t id;
    uint64_t sent, written;   /* bytes for the site */
    uint64_t taken, reported; /* bytes from it */
    bool paused;
};

static struct remote *find_remote(const struct trunk *t, uint64_t id)
{
    struct remote *r = chassis_table_chain(&t->connections, (uint32_t)id);
    while (r != NULL && r->id != id) {
        r = r->chain.next;
    }
    return r;
}

static bool write_remote(struct cat_transport *transport, struct chassis_view bytes)
{
    struct remote *r = chassis_container_of(transport, struct remote, transport);
    send_field(r->trunk, r->id, PART_DATA, bytes);
    r->sent += bytes.len;
    return r->sent - r->written < AHEAD_BYTES;
}

static void close_remote(struct cat_transport *transport, const char *why)
{
    struct remote *r = chassis_container_of(transport, struct remote, transport);
    send_end(r->trunk, r->id, why);
    chassis_table_remove(&r->trunk->connections, &r->chain);
    free(r);
}

static void report_taken(struct remote *r)
{
    if (!r->paused && r->taken - r->reported >= TAKEN_BYTES) {
        r->reported = r->taken;
        wire_append_varint(begin_part(r->trunk, r->id), PART_WRITTEN, r->taken);
        send_part(r->trunk);
    }
}

static void pause_remote(struct cat_transport *transport, bool paused)
{
    struct remote *r = chassis_container_of(transport, struct remote, transport);
    r->paused = paused;
    report_taken(r);
}

static void begin_remote(struct trunk *t, const struct cat_fields *part)
{
    static const struct cat_transport_ops ops = {write_remote, close_remote, pause_remote};
    char identity[NET_PSK_IDENTITY_MAX + 1], address[CAT_LINK_ADDRESS_SIZE];
    uint64_t id = part->number[PART_CONNECTION];
    if (*t->relay->links == NULL) {
        send_end(t, id, "the leader has changed");
        return;
    }
    snprintf(identity, sizeof identity, "%.*s", CHASSIS_VIEW_ARG(part->bytes[PART_IDENTITY]));
    cat_frame_text(part->bytes[PART_ADDRESS], address, sizeof address);
    struct remote *r = chassis_base_zalloc(sizeof *r);
    *r = (struct remote){.transport.ops = &ops, .trunk = t, .id = id};
    chassis_table_add(&t->connections, &r->chain, (uint32_t)id);
    r->link = cat_link_new(*t->relay->links, &r->transport, identity, address);
}

static void on_parts(struct chassis_call *call, const Draft__Site__V1__Relayed *unused)
{
    struct trunk *t = chassis_call_state(call);
    struct chassis_reader reader = chassis_reader(chassis_call_encoded(call));
    struct cat_fields part;
    char why[CAT_LINK_TEXT_SIZE];
    while (cat_fields_next(&reader, RELAYED_PARTS, &part)) {
        struct remote *r = find_remote(t, part.number[PART_CONNECTION]);
        if (r == NULL) { /* it is new, or has ended here */
            if (part.bytes[PART_IDENTITY].len != 0) {
                begin_remote(t, &part);
            }
        } else if (part.bytes[PART_END].len != 0) {
            cat_frame_text(part.bytes[PART_END], why, sizeof why);
            cat_link_lost(r->link, why);
        } else if (part.number[PART_WRITTEN] != 0) {
            r->written = part.number[PART_WRITTEN];
            if (r->sent - r->written < AHEAD_BYTES) {
                cat_link_writable(r->link);
            }
        } else {
            r->taken += PART_BYTES + part.bytes[PART_DATA].len;
            report_taken(r);
            cat_link_received(r->link, part.bytes[PART_DATA]); /* it may free `r` */
        }
    }
}

static void on_call_writable(struct chassis_call *call, void *data)
{
    struct trunk *t = data;
    t->blocked = false;
    flush_soon(t);
}

static void on_call_ended(struct chassis_call *call, void *data)
{
    struct trunk *t = data;
    t->ended = true;
    for (struct remote *r = chassis_table_next(&t->connections, NULL), *next; r != NULL; r = next) {
        next = chassis_table_next(&t->connections, r);
        cat_link_lost(r->link, "the node that relayed it cannot be reached");
    }
    trunk_free(t);
}

static void on_call(struct chassis_call *call)
{
    struct trunk *t = trunk_new(chassis_call_data(call));
    t->call = call;
    chassis_call_set_state(call, t);
    chassis_call_on_end(call, on_call_ended, t);
    chassis_call_on_writable(call, on_call_writable, t);
}

/* ---- a follower ---- */

static struct cat_relayed *find_relayed(const struct trunk *t, uint64_t id)
{
    struct cat_relayed *c = chassis_table_chain(&t->connections, (uint32_t)id);
    while (c != NULL && c->id != id) {
        c = c->chain.next;
    }
    return c;
}

static bool is_full(const struct trunk *t)
{
    return t->queue.len - t->queue_at > QUEUED_MAX;
}

/* A socket is not read while its window is full. The window is the smallest that still gets a report
 * if the trunk is full, and at first, so that dialling again gains a site little. */
static void apply_window(struct cat_relayed *c)
{
    uint64_t window = c->taken == 0 || is_full(c->trunk) ? TAKEN_BYTES : PASSED_BYTES;
    cat_socket_pause(c->socket, c->passed - c->taken >= window);
}

void cat_relayed_received(struct cat_relayed *c, struct chassis_view bytes)
{
    send_field(c->trunk, c->id, PART_DATA, bytes);
    c->passed += PART_BYTES + bytes.len;
    apply_window(c);
}

void cat_relayed_writable(struct cat_relayed *c)
{
    if (c->written - c->reported >= AHEAD_BYTES / 2) {
        c->reported = c->written;
        wire_append_varint(begin_part(c->trunk, c->id), PART_WRITTEN, c->written);
        send_part(c->trunk);
    }
}

void cat_relayed_closed(struct cat_relayed *c, const char *why)
{
    if (c->trunk != NULL) {
        send_end(c->trunk, c->id, why);
        chassis_table_remove(&c->trunk->connections, &c->chain);
        c->trunk = NULL;
    }
}

static void on_answer(struct chassis_client_stream *stream, const void *unused,
                      struct chassis_view encoded, void *data)
{
    struct trunk *t = data;
    struct chassis_reader reader = chassis_reader(encoded);
    struct cat_fields part;
    while (cat_fields_next(&reader, RELAYED_PARTS, &part)) {
        struct cat_relayed *c = find_relayed(t, part.number[PART_CONNECTION]);
        if (c != NULL && part.bytes[PART_END].len != 0) {
            cat_socket_close(c->socket, "the leader has ended the link");
        } else if (c != NULL && part.number[PART_WRITTEN] != 0) {
            c->taken = part.number[PART_WRITTEN];
            apply_window(c);
        } else if (c != NULL && part.bytes[PART_DATA].len != 0) {
            c->written += part.bytes[PART_DATA].len;
            if (cat_socket_write(c->socket, part.bytes[PART_DATA])) {
                cat_relayed_writable(c);
            }
        }
    }
}

static void on_stream_writable(struct chassis_client_stream *stream, void *data)
{
    on_call_writable(NULL, data);
}

static void end_connections(struct trunk *t)
{
    t->ended = true;
    t->relay->trunk = t->relay->trunk == t ? NULL : t->relay->trunk;
    chassis_cancel(chassis_loop(t->relay->chassis), &t->flush);
    for (struct cat_relayed *c = chassis_table_next(&t->connections, NULL), *next; c != NULL;
         c = next) {
        next = chassis_table_next(&t->connections, c);
        cat_socket_close(c->socket, "the leader has changed or cannot be reached");
    }
}

static void on_stream_closed(struct chassis_client_stream *stream,
                             const struct chassis_reply *reply, void *data)
{
    struct trunk *t = data;
    if (!t->ended) {
        chassis_log_info(chassis_log_module("catalyst.sites"), "the relay to the leader has ended",
                         chassis_f_str("why", reply->text));
    }
    end_connections(t);
    trunk_free(t);
}

void cat_site_relay_stop(struct cat_site_relay *relay)
{
    if (relay == NULL) {
        return;
    }
    if (relay->trunk != NULL) {
        end_connections(relay->trunk);
    }
    chassis_client_free(relay->client); /* that closes the stream */
    relay->client = NULL;
}

/* The client of the node that leads, if that is another one. */
static bool follow(struct cat_site_relay *relay)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(chassis_consensus(relay->chassis), &status);
    const struct chassis_consensus_member *m = status.members;
    while (m < status.members + status.n_members && m->id != status.leader_id) {
        m++;
    }
    if (m == status.members + status.n_members || m->id == status.id || !m->connected) {
        return false;
    }
    if (relay->client != NULL && strcmp(relay->leader, m->address) == 0) {
        return true;
    }
    cat_site_relay_stop(relay);
    snprintf(relay->leader, sizeof relay->leader, "%s", m->address);
    return chassis_runtime_member_client_new(relay->chassis, m->address, 0, &relay->client, NULL) ==
           0;
}

static bool open_trunk(struct cat_site_relay *relay)
{
    static const struct chassis_stream_handlers handlers = {on_answer, on_stream_writable,
                                                            on_stream_closed};
    struct trunk *t = trunk_new(relay);
    if (chassis_stream_open_path(relay->client, site_link_relay_method.path,
                                 &(struct chassis_call_options){.detached = true}, &handlers, t,
                                 &t->stream, NULL) != 0) {
        trunk_free(t);
        return false;
    }
    relay->trunk = t;
    return true;
}

bool cat_relayed_begin(struct cat_site_relay *relay, struct cat_relayed *c,
                       struct cat_socket *socket, const char *identity, const char *address)
{
    if (!follow(relay) || (relay->trunk == NULL && !open_trunk(relay)) || is_full(relay->trunk)) {
        return false;
    }
    *c = (struct cat_relayed){.socket = socket, .trunk = relay->trunk, .id = ++relay->last_id};
    chassis_table_add(&c->trunk->connections, &c->chain, (uint32_t)c->id);
    struct chassis_buf *part = begin_part(c->trunk, c->id);
    wire_append_bytes(part, PART_IDENTITY, chassis_view_str(identity));
    wire_append_bytes(part, PART_ADDRESS, chassis_view_str(address));
    send_part(c->trunk);
    return true;
}

int cat_site_relay_new(struct chassis *c, struct cat_links *const *links,
                       struct cat_site_relay **ret_relay, struct chassis_error *err)
{
    static const struct site_link_handlers handlers = {
        .relay = {.open = on_call, .message = on_parts, .end = chassis_call_finish}};
    static const struct chassis_method_options options[] = {{.method = "Relay",
                                                             .access = CHASSIS_ACCESS_PEER,
                                                             .runs_on = CHASSIS_ON_LOOP,
                                                             .encoded = true,
                                                             .read_ahead = 16,
                                                             .never_shed = true},
                                                            {0}};
    struct cat_site_relay *relay = chassis_base_zalloc(sizeof *relay);
    *relay = (struct cat_site_relay){.chassis = c, .links = links};
    struct chassis_service service = site_link_service(&handlers, relay);
    service.options = options;
    int rc = chassis_server_add(chassis_runtime_server(c), service, err);
    if (rc != 0) {
        free(relay);
        return rc;
    }
    *ret_relay = relay;
    return 0;
}

void cat_site_relay_free(struct cat_site_relay *relay)
{
    if (relay != NULL) {
        chassis_buf_fini(&relay->part);
        free(relay);
    }
}
