#include "kafka/connection.h"

#include <ctype.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <time.h>

#include "base/assert.h"
#include "kafka/handshake.h"
#include "kafka/pace.h"
#include "os/os.h"

enum {
    RETRY_FOR_MS = 45000, /* the library logs a failure that repeats only every 30 s */
    RETRY_EVERY_MS = 1000,
    TOKEN_EVERY_MS = 10000, /* so that a new token is known before the old one expires */
    TOKEN_LIFE_S = 86400,   /* as the library is told. Only the broker knows the true one. */
};

struct kafka_connection {
    rd_kafka_t *rk;
    struct kafka_access access;
    char *servers;
    atomic_bool has_lost_broker;
    struct kafka_connection_options options;
    struct kafka_handshakes handshakes;
    pthread_mutex_t mutex; /* guards the fields below */
    uint64_t login_failed_ns, renewed_ns;
    char failure[KAFKA_TEXT_SIZE];
    char secret_failure[CHASSIS_ERROR_TEXT_MAX]; /* why the secret was unusable when last read */
};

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

rd_kafka_t *kafka_connection_get_client(const struct kafka_connection *c)
{
    return c->rk;
}

void *kafka_connection_get_owner(const struct kafka_connection *c)
{
    return c->options.owner;
}

/* --- failures --- */

/* The likely cause of a failure whose text does not give it, or "". */
static const char *guess_cause(const struct kafka_access *a, const char *failure)
{
    if (!a->tls && strstr(failure, "Disconnected while requesting ApiVersion") != NULL) {
        return "this port may need TLS: ";
    }
    if (a->tls && strstr(failure, "unexpected eof") != NULL &&
        strstr(failure, "SSL_HANDSHAKE") != NULL) {
        return "this port may have no TLS: ";
    }
    if (a->mechanism == NULL && strstr(failure, "might require SASL") != NULL) {
        return "this port may need a login: ";
    }
    if (strstr(failure, "alert bad certificate") != NULL ||
        strstr(failure, "alert certificate required") != NULL) {
        return "the broker wants a client certificate that it trusts: ";
    }
    /* Before 2.6.1 the library repeats its nonce, which Kafka 4 reports as invalid credentials. */
    if (rd_kafka_version() < 0x02060100 && strstr(failure, "SASL authentication error") != NULL &&
        strstr(failure, "SCRAM") != NULL) {
        return "SCRAM with Kafka 4 needs librdkafka 2.6.1, and this one is older: ";
    }
    return "";
}

/* A broker that wants TLS or a login just hangs up, which the library logs as no error. Nor is an
 * address whose packets are dropped one. */
static void on_log(const rd_kafka_t *rk, int level, const char *facility, const char *text)
{
    struct kafka_connection *c = rd_kafka_opaque(rk);
    char failure[KAFKA_TEXT_SIZE];
    const char *cause = strcmp(facility, "FAIL") == 0 ? guess_cause(&c->access, text) : NULL;
    if (cause != NULL) {
        c->has_lost_broker = true;
    }
    if (cause != NULL && (level <= LOG_ERR || cause[0] != '\0' ||
                          strstr(text, "Connection setup timed out") != NULL)) {
        bool is_login = strstr(text, "SASL") != NULL;
        snprintf(failure, sizeof failure, "%s%s", cause, text);
        text = failure;
        pthread_mutex_lock(&c->mutex);
        memcpy(c->failure, failure, sizeof failure);
        c->login_failed_ns = is_login ? chassis_os_monotonic_ns() : c->login_failed_ns;
        pthread_mutex_unlock(&c->mutex);
    }
    if (c->options.log != NULL) {
        c->options.log(c->options.log_data, level, facility, text);
    }
}

/* The library has logged the cause already. Without this callback it would do so again. */
static void on_error(rd_kafka_t *rk, int error, const char *text, void *opaque)
{
}

