#include "broker/kafka/client.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <syslog.h>

#include "base/assert.h"
#include "os/future.h"
#include "os/os.h"

/* The library logs a failure that repeats only every 30 s. */
enum { RENEW_FOR_MS = 45000, RENEW_EVERY_MS = 1000 };

int kafka_thread_start(const char *name, void *(*run)(void *data), void *data,
                       pthread_t *ret_thread, struct chassis_error *err)
{
    sigset_t all, before;
    sigfillset(&all);
    sigdelset(&all, SIGSEGV); /* a crash must reach the chassis' handler */
    sigdelset(&all, SIGBUS);
    sigdelset(&all, SIGFPE);
    sigdelset(&all, SIGILL);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(ret_thread, NULL, run, data);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc != 0) {
        return chassis_error_code(err, -rc, "start the thread '%s'", name);
    }
    pthread_setname_np(*ret_thread, name);
    return 0;
}

/* --- failures --- */

/* Before 2.6.1 the library repeats its nonce, which Kafka 4 reports as invalid credentials. */
static const char *advise_on_login(const char *failure)
{
    return rd_kafka_version() < 0x02060100 && strstr(failure, "SCRAM") != NULL
               ? "SCRAM with Kafka 4 needs librdkafka 2.6.1, and this one is older: "
               : "";
}

/* Runs in the client's polls, without any lock. A log sink may publish, and that would deadlock on
 * the library's own threads. */
static void on_log(const rd_kafka_t *rk, int level, const char *facility, const char *text)
{
    struct kafka_client *c = rd_kafka_opaque(rk);
    const struct kafka_host *host = c->context->host;
    char failure[KAFKA_TEXT_SIZE];
    if (strcmp(facility, "FAIL") == 0 && level <= LOG_ERR) {
        bool login = strstr(text, "SASL") != NULL;
        snprintf(failure, sizeof failure, "%s%s", login ? advise_on_login(text) : "", text);
        text = failure;
        pthread_mutex_lock(&c->mutex);
        memcpy(c->failure, failure, sizeof failure);
        c->login_failed_ns = login ? chassis_os_monotonic_ns() : c->login_failed_ns;
        pthread_mutex_unlock(&c->mutex);
    }
    bool is_reset = strcmp(facility, "OFFSET") == 0 && level <= LOG_WARNING;
    if (is_reset && (c->excuses_reset == NULL || !c->excuses_reset(c->owner, text))) {
        host->counter_add(host->gaps, 1);
        kafka_log(host, WARN, "Kafka no longer has the events at a subscription's position",
                  chassis_f_str("text", text));
    } else if (!is_reset && level <= LOG_WARNING && strcmp(facility, "CONFWARN") != 0) {
        kafka_log(host, WARN, "librdkafka", chassis_f_str("text", text));
    } else {
        kafka_log(host, DEBUG, "librdkafka", chassis_f_str("text", text));
    }
}

/* The library has logged the cause already. Without this callback it would do so again. */
static void on_error(rd_kafka_t *rk, int error, const char *text, void *opaque)
{
}

void kafka_client_explain(struct kafka_client *c, rd_kafka_resp_err_t error,
                          char out[KAFKA_TEXT_SIZE])
{
    pthread_mutex_lock(&c->mutex);
    snprintf(out, KAFKA_TEXT_SIZE, "%s",
             c->failure[0] != '\0' ? c->failure : rd_kafka_err2str(error));
    pthread_mutex_unlock(&c->mutex);
}

void kafka_client_forget_failure(struct kafka_client *c)
{
    pthread_mutex_lock(&c->mutex);
    c->failure[0] = '\0';
    pthread_mutex_unlock(&c->mutex);
}

/* --- the configuration --- */

static void wipe_password(struct chassis_buf *password)
{
    if (password->data != NULL) {
        explicit_bzero(password->data, password->cap);
    }
    chassis_buf_fini(password);
}

void kafka_client_renew_login(struct kafka_client *c)
{
    const struct kafka_settings *s = &c->context->settings;
    struct chassis_buf password = {0};
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&c->mutex);
    bool is_due = s->user != NULL && c->login_failed_ns != 0 &&
                  now_ns < c->login_failed_ns + RENEW_FOR_MS * CHASSIS_NS_PER_MS &&
                  now_ns > c->renewed_ns + RENEW_EVERY_MS * CHASSIS_NS_PER_MS;
    c->renewed_ns = is_due ? now_ns : c->renewed_ns;
    pthread_mutex_unlock(&c->mutex);
    if (is_due && s->read_secret(s->data, s->password_secret, &password, NULL) == 0 &&
        password.len != 0) {
        rd_kafka_error_destroy(
            rd_kafka_sasl_set_credentials(c->rk, s->user, (const char *)password.data));
    }
    wipe_password(&password);
}

/* A NULL value is skipped. */
static int set_properties(rd_kafka_conf_t *conf, const char *const *p, struct chassis_error *err)
{
    char why[KAFKA_TEXT_SIZE];
    for (; p[0] != NULL; p += 2) {
        if (p[1] != NULL && rd_kafka_conf_set(conf, p[0], p[1], why, sizeof why) != 0) {
            return chassis_error_set(err, CHASSIS_CONFIG, "%s", why);
        }
    }
    return 0;
}

