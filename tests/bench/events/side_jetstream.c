/* JetStream over the NATS protocol: async publish with acknowledgements, push consumers without acks
 * and with flow control (what the clients call an ordered consumer).
 *
 * NATS has two kinds of batches. A fast one lasts as long as the producer, and is acknowledged after
 * every `batch` events. An atomic one has `batch` events, which a lone server syncs together. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "side.h"

enum kind { PRODUCER, CONSUMER, REQUEST };

struct peer {
    struct wire *wire;
    enum kind kind;
    void *owner;
    bool connected, answered;
    char answer[4096];
};

static void take_ack(struct producer *producer, const uint8_t *body, size_t len)
{
    static const char fast[] = "{\"type\":\"ack\",\"seq\":", single[] = "{\"stream\":";
    const char *text = (const char *)body;
    if (len > sizeof fast && memcmp(text, fast, sizeof fast - 1) == 0) {
        producer->acked = strtoull(text + sizeof fast - 1, NULL, 10);
        return;
    }
    if (len < sizeof single || memcmp(text, single, sizeof single - 1) != 0) {
        die("jetstream: %.*s", (int)len, text);
    }
    const char *count = memmem(text, len, "\"count\":", 8); /* of an atomic batch */
    producer->acked += count != NULL ? strtoull(count + 8, NULL, 10) : 1;
}

static void handle(struct peer *peer, const char *reply, size_t reply_len, const char *headers,
                   size_t headers_len, const uint8_t *body, size_t len)
{
    if (peer->kind == REQUEST) {
        size_t n = len < sizeof peer->answer - 1 ? len : sizeof peer->answer - 1;
        memcpy(peer->answer, body, n);
        peer->answer[n] = '\0';
        peer->answered = true;
        if (memmem(body, len, "\"error\"", 7) != NULL) {
            die("jetstream: %.*s", (int)n, (const char *)body);
        }
        return;
    }
    if (peer->kind == PRODUCER) {
        take_ack(peer->owner, body, len);
        return;
    }
    /* Status 100 is a heartbeat, or flow control that wants an answer. */
    bool status = headers_len > 0 && len == 0;
    if (reply_len > 0 && (status || ((struct consumer *)peer->owner)->acks)) {
        uint8_t *out = wire_room(peer->wire, reply_len + 32);
        peer->wire->out_len +=
            (size_t)sprintf((char *)out, "PUB %.*s 0\r\n\r\n", (int)reply_len, reply);
    }
    if (!status) {
        consumer_take(peer->owner, body, len);
    }
}

/* One line "MSG subject sid [reply] len" or "HMSG subject sid [reply] headers total". */
static size_t parse_message(struct peer *peer, const uint8_t *data, const uint8_t *line_end,
                            size_t len)
{
    const char *words[6];
    size_t lens[6];
    unsigned n = 0;
    for (const char *p = (const char *)data, *end = (const char *)line_end; p < end && n < 6;) {
        const char *space = memchr(p, ' ', (size_t)(end - p));
        const char *stop = space != NULL ? space : end;
        words[n] = p;
        lens[n++] = (size_t)(stop - p);
        p = stop + 1;
    }
    bool with_headers = data[0] == 'H';
    unsigned sizes = with_headers ? 2 : 1;
    size_t total = (size_t)atoll(words[n - 1]);
    size_t headers = with_headers ? (size_t)atoll(words[n - 2]) : 0;
    size_t begin = (size_t)(line_end - data) + 2;
    if (begin + total + 2 > len) {
        return 0;
    }
    bool has_reply = n == 4 + sizes;
    handle(peer, has_reply ? words[3] : "", has_reply ? lens[3] : 0, (const char *)data + begin,
           headers, data + begin + headers, total - headers);
    return begin + total + 2;
}