bool kafka_connection_get_failure(struct kafka_connection *c, char out[KAFKA_TEXT_SIZE])
{
    pthread_mutex_lock(&c->mutex);
    memcpy(out, c->failure, KAFKA_TEXT_SIZE);
    if (c->failure[0] != '\0' && c->secret_failure[0] != '\0') {
        snprintf(out, KAFKA_TEXT_SIZE, "%.250s; %.250s", c->secret_failure, c->failure);
    }
    pthread_mutex_unlock(&c->mutex);
    return out[0] != '\0';
}

void kafka_connection_forget_failure(struct kafka_connection *c)
{
    pthread_mutex_lock(&c->mutex);
    c->failure[0] = '\0';
    pthread_mutex_unlock(&c->mutex);
}

/* --- the login --- */

static bool has_token(const struct kafka_access *a)
{
    return a->mechanism != NULL && strcmp(a->mechanism, "OAUTHBEARER") == 0;
}

static void wipe_password(struct chassis_buf *password)
{
    if (password->data != NULL) {
        explicit_bzero(password->data, password->cap);
    }
    chassis_buf_fini(password);
}

static void trim_token(struct chassis_buf *token)
{
    size_t start = 0;
    while (token->len != 0 && isspace(token->data[token->len - 1])) {
        token->len--;
    }
    while (start < token->len && isspace(token->data[start])) {
        start++;
    }
    if (start != 0) {
        token->len -= start;
        memmove(token->data, token->data + start, token->len);
    }
}

/* Gives a C string. A token is checked here, because the library's refusal would quote it. */
static int read_password(const struct kafka_access *a, struct chassis_buf *password,
                         struct chassis_error *err)
{
    CHASSIS_TRY(a->read_password(a->data, password, err));
    if (has_token(a)) {
        trim_token(password);
    }
    bool is_valid = password->len != 0;
    for (size_t i = 0; i < password->len; i++) {
        is_valid = is_valid && password->data[i] > ' ' && password->data[i] <= '~';
    }
    chassis_buf_append(password, "", 1);
    return is_valid || !has_token(a)
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "the secret for OAUTHBEARER must have only the token: one word "
                                   "of ASCII, without 'Bearer'");
}

static bool set_token(rd_kafka_t *rk, const char *token)
{
    char why[KAFKA_TEXT_SIZE];
    return rd_kafka_oauthbearer_set_token(rk, token, ((int64_t)time(NULL) + TOKEN_LIFE_S) * 1000,
                                          "", NULL, 0, why, sizeof why) == 0;
}

static bool claim_renewal(struct kafka_connection *c)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&c->mutex);
    bool has_failed =
        c->login_failed_ns != 0 && now_ns < c->login_failed_ns + RETRY_FOR_MS * CHASSIS_NS_PER_MS;
    uint64_t pause_ms = has_failed ? RETRY_EVERY_MS : TOKEN_EVERY_MS;
    bool is_due = (has_failed || has_token(&c->access)) &&
                  now_ns > c->renewed_ns + pause_ms * CHASSIS_NS_PER_MS;
    c->renewed_ns = is_due ? now_ns : c->renewed_ns;
    pthread_mutex_unlock(&c->mutex);
    return is_due;
}

/* `why` is NULL if the secret is usable. The log gets it before the old token expires. */
static void note_secret(struct kafka_connection *c, const struct chassis_error *why)
{
    char text[sizeof c->secret_failure] = "";
    if (why != NULL) {
        snprintf(text, sizeof text, "the login keeps its old secret: %.400s",
                 chassis_error_text(why));
    }
    pthread_mutex_lock(&c->mutex);
    bool is_new = why != NULL && strcmp(text, c->secret_failure) != 0;
    memcpy(c->secret_failure, text, sizeof text);
    pthread_mutex_unlock(&c->mutex);
    if (is_new && c->options.log != NULL) {
        c->options.log(c->options.log_data, LOG_ERR, "SASL", text);
    }
}

