#include "broker/kafka/client.h"

#include <stdlib.h>
#include <syslog.h>

#include "base/assert.h"

/* Runs in the client's polls, without any lock. A log sink may publish, and that would deadlock on
 * the library's own threads. */
static void on_log(void *client, int level, const char *facility, const char *text)
{
    struct kafka_client *c = client;
    const struct kafka_host *host = c->context->host;
    bool is_reset = strcmp(facility, "OFFSET") == 0 && level <= LOG_WARNING;
    if (is_reset && (c->excuses_reset == NULL ||
                     !c->excuses_reset(kafka_connection_get_owner(c->connection), text))) {
        host->counter_add(host->gaps, 1);
        kafka_log(host, WARN, "Kafka no longer has the events at a subscription's position",
                  chassis_f_str("text", text));
    } else if (!is_reset && level <= LOG_WARNING && strcmp(facility, "CONFWARN") != 0) {
        kafka_log(host, WARN, "librdkafka", chassis_f_str("text", text));
    } else {
        kafka_log(host, DEBUG, "librdkafka", chassis_f_str("text", text));
    }
}

static int read_password(void *client, struct chassis_buf *ret_password, struct chassis_error *err)
{
    const struct kafka_settings *s = &((struct kafka_client *)client)->context->settings;
    return s->read_secret(s->data, s->password_secret, ret_password, err) != 0
               ? chassis_error_wrap(err, KAFKA_KEY "password_secret")
               : 0;
}

static struct kafka_access describe_access(struct kafka_client *c)
{
    const struct kafka_settings *s = &c->context->settings;
    return (struct kafka_access){.servers = kafka_url_servers(s->url),
                                 .client_id = c->context->service,
                                 .tls = kafka_url_has_tls(s->url),
                                 .ca = c->context->ca,
                                 .certificate = s->certificate,
                                 .key = s->key,
                                 .reloaded = s->reloaded,
                                 .mechanism = s->password_secret != NULL ? s->mechanism : NULL,
                                 .user = s->user,
                                 .read_password = read_password,
                                 .data = c};
}

/* Joins the properties of all clients, those of this one, and those of the settings. */
static const char *const *list_properties(const struct kafka_settings *s, const char *const *own,
                                          struct chassis_arena *arena)
{
    /* clang-format off */
    const char *const common[] = {
        "topic.metadata.refresh.interval.ms", "10000", /* finds new topics and partitions */
        "reconnect.backoff.max.ms", "5000",
        "check.crcs", "true",
        "socket.keepalive.enable", "true",
        "socket.nagle.disable", "true",
        "log.queue", "true",
        /* An older library waits for up to a second before it refills a full queue. */
        "fetch.queue.backoff.ms", rd_kafka_version() >= 0x02020000 ? "20" : NULL};
    /* clang-format on */
    size_t n_own = 0;
    while (own[n_own] != NULL) {
        n_own += 2;
    }
    const char **all =
        chassis_arena_alloc(arena, sizeof common + (n_own + 2 * s->properties.n + 1) * sizeof *all);
    const char **end = mempcpy(mempcpy(all, common, sizeof common), own, n_own * sizeof *own);
    for (size_t i = 0; i < s->properties.n; i++) {
        const char *property = s->properties.items[i];
        size_t len = strcspn(property, "=");
        const char *name = *end++ = chassis_arena_strndup(arena, property, len);
        /* That one says where a new group begins, no more. */
        *end++ = strcmp(name, "auto.offset.reset") != 0 ? property + len + 1 : NULL;
    }
    *end = NULL;
    return all;
}

int kafka_client_open(const struct kafka_context *context, rd_kafka_type_t type,
                      rd_kafka_conf_t *conf, const char *const *properties, void *owner,
                      struct kafka_client **ret_client, struct chassis_error *err)
{
    struct chassis_arena arena;
    struct kafka_client *c = chassis_base_zalloc(sizeof *c);
    c->context = context;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct kafka_access access = describe_access(c);
    struct kafka_connection_options options = {
        .type = type,
        .conf = conf,
        .properties = list_properties(&context->settings, properties, &arena),
        .owner = owner,
        .log = on_log,
        .log_data = c};
    int rc = kafka_connection_open(&access, &options, &c->connection, err);
    chassis_arena_fini(&arena);
    if (rc != 0) {
        free(c);
        return rc;
    }
    c->rk = kafka_connection_get_client(c->connection);
    (void)rd_kafka_set_log_queue(c->rk, NULL);
    *ret_client = c;
    return 0;
}

/* Nobody polls any more, so no callback runs. */
void kafka_client_close(struct kafka_client *c, uint64_t wait_ms)
{
    (void)kafka_connection_close(c->connection, wait_ms);
    free(c);
}