static size_t parse(struct wire *wire, const uint8_t *data, size_t len)
{
    struct peer *peer = wire->data;
    size_t at = 0;
    for (;;) {
        const uint8_t *end = memmem(data + at, len - at, "\r\n", 2);
        if (end == NULL) {
            return at;
        }
        const uint8_t *line = data + at;
        if (line[0] == 'M' || line[0] == 'H') {
            size_t used = parse_message(peer, line, end, len - at);
            if (used == 0) {
                return at;
            }
            at += used;
            continue;
        }
        if (memcmp(line, "PING", 4) == 0) {
            wire_put(wire, "PONG\r\n", 6);
        } else if (memcmp(line, "PONG", 4) == 0) {
            peer->connected = true;
        } else if (line[0] == '-') {
            die("nats: %.*s", (int)(end - line), (const char *)line);
        }
        at = (size_t)(end - data) + 2;
    }
}

static struct peer *peer_open(struct wire *wire, enum kind kind, void *owner, const char *address)
{
    static const char hello[] = "CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,"
                                "\"no_responders\":false,\"lang\":\"c\",\"version\":\"1\","
                                "\"protocol\":1}\r\nPING\r\n";
    struct peer *peer = calloc(1, sizeof *peer);
    peer->wire = wire;
    peer->kind = kind;
    peer->owner = owner;
    wire->parse = parse;
    wire->data = peer;
    wire_open(wire, address);
    wire_put(wire, hello, sizeof hello - 1);
    while (!peer->connected) {
        wires_poll(1000);
    }
    return peer;
}

static void put_text(struct wire *wire, const char *subject, const char *reply, const char *text)
{
    uint8_t *out = wire_room(wire, strlen(text) + 256);
    wire->out_len +=
        (size_t)sprintf((char *)out, "PUB %s %s %zu\r\n%s\r\n", subject, reply, strlen(text), text);
}

/* A request to the JetStream API; the answer's text. */
static void ask(const char *address, const char *subject, const char *text, char answer[4096])
{
    struct wire wire = {0};
    struct peer *peer = peer_open(&wire, REQUEST, NULL, address);
    wire_put(&wire, "SUB _INBOX.ask 1\r\n", 18);
    put_text(&wire, subject, "_INBOX.ask", text);
    while (!peer->answered) {
        wires_poll(1000);
    }
    if (answer != NULL) {
        memcpy(answer, peer->answer, sizeof peer->answer);
    }
    wire_close(&wire);
    free(peer);
}

static void create(const char *address, const char *stream)
{
    char subject[256], text[512];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", stream);
    snprintf(text, sizeof text,
             "{\"name\":\"%s\",\"subjects\":[\"%s.events\"],\"retention\":\"limits\","
             "\"storage\":\"file\",\"num_replicas\":1,\"discard\":\"old\",\"max_consumers\":-1,"
             "\"max_msgs\":-1,\"max_bytes\":-1,\"max_age\":0,\"max_msg_size\":-1,"
             "\"allow_atomic\":true,\"allow_batched\":true}",
             stream, stream);
    ask(address, subject, text, NULL);
}

static void remove_stream(const char *address, const char *stream)
{
    char subject[256];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.DELETE.%s", stream);
    ask(address, subject, "", NULL);
}

static uint64_t count(const char *address, const char *stream)
{
    char subject[256], answer[4096];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.%s", stream);
    ask(address, subject, "", answer);
    const char *at = strstr(answer, "\"messages\":");
    return at == NULL ? 0 : (uint64_t)atoll(at + 11);
}

static void produce_open(struct producer *producer, const char *address)
{
    producer->side = peer_open(&producer->wire, PRODUCER, producer, address);
    wire_put(&producer->wire, "SUB _INBOX.ack.> 1\r\n", 20);
}

static char *make_room(struct producer *producer)
{
    return (char *)wire_room(&producer->wire, producer->payload + 512);
}

/* Completes the message of which `head_len` bytes stand in that room. */
static void put_event(struct producer *producer, int head_len)
{
    uint8_t *out = producer->wire.out + producer->wire.out_len + head_len;
    payload_fill(out, producer->payload, producer->sent++);
    memcpy(out + producer->payload, "\r\n", 2);
    producer->wire.out_len += (size_t)head_len + producer->payload + 2;
}