/* A secret that cannot be read may be half replaced, so the old one stays. */
static void renew_login(struct kafka_connection *c)
{
    const struct kafka_access *a = &c->access;
    if (a->mechanism == NULL || !claim_renewal(c)) {
        return;
    }
    struct chassis_buf password = {0};
    struct chassis_error why = {0};
    int rc = read_password(a, &password, &why);
    note_secret(c, rc != 0 ? &why : NULL);
    if (rc == 0 && password.data[0] != '\0') {
        const char *text = (const char *)password.data;
        if (has_token(a)) {
            (void)set_token(c->rk, text);
        } else {
            rd_kafka_error_destroy(rd_kafka_sasl_set_credentials(c->rk, a->user, text));
        }
    }
    wipe_password(&password);
}

/* Before 2.10 the library replaces our addresses by those that the brokers advertise, and never goes
 * back to them. It adds only those that it has lost, and uses them only if no other answers. */
void kafka_connection_tend(struct kafka_connection *c)
{
    if (c->has_lost_broker && atomic_exchange(&c->has_lost_broker, false) &&
        rd_kafka_version() < 0x020a0000) {
        (void)rd_kafka_brokers_add(c->rk, c->servers);
    }
    renew_login(c);
}

/* --- opening and closing --- */

static int set_properties(rd_kafka_conf_t *conf, const char *const *p, struct chassis_error *err)
{
    char why[KAFKA_TEXT_SIZE];
    for (; p[0] != NULL; p += 2) {
        if (p[1] != NULL && rd_kafka_conf_set(conf, p[0], p[1], why, sizeof why) != 0) {
            return chassis_error_set(err, CHASSIS_CONFIG, "configure the client of Kafka: %s", why);
        }
    }
    return 0;
}

/* A certificate that is reloaded comes from memory, because its files may be half replaced. */
static int set_access(rd_kafka_conf_t *conf, const struct kafka_access *a, const char *password,
                      struct chassis_error *err)
{
    static const char *const protocols[2][2] = {{"plaintext", "sasl_plaintext"},
                                                {"ssl", "sasl_ssl"}};
    const struct chassis_auth_tls *loaded =
        a->reloaded.identity != NULL ? a->reloaded.ref(a->reloaded.identity) : NULL;
    bool has_user = a->mechanism != NULL && !has_token(a);
    /* clang-format off */
    const char *const properties[] = {
        "bootstrap.servers", a->servers,
        "client.id", a->client_id,
        "security.protocol", protocols[a->tls][a->mechanism != NULL],
        "ssl.endpoint.identification.algorithm", a->tls ? "https" : NULL,
        "ssl.ca.location", a->tls ? a->ca : NULL,
        "ssl.certificate.location", loaded == NULL ? a->certificate : NULL,
        "ssl.key.location", loaded == NULL ? a->key : NULL,
        "ssl.certificate.pem", loaded != NULL ? (const char *)loaded->certificate.data : NULL,
        "ssl.key.pem", loaded != NULL ? (const char *)loaded->key.data : NULL,
        "sasl.mechanisms", a->mechanism,
        "sasl.username", has_user ? a->user : NULL,
        "sasl.password", has_user ? password : NULL,
        "allow.auto.create.topics", "false",
        "log.thread.name", "false",
        NULL};
    /* clang-format on */
    int rc = set_properties(conf, properties, err);
    if (loaded != NULL) {
        a->reloaded.unref(loaded);
    }
    return rc;
}

/* The library names its own properties, and no file. */
static int describe_refusal(const struct kafka_access *a, const char *why,
                            struct chassis_error *err)
{
    if (a->ca != NULL && strstr(why, "ssl.ca.location") != NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "read Kafka's authorities in '%s' as PEM: %s",
                                 a->ca, why);
    }
    if (a->certificate != NULL && a->key != NULL &&
        (strstr(why, "ssl.certificate.location") != NULL ||
         strstr(why, "ssl.key.location") != NULL)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "Kafka's client cannot use the certificate '%s' with the key "
                                 "'%s', and a warning in the log says why: %s",
                                 a->certificate, a->key, why);
    }
    return chassis_error_set(err, CHASSIS_CONFIG, "configure the client of Kafka: %s", why);
}

