#include "broker/kafka/probe.h"

#include <sys/param.h>

#include "base/hash.h"

enum { BUSY_PAUSE_MS = 3000, IDLE_PAUSE_MS = 30000 };

int kafka_probe_open_client(const struct kafka_context *context, struct kafka_client **ret_client,
                            struct chassis_error *err)
{
    /* clang-format off */
    static const char *const properties[] = {
        "enable.auto.commit", "false",
        "enable.auto.offset.store", "false",
        "enable.partition.eof", "true",
        "auto.offset.reset", "error",
        "session.timeout.ms", KAFKA_SESSION_MS,
        "queued.min.messages", "1",
        "max.partition.fetch.bytes", "16384", /* Kafka still sends a whole batch */
        NULL};
    /* clang-format on */
    return kafka_client_open(context, RD_KAFKA_CONSUMER, rd_kafka_conf_new(), properties, NULL,
                             ret_client, err);
}

static struct kafka_mark mark_record(const rd_kafka_message_t *m)
{
    uint32_t crc = chassis_crc32c(chassis_crc32c(0, m->key, m->key_len), m->payload, m->len);
    return (struct kafka_mark){m->offset,
                               (uint64_t)rd_kafka_message_timestamp(m, NULL) << 32 | crc};
}

static void begin_reading(struct kafka_probe *p, int64_t offset)
{
    p->candidate = p->latest;
    p->reading = rd_kafka_consume_start(p->topic, p->partition, offset) == 0;
}

void kafka_probe_fini(struct kafka_probe *p)
{
    if (p->reading) {
        rd_kafka_consume_stop(p->topic, p->partition);
        p->reading = false;
    }
}

/* The first anchor lies before the offset. The last place there may be a transaction's marker. */
void kafka_probe_init(struct kafka_probe *p, rd_kafka_topic_t *topic, int32_t partition,
                      int64_t offset)
{
    *p = (struct kafka_probe){.topic = topic,
                              .partition = partition,
                              .next = offset,
                              .anchor.offset = -1,
                              .latest.offset = -1};
    if (offset > 0) {
        begin_reading(p, MAX(offset - 2, 0));
    }
}

static void forget_records(struct kafka_probe *p)
{
    kafka_probe_fini(p);
    kafka_probe_init(p, p->topic, p->partition, 0);
}

void kafka_probe_note(struct kafka_probe *p, const rd_kafka_message_t *message)
{
    if (message->offset < p->next) { /* the library has begun again by itself */
        forget_records(p);
    }
    p->next = message->offset + (message->err == 0);
    if (message->err == 0) {
        p->latest = mark_record(message);
    }
    if (p->anchor.offset < 0 && p->latest.offset >= 0) { /* a later answer may be of a new topic */
        kafka_probe_fini(p);
        p->anchor = p->latest;
    }
}

/* An anchor that is gone proves nothing, because retention and compaction remove records. */
static bool end_reading(struct kafka_probe *p, const rd_kafka_message_t *message)
{
    struct kafka_mark found = message->err == 0 ? mark_record(message) : (struct kafka_mark){-1, 0};
    kafka_probe_fini(p);
    if (p->anchor.offset < 0) {
        p->anchor = found;
    } else if (found.offset == p->anchor.offset && found.hash != p->anchor.hash) {
        forget_records(p);
        return true;
    } else if (p->candidate.offset >= 0) {
        p->anchor = p->candidate;
    }
    return false;
}

static bool is_answer(rd_kafka_resp_err_t error)
{
    return error == 0 || error == RD_KAFKA_RESP_ERR__PARTITION_EOF ||
           error == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET;
}

bool kafka_probe_detect_change(struct kafka_probe *p, uint64_t now_ns)
{
    uint64_t pause_ms = p->latest.offset > p->anchor.offset ? BUSY_PAUSE_MS : IDLE_PAUSE_MS;
    if (!p->reading) {
        if (p->anchor.offset >= 0 && now_ns >= p->read_ns + pause_ms * CHASSIS_NS_PER_MS) {
            begin_reading(p, p->anchor.offset);
        }
        return false;
    }
    rd_kafka_message_t *message = rd_kafka_consume(p->topic, p->partition, 0);
    if (message == NULL) {
        return false;
    }
    bool changed = false;
    if (is_answer(message->err)) {
        changed = end_reading(p, message);
    } else { /* the same anchor is tried again */
        kafka_probe_fini(p);
    }
    p->read_ns = now_ns;
    rd_kafka_message_destroy(message);
    return changed;
}
