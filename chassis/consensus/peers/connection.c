#include "consensus/peers/connection.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/prng.h"
#include "consensus/peers/frame.h"
#include "net/first_bytes.h"

enum {
    PREFACE_LEN = 32,
    RECORD_HEADER_LEN = 5,
    CONNECT_MS = 2000,
    HANDSHAKE_MS = 3000,
    TICK_MS = 1000,
    SILENT_S = 30,
    UNACKNOWLEDGED_MS = 5000,
    UNTRUSTED_BYTES = 64 << 10,
    UNTRUSTED_READ_BYTES = 4 << 10, /* frames follow the ping, and must not count as untrusted */
    READ_BYTES = 64 << 10,
    KEPT_BYTES = 512 << 10, /* a larger buffer is freed when it is empty at a tick */
};

static struct chassis_executor *executor_of(const struct connection *c)
{
    return chassis_loop_executor(c->o.loop);
}

static void set_timer(struct connection *c, uint64_t ms)
{
    chassis_post_after(executor_of(c), &c->timer, ms * CHASSIS_NS_PER_MS);
}

static void make_preface(const struct connection *c, uint8_t out[PREFACE_LEN])
{
    static const char plain[PREFACE_LEN] = "draft peer protocol 1 plain\r\n\r\n";
    static const char secure[PREFACE_LEN] = "draft peer protocol 1 tls13\r\n\r\n";
    out[0] = NET_PEER_BYTE;
    memcpy(out + 1, c->o.tls != NULL ? secure : plain, PREFACE_LEN - 1);
}

/* --- the end ----------------------------------------------------------------------------------- */

static void release(struct connection *c)
{
    chassis_buf_fini(&c->in);
    chassis_buf_fini(&c->record);
    free(c);
}

void connection_close(struct connection *c)
{
    if (c == NULL || c->state == CONNECTION_CLOSED) {
        return;
    }
    c->state = CONNECTION_CLOSED;
    chassis_list_remove(&c->link);
    chassis_cancel(executor_of(c), &c->timer);
    net_connection_close(&c->net);
    if (!c->reporting) {
        release(c);
    }
}

/* Ends what the loop has called: reports the failure, if any, and frees a closed connection. */
static void finish_report(struct connection *c, int rc, const struct chassis_error *err)
{
    if (rc != 0 && c->state != CONNECTION_CLOSED) {
        c->events->ended(c, err);
        CHASSIS_ASSERT(c->state == CONNECTION_CLOSED);
    }
    c->reporting = false;
    if (c->state == CONNECTION_CLOSED) {
        release(c);
    }
}

/* --- sending ----------------------------------------------------------------------------------- */

/* The first bytes that the socket takes show that it is connected. */
static void note_connected(struct connection *c)
{
    if (c->state == CONNECTION_CONNECTING && c->net.state != NET_CONNECTING) {
        c->state = CONNECTION_PREFACE;
        set_timer(c, HANDSHAKE_MS);
    }
}

int connection_send(struct connection *c, enum record_type type, struct chassis_view body)
{
    if (c->net.error != 0) {
        return CHASSIS_UNAVAILABLE;
    }
    if (type == RECORD_FRAME && net_connection_unsent(&c->net) != 0) {
        net_connection_want_write(&c->net, true);
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    chassis_buf_append_byte(&c->record, (uint8_t)type);
    chassis_buf_append_le32(&c->record, (uint32_t)body.len);
    chassis_buf_append_view(&c->record, body);
    net_connection_write(&c->net, chassis_buf_view(&c->record));
    c->record.len = 0;
    c->has_sent = true;
    return 0;
}

/* --- receiving --------------------------------------------------------------------------------- */

static int receive(struct connection *c, size_t max, struct chassis_error *err)
{
    uint64_t before = c->net.received;
    int rc = net_connection_read(&c->net, &c->in, max, err);
    if (c->net.received != before) {
        c->silent_s = 0;
    }
    if (rc == 0 && c->state != CONNECTION_TRUSTED && c->net.received > UNTRUSTED_BYTES) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "too many bytes before a hello");
    }
    return rc;
}

static void notify(struct connection *c, void (*event)(struct connection *c))
{
    if (event != NULL && c->state != CONNECTION_CLOSED) {
        event(c);
    }
}

static void set_open(struct connection *c)
{
    c->state = CONNECTION_OPEN;
    notify(c, c->events->opened);
}

static int after_preface(struct connection *c, struct chassis_error *err)
{
    if (c->dialed) {
        memcpy(c->challenge, c->in.data + PREFACE_LEN, sizeof c->challenge);
    } else {
        chassis_base_random_bytes(c->challenge, sizeof c->challenge);
        chassis_buf_append(&c->in, c->challenge, sizeof c->challenge); /* after the same preface */
        net_connection_write(&c->net, chassis_buf_view(&c->in));
    }
    c->in.len = 0;
    c->state = CONNECTION_SECURING;
    notify(c, c->events->answered);
    if (c->state == CONNECTION_CLOSED) {
        return 0;
    }
    if (c->o.tls == NULL) {
        set_open(c);
        return 0;
    }
    return net_connection_start_tls(&c->net, c->o.tls, !c->dialed, err);
}

static int read_preface(struct connection *c, struct chassis_error *err)
{
    uint8_t preface[PREFACE_LEN];
    size_t whole = PREFACE_LEN + (c->dialed ? sizeof c->challenge : 0);
    int rc = receive(c, whole - c->in.len, err);
    if (rc != 0) {
        return rc;
    }
    make_preface(c, preface);
    if (memcmp(c->in.data, preface, c->in.len < PREFACE_LEN ? c->in.len : PREFACE_LEN) != 0) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "it speaks another protocol");
    }
    return c->in.len == whole ? after_preface(c, err) : 0;
}

