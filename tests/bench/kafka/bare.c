/* bench_kafka_bare SERVERS EVENTS [GROUP]: librdkafka alone, on one thread, with the plugin's settings.
 * It publishes the same records, each with an id and a time of its own. With a group it consumes, and
 * looks up each record's attributes. It neither copies nor validates them. */
#include <librdkafka/rdkafka.h>
#include <stdbool.h>
#include <string.h>

#include "work.h"

static long n_events, n_done;

static rd_kafka_t *open_client(rd_kafka_type_t type, rd_kafka_conf_t *conf, const char *const *p)
{
    char why[256] = "";
    (void)rd_kafka_conf_set(conf, "fetch.queue.backoff.ms", "20", NULL, 0);
    (void)rd_kafka_conf_set(conf, "socket.nagle.disable", "true", NULL, 0);
    while (p[0] != NULL && rd_kafka_conf_set(conf, p[0], p[1], why, sizeof why) == 0) {
        p += 2;
    }
    rd_kafka_t *rk = p[0] == NULL ? rd_kafka_new(type, conf, why, sizeof why) : NULL;
    if (rk == NULL) {
        fprintf(stderr, "%s\n", why);
        exit(1);
    }
    return rk;
}

static void note_answer(rd_kafka_t *rk, const rd_kafka_message_t *message, void *data)
{
    if (message->err == 0) {
        n_done = count_event(n_events);
    }
}

/* The cheapest honest way: ids come from rand_r, and the date is printed once a second. */
static void write_id_and_time(char id[37], char time[31])
{
    static unsigned seed;
    static time_t printed;
    struct timespec now;
    struct tm parts;
    clock_gettime(CLOCK_REALTIME, &now);
    if (now.tv_sec != printed) {
        printed = now.tv_sec;
        strftime(time, 31, "%FT%T.000000000Z", gmtime_r(&now.tv_sec, &parts));
    }
    for (int i = 28; i >= 20; i--, now.tv_nsec /= 10) {
        time[i] = (char)('0' + now.tv_nsec % 10);
    }
    for (int i = 0, bits = 0; i < 36; i++, bits >>= 4) {
        bits = i % 6 == 0 ? rand_r(&seed) : bits;
        id[i] = "0123456789abcdef-"[id[i] == '-' ? 16 : bits & 15];
    }
}

static void publish_all(const char *servers)
{
    static char data[DATA_BYTES], id[] = "00000000-0000-0000-0000-000000000000", time[31];
    const char *topic = get_topic();
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_dr_msg_cb(conf, note_answer);
    rd_kafka_t *rk =
        open_client(RD_KAFKA_PRODUCER, conf,
                    (const char *const[]){"bootstrap.servers", servers, "enable.idempotence",
                                          "true", "acks", "all", "partitioner", "murmur2_random",
                                          "message.timeout.ms", "0", NULL});
    for (long n = 0; n_done < n_events;) {
        if (n == n_events || n - n_done == OUTBOX_EVENTS) {
            rd_kafka_poll(rk, 100);
            continue;
        }
        const char *key = get_key(n++);
        const char *const fields[] = {"ce_specversion", "1.0",    "ce_id",      id,
                                      "ce_source",      "/bench", "ce_type",    TYPE,
                                      "ce_time",        time,     "ce_subject", key};
        write_id_and_time(id, time);
        rd_kafka_headers_t *headers = rd_kafka_headers_new(8);
        for (size_t i = 0; i < sizeof fields / sizeof *fields; i += 2) {
            rd_kafka_header_add(headers, fields[i], -1, fields[i + 1], -1);
        }
        const rd_kafka_vu_t parts[] = {
            {RD_KAFKA_VTYPE_TOPIC, .u.cstr = topic},
            {RD_KAFKA_VTYPE_KEY, .u.mem = {(void *)(uintptr_t)key, strlen(key)}},
            {RD_KAFKA_VTYPE_VALUE, .u.mem = {data, sizeof data}},
            {RD_KAFKA_VTYPE_MSGFLAGS, .u.i = RD_KAFKA_MSG_F_COPY},
            {RD_KAFKA_VTYPE_HEADERS, .u.headers = headers}};
        if (rd_kafka_produceva(rk, parts, sizeof parts / sizeof *parts) != NULL) {
            exit(1);
        }
        if (n % 256 == 0) {
            rd_kafka_poll(rk, 0);
        }
    }
}

static bool is_wanted_event(const rd_kafka_message_t *message)
{
    static const char *const names[] = {"ce_specversion", "ce_id",      "ce_source",
                                        "ce_time",        "ce_subject", "ce_type"};
    rd_kafka_headers_t *headers = NULL;
    const void *value = NULL;
    size_t len = 0;
    bool found = message->err == 0 && rd_kafka_message_headers(message, &headers) == 0;
    for (size_t i = 0; found && i < sizeof names / sizeof *names; i++) {
        found = rd_kafka_header_get_last(headers, names[i], &value, &len) == 0;
    }
    return found && strcmp(value, TYPE) == 0;
}

/* Its one queue is as large as the twelve of the plugin together. */
static void consume_all(const char *servers, const char *group)
{
    rd_kafka_t *rk = open_client(
        RD_KAFKA_CONSUMER, rd_kafka_conf_new(),
        (const char *const[]){"bootstrap.servers", servers, "group.id", group, "auto.offset.reset",
                              "earliest", "auto.commit.interval.ms", "250", "queued.min.messages",
                              "120000", "queued.max.messages.kbytes", "49152", NULL});
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(topics, get_topic(), RD_KAFKA_PARTITION_UA);
    rd_kafka_poll_set_consumer(rk);
    rd_kafka_subscribe(rk, topics);
    while (n_done < n_events) {
        rd_kafka_message_t *message = rd_kafka_consumer_poll(rk, 100);
        if (message == NULL) {
            continue;
        }
        if (is_wanted_event(message)) {
            n_done = count_event(n_events);
        }
        rd_kafka_message_destroy(message);
    }
}

int main(int argc, char **argv)
{
    if (argc < 3) {
        return 2;
    }
    n_events = strtol(argv[2], NULL, 10);
    if (argc > 3) {
        consume_all(argv[1], argv[3]);
    } else {
        publish_all(argv[1]);
    }
    _Exit(0); /* the library's threads still run */
}