static void produce(struct producer *producer)
{
    for (unsigned i = 0; i < producer->batch; i++) {
        put_event(producer,
                  sprintf(make_room(producer), "PUB %s.events _INBOX.ack.%llu %zu\r\n",
                          producer->stream, (unsigned long long)producer->sent, producer->payload));
    }
}

/* The subject of the reply has the batch's id, the events for one acknowledgement, what to do at a
 * gap, the event's number, and whether it follows another. */
static void produce_fast(struct producer *producer)
{
    for (unsigned i = 0; i < producer->batch; i++) {
        put_event(producer,
                  sprintf(make_room(producer),
                          "PUB %s.events _INBOX.ack.b.%u.fail.%llu.%d.$FI %zu\r\n",
                          producer->stream, producer->batch, (unsigned long long)producer->sent + 1,
                          producer->sent > 0, producer->payload));
    }
}

static void produce_atomic(struct producer *producer)
{
    unsigned long long id = producer->sent;
    for (unsigned i = 1; i <= producer->batch; i++) {
        bool is_last = i == producer->batch;
        char headers[128];
        int len =
            sprintf(headers, "NATS/1.0\r\nNats-Batch-Id:%llu\r\nNats-Batch-Sequence:%u\r\n%s\r\n",
                    id, i, is_last ? "Nats-Batch-Commit:1\r\n" : "");
        put_event(producer, sprintf(make_room(producer), "HPUB %s.events %s%d %zu\r\n%s",
                                    producer->stream, is_last ? "_INBOX.ack.b " : "", len,
                                    (size_t)len + producer->payload, headers));
    }
}

static void produce_close(struct producer *producer)
{
    wire_close(&producer->wire);
    free(producer->side);
}

static void consume_open(struct consumer *consumer, const char *address)
{
    static unsigned number;
    char text[512], line[128], subject[256];
    number++;
    consumer->side = peer_open(&consumer->wire, CONSUMER, consumer, address);
    snprintf(line, sizeof line, "SUB _D.%s.%u 1\r\nPING\r\n", consumer->stream, number);
    ((struct peer *)consumer->side)->connected = false;
    wire_put(&consumer->wire, line, strlen(line));
    while (!((struct peer *)consumer->side)->connected) {
        wires_poll(1000);
    }
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.%s", consumer->stream);
    snprintf(text, sizeof text,
             "{\"stream_name\":\"%s\",\"config\":{\"deliver_subject\":\"_D.%s.%u\","
             "\"deliver_policy\":\"%s\",\"ack_policy\":\"none\",\"replay_policy\":\"instant\","
             "\"flow_control\":true,\"idle_heartbeat\":5000000000}}",
             consumer->stream, consumer->stream, number, consumer->from_start ? "all" : "new");
    if (consumer->acks) {
        snprintf(subject, sizeof subject, "$JS.API.CONSUMER.DURABLE.CREATE.%s.g", consumer->stream);
        snprintf(text, sizeof text,
                 "{\"stream_name\":\"%s\",\"config\":{\"deliver_subject\":\"_D.%s.%u\","
                 "\"durable_name\":\"g\",\"ack_policy\":\"explicit\",\"max_ack_pending\":%d}}",
                 consumer->stream, consumer->stream, number, IN_FLIGHT_MAX);
    }
    ask(address, subject, text, NULL);
    consumer->ready = true;
}

static void consume_close(struct consumer *consumer)
{
    wire_close(&consumer->wire);
    free(consumer->side);
}

#define SIDE(name_, produce_)                                                                      \
    {                                                                                              \
        .name = (name_), .durability = "as the server's sync_interval says", .create = create,     \
        .remove = remove_stream, .produce_open = produce_open, .produce = (produce_),              \
        .produce_close = produce_close, .consume_open = consume_open,                              \
        .consume_close = consume_close, .count = count,                                            \
    }

const struct side side_jetstream = SIDE("jetstream", produce);
const struct side side_jetstream_fast = SIDE("jetstream-fast", produce_fast);
const struct side side_jetstream_atomic = SIDE("jetstream-atomic", produce_atomic);