static int start_client(struct kafka_connection *c, const char *password, struct chassis_error *err)
{
    const struct kafka_connection_options *o = &c->options;
    char why[KAFKA_TEXT_SIZE];
    rd_kafka_conf_set_opaque(o->conf, c);
    rd_kafka_conf_set_log_cb(o->conf, on_log);
    rd_kafka_conf_set_error_cb(o->conf, on_error);
    kafka_pace_connections(o->conf);
    CHASSIS_TRY(set_access(o->conf, &c->access, password, err));
    CHASSIS_TRY(set_properties(o->conf, o->properties, err));
    kafka_handshakes_begin_attaching(&c->handshakes);
    c->rk = rd_kafka_new(o->type, o->conf, why, sizeof why);
    bool is_attached = kafka_handshakes_end_attaching();
    if (c->rk == NULL) {
        return describe_refusal(&c->access, why, err);
    }
    if (!is_attached) {
        snprintf(why, sizeof why, "it has its own OpenSSL, so a new certificate needs a restart");
        on_log(c->rk, LOG_ERR, "SSL", why);
    }
    bool has_login = !has_token(&c->access) || set_token(c->rk, password);
    CHASSIS_ASSERT(has_login); /* the library has accepted the mechanism, and we the token */
    return 0;
}

static void free_connection(struct kafka_connection *c)
{
    kafka_handshakes_fini(&c->handshakes);
    pthread_mutex_destroy(&c->mutex);
    free(c->servers);
    free(c);
}

int kafka_connection_open(const struct kafka_access *access,
                          const struct kafka_connection_options *options,
                          struct kafka_connection **ret_connection, struct chassis_error *err)
{
    struct chassis_buf password = {0};
    struct kafka_connection *c = chassis_base_zalloc(sizeof *c);
    c->access = *access;
    c->servers = chassis_base_strdup(access->servers);
    c->options = *options;
    c->options.conf = options->conf != NULL ? options->conf : rd_kafka_conf_new();
    c->renewed_ns = chassis_os_monotonic_ns();
    pthread_mutex_init(&c->mutex, NULL);
    kafka_handshakes_init(&c->handshakes, access->reloaded);
    int rc = access->mechanism != NULL ? read_password(access, &password, err) : 0;
    if (rc == 0) {
        rc = start_client(c, (const char *)password.data, err);
    }
    wipe_password(&password);
    if (rc != 0) {
        rd_kafka_conf_destroy(c->options.conf);
        free_connection(c);
        return rc;
    }
    *ret_connection = c;
    return 0;
}

static void *destroy_connection(void *connection)
{
    struct kafka_connection *c = connection;
    rd_kafka_destroy_flags(c->rk, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
    free_connection(c);
    return NULL;
}

/* The library waits for name lookups and for a coordinator that is unreachable. It can wait for ever
 * if a topic that it has read was just deleted. So another thread destroys the client. */
bool kafka_connection_close(struct kafka_connection *c, uint64_t wait_ms)
{
    pthread_t thread;
    struct timespec until;
    kafka_handshakes_detach(&c->handshakes);
    if (kafka_thread_start("kafka-close", destroy_connection, c, &thread, NULL) != 0) {
        destroy_connection(c);
        return true;
    }
    clock_gettime(CLOCK_REALTIME, &until);
    uint64_t ns = (uint64_t)until.tv_nsec + wait_ms * CHASSIS_NS_PER_MS;
    until.tv_sec += (time_t)(ns / CHASSIS_NS_PER_S);
    until.tv_nsec = (long)(ns % CHASSIS_NS_PER_S);
    if (pthread_timedjoin_np(thread, NULL, &until) != 0) {
        pthread_detach(thread);
        return false;
    }
    return true;
}
