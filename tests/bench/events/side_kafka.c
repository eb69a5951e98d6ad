/* Kafka's own protocol: a producer with acks=all, to the leader of a topic's only partition.
 *
 * A broker handles one request of a connection at a time. So the events that come meanwhile are
 * gathered into one batch of records, as Kafka's clients do. The driver makes and removes the topic.
 */
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "side.h"

enum { PRODUCE = 0, PRODUCE_VERSION = 3, LIST_OFFSETS = 2, LIST_OFFSETS_VERSION = 1 };
enum { HEAD_MAX = 512 /* of a request */, RECORD_HEAD_MAX = 32, TIMEOUT_MS = 60000 };

struct gathered {
    uint8_t *records;
    size_t len, cap;
    unsigned n_records, n_in_flight;
};

static uint8_t *put_int(uint8_t *out, int64_t value, size_t n_bytes)
{
    uint64_t big = htobe64((uint64_t)value);
    return mempcpy(out, (uint8_t *)&big + 8 - n_bytes, n_bytes);
}

static uint64_t get_int(const uint8_t *in, size_t n_bytes)
{
    uint64_t big = 0;
    memcpy((uint8_t *)&big + 8 - n_bytes, in, n_bytes);
    return be64toh(big);
}

static uint8_t *put_zigzag(uint8_t *out, size_t value)
{
    for (value *= 2; value > 127; value >>= 7) {
        *out++ = (uint8_t)(value | 128);
    }
    *out++ = (uint8_t)value;
    return out;
}

/* Leaves room for the size. */
static uint8_t *put_request_head(uint8_t *out, int key, int version)
{
    out = put_int(put_int(out + 4, key, 2), version, 2);
    return put_int(put_int(out, 0, 4), 0, 2); /* no correlation id, and no client id */
}

/* A list of one topic, with partition 0. */
static uint8_t *put_partition(uint8_t *out, const char *topic)
{
    size_t len = strlen(topic);
    out = mempcpy(put_int(put_int(out, 1, 4), (int64_t)len, 2), topic, len);
    return put_int(put_int(out, 1, 4), 0, 4);
}

static void put_size(uint8_t *field, const uint8_t *end)
{
    put_int(field, end - field - 4, 4);
}

/* What follows the error code of the answer's only partition; NULL until the answer is whole. */
static const uint8_t *check_answer(const uint8_t *data, size_t len)
{
    if (len < 4 || len < 4 + get_int(data, 4)) {
        return NULL;
    }
    const uint8_t *code = data + 14 + get_int(data + 12, 2) + 8;
    if (get_int(code, 2) != 0) {
        die("kafka: error %u", (unsigned)get_int(code, 2));
    }
    return code + 2;
}

static size_t parse_ack(struct wire *wire, const uint8_t *data, size_t len)
{
    struct producer *producer = wire->data;
    struct gathered *gathered = producer->side;
    if (check_answer(data, len) == NULL) {
        return 0;
    }
    producer->acked += gathered->n_in_flight;
    gathered->n_in_flight = 0;
    return len;
}

static uint8_t *put_batch(uint8_t *out, const struct gathered *gathered)
{
    int64_t now_ms = (int64_t)(clock_ns(CLOCK_REALTIME) / 1000000);
    uint8_t *size = put_int(out, 0, 8);
    uint8_t *crc = put_int(put_int(size + 4, -1, 4), 2, 1); /* no epoch; the format */
    out = put_int(put_int(crc + 4, 0, 2), gathered->n_records - 1, 4);
    out = put_int(put_int(out, now_ms, 8), now_ms, 8);
    out = put_int(put_int(put_int(out, -1, 8), -1, 2), -1, 4); /* not idempotent */
    out = mempcpy(put_int(out, gathered->n_records, 4), gathered->records, gathered->len);
    put_size(size, out);
    put_int(crc, chassis_crc32c(0, crc + 4, (size_t)(out - crc - 4)), 4);
    return out;
}

static void send_gathered(struct wire *wire)
{
    struct producer *producer = wire->data;
    struct gathered *gathered = producer->side;
    if (gathered->n_in_flight > 0 || gathered->n_records == 0) {
        return;
    }
    uint8_t *begin = wire_room(wire, HEAD_MAX + gathered->len);
    uint8_t *out = put_request_head(begin, PRODUCE, PRODUCE_VERSION);
    out = put_int(put_int(put_int(out, -1, 2), -1, 2), TIMEOUT_MS, 4); /* no transaction; all */
    uint8_t *size = put_partition(out, producer->stream);
    out = put_batch(size + 4, gathered);
    put_size(size, out);
    put_size(begin, out);
    wire->out_len += (size_t)(out - begin);
    gathered->n_in_flight = gathered->n_records;
    gathered->n_records = 0;
    gathered->len = 0;
}

static void produce_open(struct producer *producer, const char *address)
{
    producer->side = calloc(1, sizeof(struct gathered));
    producer->wire.parse = parse_ack;
    producer->wire.before_write = send_gathered;
    producer->wire.data = producer;
    wire_open(&producer->wire, address);
}

static void produce(struct producer *producer)
{
    struct gathered *gathered = producer->side;
    grow_bytes(&gathered->records, &gathered->cap,
               gathered->len + producer->batch * (RECORD_HEAD_MAX + producer->payload));
    for (unsigned i = 0; i < producer->batch; i++) {
        uint8_t head[RECORD_HEAD_MAX] = {0}; /* no attributes, and the batch's time */
        uint8_t *end = put_zigzag(head + 2, gathered->n_records++);
        *end++ = 1; /* no key */
        size_t head_len = (size_t)(put_zigzag(end, producer->payload) - head);
        uint8_t *out = gathered->records + gathered->len;
        out = mempcpy(put_zigzag(out, head_len + producer->payload + 1), head, head_len);
        payload_fill(out, producer->payload, producer->sent++);
        out[producer->payload] = 0; /* no headers */
        gathered->len = (size_t)(out - gathered->records) + producer->payload + 1;
    }
}

static void produce_close(struct producer *producer)
{
    struct gathered *gathered = producer->side;
    wire_close(&producer->wire);
    free(gathered->records);
    free(gathered);
}

static size_t parse_offset(struct wire *wire, const uint8_t *data, size_t len)
{
    const uint8_t *time = check_answer(data, len);
    if (time == NULL) {
        return 0;
    }
    *(uint64_t *)wire->data = get_int(time + 8, 8);
    return len;
}

static uint64_t count(const char *address, const char *stream)
{
    uint64_t end = UINT64_MAX;
    struct wire wire = {.parse = parse_offset, .data = &end};
    wire_open(&wire, address);
    uint8_t *begin = wire_room(&wire, HEAD_MAX);
    uint8_t *out = put_int(put_request_head(begin, LIST_OFFSETS, LIST_OFFSETS_VERSION), -1, 4);
    out = put_int(put_partition(out, stream), -1, 8); /* the latest */
    put_size(begin, out);
    wire.out_len += (size_t)(out - begin);
    while (end == UINT64_MAX) {
        wires_poll(1000);
    }
    wire_close(&wire);
    return end;
}

const struct side side_kafka = {
    .name = "kafka",
    .durability = "acks=all; syncs as the topic says",
    .produce_open = produce_open,
    .produce = produce,
    .produce_close = produce_close,
    .count = count,
};
