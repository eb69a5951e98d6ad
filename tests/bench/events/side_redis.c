/* Redis streams: XADD, pipelined, and a blocking XREAD. Redis answers both after its sync. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "side.h"

static size_t parse_acks(struct wire *wire, const uint8_t *data, size_t len)
{
    struct producer *producer = wire->data;
    size_t at = 0;
    for (;;) { /* "$15\r\n1700000000000-0\r\n", "+OK\r\n" or ":5\r\n" */
        const uint8_t *end = memmem(data + at, len - at, "\r\n", 2);
        if (end == NULL) {
            return at;
        }
        size_t next = (size_t)(end - data) + 2;
        switch (data[at]) {
        case '$':
            next += (size_t)atoi((const char *)data + at + 1) + 2;
            break;
        case ':':
            producer->sent = (uint64_t)atoll((const char *)data + at + 1);
            break;
        case '+':
            break;
        default:
            die("redis: %.*s", (int)(end - data - (ptrdiff_t)at), (const char *)data + at);
        }
        if (next > len) {
            return at;
        }
        producer->acked++;
        at = next;
    }
}

static void command(struct wire *wire, const char *text)
{
    wire_put(wire, text, strlen(text));
}

/* Run one command and return its integer. */
static uint64_t ask(const char *address, const char *verb, const char *stream)
{
    struct producer producer = {.wire.parse = parse_acks};
    char text[256];
    producer.wire.data = &producer;
    wire_open(&producer.wire, address);
    snprintf(text, sizeof text, "*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n", strlen(verb), verb,
             strlen(stream), stream);
    command(&producer.wire, text);
    while (producer.acked == 0) {
        wires_poll(1000);
    }
    uint64_t result = producer.sent;
    wire_close(&producer.wire);
    return result;
}

static void remove_stream(const char *address, const char *stream)
{
    ask(address, "DEL", stream);
}

static uint64_t count(const char *address, const char *stream)
{
    return ask(address, "XLEN", stream);
}

static void produce_open(struct producer *producer, const char *address)
{
    producer->wire.parse = parse_acks;
    producer->wire.data = producer;
    wire_open(&producer->wire, address);
}

static void produce(struct producer *producer)
{
    struct wire *wire = &producer->wire;
    for (unsigned i = 0; i < producer->batch; i++) {
        uint8_t *out = wire_room(wire, producer->payload + 256);
        int n =
            sprintf((char *)out, "*5\r\n$4\r\nXADD\r\n$%zu\r\n%s\r\n$1\r\n*\r\n$1\r\nd\r\n$%zu\r\n",
                    strlen(producer->stream), producer->stream, producer->payload);
        payload_fill(out + n, producer->payload, producer->sent++);
        memcpy(out + n + producer->payload, "\r\n", 2);
        wire->out_len += (size_t)n + producer->payload + 2;
    }
}

static void produce_close(struct producer *producer)
{
    wire_close(&producer->wire);
}

struct reader {
    char last_id[48];
    uint64_t n_missing; /* values of the answer that is being read */
    uint64_t n_texts;   /* read of it: the stream's name, then each event's id, field and payload */
};

static void ask_for_events(struct consumer *consumer)
{
    struct reader *reader = consumer->side;
    char text[256];
    snprintf(text, sizeof text, "XREAD BLOCK 0 STREAMS %s %s\r\n", consumer->stream,
             reader->last_id);
    command(&consumer->wire, text);
    reader->n_missing = 1;
    reader->n_texts = 0;
}

static void take_text(struct consumer *consumer, const uint8_t *text, size_t len)
{
    struct reader *reader = consumer->side;
    uint64_t n = reader->n_texts++;
    if (n % 3 == 1) {
        snprintf(reader->last_id, sizeof reader->last_id, "%.*s", (int)len, (const char *)text);
    } else if (n % 3 == 0 && n > 0) {
        consumer_take(consumer, text, len);
    }
}

static size_t parse_events(struct wire *wire, const uint8_t *data, size_t len)
{
    struct consumer *consumer = wire->data;
    struct reader *reader = consumer->side;
    size_t at = 0;
    for (const uint8_t *end; (end = memmem(data + at, len - at, "\r\n", 2)) != NULL;) {
        size_t n = strtoul((const char *)data + at + 1, NULL, 10), next = (size_t)(end - data) + 2;
        if (data[at] == '*') {
            reader->n_missing += n;
        } else if (data[at] != '$') {
            die("redis: %.*s", (int)(next - 2 - at), (const char *)data + at);
        } else if (next + n + 2 > len) {
            break;
        } else {
            take_text(consumer, data + next, n);
            next += n + 2;
        }
        at = next;
        if (--reader->n_missing == 0) {
            ask_for_events(consumer);
        }
    }
    return at;
}

/* It always reads from the start. */
static void consume_open(struct consumer *consumer, const char *address)
{
    struct reader *reader = calloc(1, sizeof *reader);
    reader->last_id[0] = '0';
    consumer->side = reader;
    consumer->wire.parse = parse_events;
    consumer->wire.data = consumer;
    wire_open(&consumer->wire, address);
    ask_for_events(consumer);
    consumer->ready = true;
}

static void consume_close(struct consumer *consumer)
{
    wire_close(&consumer->wire);
    free(consumer->side);
}

const struct side side_redis = {
    .name = "redis",
    .durability = "appendfsync always",
    .remove = remove_stream,
    .produce_open = produce_open,
    .produce = produce,
    .produce_close = produce_close,
    .consume_open = consume_open,
    .consume_close = consume_close,
    .count = count,
};