static int report_records(struct connection *c, struct chassis_error *err)
{
    size_t at = 0;
    while (c->state != CONNECTION_CLOSED && c->in.len - at >= RECORD_HEADER_LEN) {
        const uint8_t *record = c->in.data + at;
        uint32_t len = chassis_get_le32(record + 1);
        if (len > (c->state == CONNECTION_TRUSTED ? FRAME_BYTES_MAX : UNTRUSTED_BYTES)) {
            return chassis_error_set(err, CHASSIS_MALFORMED, "a record of %u bytes", len);
        }
        if (c->in.len - at - RECORD_HEADER_LEN < len) {
            break;
        }
        at += RECORD_HEADER_LEN + len;
        c->events->record(c, record[0], chassis_view(record + RECORD_HEADER_LEN, len));
    }
    chassis_buf_consume(&c->in, at);
    return 0;
}

/* One read for each iteration, so that a busy peer cannot keep the loop. */
static int read_records(struct connection *c, struct chassis_error *err)
{
    int rc = receive(c, c->state == CONNECTION_TRUSTED ? READ_BYTES : UNTRUSTED_READ_BYTES, err);
    if (rc != 0) {
        return rc;
    }
    if (c->state == CONNECTION_SECURING && c->net.state == NET_OPEN) {
        set_open(c);
    }
    return report_records(c, err);
}

static void on_ready(struct chassis_socket *socket, unsigned events)
{
    struct connection *c = chassis_container_of(socket, struct connection, net.socket);
    struct chassis_error err;
    int rc = 0;
    chassis_error_clear(&err);
    c->reporting = true;
    if ((events & CHASSIS_SOCKET_WRITE) != 0) {
        net_connection_flush(&c->net);
        note_connected(c);
        if (c->net.wants_write && net_connection_unsent(&c->net) == 0) {
            net_connection_want_write(&c->net, false);
            c->events->writable(c);
        }
    }
    if ((events & CHASSIS_SOCKET_READ) != 0 && c->state != CONNECTION_CLOSED) {
        rc = c->state <= CONNECTION_PREFACE ? read_preface(c, &err) : read_records(c, &err);
    }
    finish_report(c, rc, &err);
}

/* --- time -------------------------------------------------------------------------------------- */

static void shrink(struct chassis_buf *buf)
{
    if (buf->len == 0 && buf->cap > KEPT_BYTES) {
        chassis_buf_fini(buf);
    }
}

/* Seconds are counted, so that a stall of this process does not count as the other's silence. */
static int tick(struct connection *c, struct chassis_error *err)
{
    if (++c->silent_s > SILENT_S) {
        return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "it was silent for %d s",
                                 SILENT_S);
    }
    if (!c->has_sent && net_connection_unsent(&c->net) == 0) {
        (void)connection_send(c, RECORD_PING, chassis_view(NULL, 0));
    }
    c->has_sent = false;
    shrink(&c->in);
    shrink(&c->record);
    set_timer(c, TICK_MS);
    return 0;
}

static void on_timer(struct chassis_timer *timer)
{
    struct connection *c = chassis_container_of(timer, struct connection, timer);
    struct chassis_error err = {0};
    c->reporting = true;
    int rc =
        c->state == CONNECTION_TRUSTED ? tick(c, &err)
        : c->net.error != 0
            ? chassis_error_set(&err, CHASSIS_UNAVAILABLE, "%s", chassis_status_text(c->net.error))
            : chassis_error_set(&err, CHASSIS_DEADLINE_EXCEEDED, "no answer in time");
    finish_report(c, rc, &err);
}

void connection_trust(struct connection *c)
{
    c->state = CONNECTION_TRUSTED;
    set_timer(c, TICK_MS);
}

bool connection_is_with(const struct connection *c, const char *host)
{
    return c->net.tls == NULL || net_tls_is_with(c->net.tls, host);
}

/* --- the beginning ----------------------------------------------------------------------------- */

/* After an error it ends in the next iteration. */
static void begin(struct connection *c, enum connection_state state, uint64_t limit_ms)
{
    c->state = state;
    net_connection_limit_unacknowledged(&c->net, UNACKNOWLEDGED_MS);
    set_timer(c, net_connection_attach(&c->net, c->o.loop, on_ready) == 0 ? limit_ms : 0);
}

static struct connection *connection_new(const struct connection_options *options,
                                         const struct connection_events *events, void *data)
{
    struct connection *c = chassis_base_alloc(sizeof *c);
    *c = (struct connection){.events = events, .data = data, .o = *options, .timer.run = on_timer};
    chassis_list_init(&c->link);
    return c;
}

struct connection *connection_dial(const struct connection_options *options,
                                   const union net_address *address,
                                   const struct connection_events *events, void *data)
{
    uint8_t preface[PREFACE_LEN];
    struct connection *c = connection_new(options, events, data);
    c->dialed = true;
    net_connection_dial(&c->net, address);
    begin(c, CONNECTION_CONNECTING, CONNECT_MS);
    make_preface(c, preface);
    net_connection_write(&c->net, chassis_view(preface, sizeof preface));
    note_connected(c);
    return c;
}

struct connection *connection_accept(const struct connection_options *options, int fd,
                                     const struct connection_events *events, void *data)
{
    struct connection *c = connection_new(options, events, data);
    net_connection_init(&c->net, fd);
    begin(c, CONNECTION_PREFACE, HANDSHAKE_MS);
    return c;
}