static int set_access(rd_kafka_conf_t *conf, const struct kafka_context *context,
                      struct chassis_error *err)
{
    static const char *const protocols[2][2] = {{"plaintext", "sasl_plaintext"},
                                                {"ssl", "sasl_ssl"}};
    const struct kafka_settings *s = &context->settings;
    bool tls = kafka_url_has_tls(s->url), login = s->user != NULL;
    struct chassis_buf password = {0};
    if (login && s->read_secret(s->data, s->password_secret, &password, err) != 0) {
        return chassis_error_wrap(err, KAFKA_KEY "password_secret");
    }
    /* clang-format off */
    const char *const properties[] = {
        "bootstrap.servers", kafka_url_servers(s->url),
        "client.id", context->service,
        "security.protocol", protocols[tls][login],
        "ssl.endpoint.identification.algorithm", tls ? "https" : NULL,
        "ssl.ca.location", tls ? context->ca : NULL,
        "ssl.certificate.location", s->certificate,
        "ssl.key.location", s->key,
        "sasl.mechanisms", login ? s->mechanism : NULL,
        "sasl.username", s->user,
        "sasl.password", (const char *)password.data,
        "allow.auto.create.topics", "false",
        "topic.metadata.refresh.interval.ms", "10000", /* finds new topics and partitions */
        "reconnect.backoff.max.ms", "5000",
        "check.crcs", "true",
        "socket.keepalive.enable", "true",
        "socket.nagle.disable", "true",
        "log.thread.name", "false",
        "log.queue", "true",
        NULL};
    /* clang-format on */
    int rc = set_properties(conf, properties, err);
    wipe_password(&password);
    return rc;
}

static int configure_client(rd_kafka_conf_t *conf, const struct kafka_context *context,
                            const char *const *properties, struct chassis_error *err)
{
    CHASSIS_TRY(set_access(conf, context, err));
    CHASSIS_TRY(set_properties(conf, properties, err));
    /* Since 2.2. An older library waits for up to a second before it refills a full queue. */
    (void)set_properties(conf, (const char *const[]){"fetch.queue.backoff.ms", "20", NULL}, NULL);
    const struct chassis_config_list *list = &context->settings.properties;
    for (size_t i = 0; i < list->n; i++) {
        char name[128];
        size_t len = strcspn(list->items[i], "=");
        snprintf(name, sizeof name, "%.*s", (int)len, list->items[i]);
        if (strcmp(name, "auto.offset.reset") == 0) { /* says where a new group begins, no more */
            continue;
        }
        if (set_properties(conf, (const char *const[]){name, list->items[i] + len + 1, NULL},
                           err) != 0) {
            return chassis_error_wrap(err, KAFKA_KEY "properties");
        }
    }
    return 0;
}

/* --- opening and closing --- */

static void free_client(struct kafka_client *c)
{
    pthread_mutex_destroy(&c->mutex);
    free(c);
}

int kafka_client_open(const struct kafka_context *context, rd_kafka_type_t type,
                      rd_kafka_conf_t *conf, const char *const *properties, void *owner,
                      struct kafka_client **ret_client, struct chassis_error *err)
{
    char why[KAFKA_TEXT_SIZE];
    struct kafka_client *c = chassis_base_zalloc(sizeof *c);
    c->context = context;
    c->owner = owner;
    pthread_mutex_init(&c->mutex, NULL);
    rd_kafka_conf_set_opaque(conf, c);
    rd_kafka_conf_set_log_cb(conf, on_log);
    rd_kafka_conf_set_error_cb(conf, on_error);
    int rc = configure_client(conf, context, properties, err);
    if (rc == 0 && (c->rk = rd_kafka_new(type, conf, why, sizeof why)) == NULL) {
        rc = chassis_error_set(err, CHASSIS_CONFIG, "configure the client of Kafka: %s", why);
    }
    if (rc != 0) {
        rd_kafka_conf_destroy(conf);
        free_client(c);
        return rc;
    }
    (void)rd_kafka_set_log_queue(c->rk, NULL);
    *ret_client = c;
    return 0;
}

static void *destroy_client(void *data)
{
    struct kafka_client *c = data;
    struct chassis_future *destroyed = c->owner;
    rd_kafka_destroy_flags(c->rk, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
    free_client(c);
    chassis_future_done(destroyed);
    return NULL;
}

/* The library waits for name lookups, and for a coordinator that is unreachable. So another thread
 * destroys the client. */
void kafka_client_close(struct kafka_client *c, uint64_t wait_ms)
{
    struct chassis_future *destroyed = chassis_future_new();
    pthread_t thread;
    c->owner = destroyed; /* nobody polls any more, so no callback runs */
    if (kafka_thread_start("kafka-close", destroy_client, c, &thread, NULL) == 0) {
        pthread_detach(thread);
    } else {
        destroy_client(c);
    }
    (void)chassis_future_wait_for(destroyed, wait_ms, "", NULL);
}
