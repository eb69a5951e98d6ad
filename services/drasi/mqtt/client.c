#include "drasi/mqtt/client.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include <mosquitto.h>

#include "drasi/connectors/plugin.h"

enum { KEEPALIVE_MIN_S = 5, LOOK_MS = 100, BATCH_BYTES = 1 << 20, NOT_GRANTED = 0x80 };

static void on_log(struct mosquitto *mosq, void *data, int level, const char *text)
{
    struct mqtt_client *m = data;
    if (level == MOSQ_LOG_ERR && m->trouble[0] == '\0') {
        snprintf(m->trouble, sizeof m->trouble, "%s", text);
    }
}

static void on_connect(struct mosquitto *mosq, void *data, int code, int flags)
{
    struct mqtt_client *m = data;
    m->accepted = code == 0;
    m->refused = code != 0;
    m->has_session = (flags & 1) != 0;
    m->until_ms = 0;
    if (m->refused) {
        chassis_error_set(&m->error, CHASSIS_UNAUTHENTICATED, "MQTT: %s",
                          mosquitto_connack_string(code));
    }
}

static void on_subscribe(struct mosquitto *mosq, void *data, int id, int n, const int *granted)
{
    struct mqtt_client *m = data;
    struct drs_list topics = drs_value_get(m->connector->properties, "topics").list;
    for (size_t i = 0; m->role == MQTT_SESSION && i < topics.count; i++) {
        if (i >= (size_t)n || granted[i] == NOT_GRANTED) {
            chassis_error_set(&m->error, CHASSIS_FAILED_PRECONDITION,
                              "the broker refuses the subscription to '%.*s'",
                              CHASSIS_VIEW_ARG(topics.items[i].text));
        } else if (granted[i] == 0) {
            drs_connector_advise(m->connector, "the broker grants only QoS 0, so messages are "
                                               "lost while Drasi is away");
        }
    }
    m->subscribed = m->error.code == 0;
    m->until_ms = 0;
}

static void on_unsubscribe(struct mosquitto *mosq, void *data, int id)
{
    struct mqtt_client *m = data;
    if (id == m->echo_id) {
        m->echoed = true;
        m->until_ms = 0;
    }
}

static void on_message(struct mosquitto *mosq, void *data, const struct mosquitto_message *message)
{
    struct mqtt_client *m = data;
    size_t len = MIN((size_t)message->payloadlen, MQTT_PAYLOAD_MAX + 1);
    m->messages = drs_grow(&m->arena, m->messages, m->n, sizeof *m->messages);
    m->messages[m->n++] =
        (struct mqtt_message){chassis_arena_copy(&m->arena, chassis_view_str(message->topic)),
                              chassis_arena_copy(&m->arena, chassis_view(message->payload, len)),
                              message->qos != 0 ? (uint16_t)message->mid : 0, message->retain};
    m->bytes += len;
}

/* Of a call of the library, which has just returned. */
static int outcome(struct mqtt_client *m, int code, struct chassis_error *err)
{
    const char *text = mosquitto_strerror(code);
    if (m->error.code != 0) {
        *err = m->error;
        return err->code;
    }
    return code == MOSQ_ERR_SUCCESS ? 0
                                    : chassis_error_set(err, CHASSIS_UNAVAILABLE, "MQTT: %s",
                                                        m->trouble[0] != '\0' ? m->trouble : text);
}

static int silence(struct mqtt_client *m, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "the MQTT broker does not answer");
}

static void await_answer(struct mqtt_client *m)
{
    m->until_ms = drs_connector_now_ms() + m->connector->options->sources_timeout_ms;
}

static int set_access(struct mqtt_client *m, struct chassis_error *err)
{
    struct drs_connector *c = m->connector;
    struct chassis_buf user = {0}, password = {0};
    const char *ca = c->options->sources_ca;
    int rc = drs_property_secret(c, "user", &user, err);
    rc = rc == 0 ? drs_property_secret(c, "password", &password, err) : rc;
    if (rc == 0 && user.len != 0) {
        rc = outcome(m,
                     mosquitto_username_pw_set(m->mosq, (const char *)user.data,
                                               password.len != 0 ? (char *)password.data : NULL),
                     err);
    }
    chassis_secret_wipe(&user);
    chassis_secret_wipe(&password);
    if (rc != 0 || strcmp(drs_property(c, "ssl"), "disable") == 0) {
        return rc;
    }
    if (ca == NULL || ca[0] == '\0') {
        static const char bundle[] =
            "/etc/ssl/certs/ca-certificates.crt"; /* all that an image has */
        ca = access(bundle, R_OK) == 0 ? bundle : NULL;
        return outcome(m, mosquitto_tls_set(m->mosq, ca, "/etc/ssl/certs", NULL, NULL, NULL), err);
    }
    return mosquitto_tls_set(m->mosq, ca, NULL, NULL, NULL, NULL) == MOSQ_ERR_SUCCESS
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG, "drasi.sources.ca: cannot read '%s'", ca);
}

/* The library would go on with a handshake of TLS on a socket that is closed. */
static int check_socket(struct mqtt_client *m, struct chassis_error *err)
{
    struct pollfd fd = {mosquitto_socket(m->mosq), POLLRDHUP, 0};
    int code = 0;
    if (poll(&fd, 1, 0) <= 0) {
        return 0;
    }
    getsockopt(fd.fd, SOL_SOCKET, SO_ERROR, &code, &(socklen_t){sizeof code});
    return chassis_error_set(err, CHASSIS_UNAVAILABLE, "MQTT: %s",
                             code != 0 ? strerror(code) : "the connection was refused or closed");
}

/* The library may have taken the socket's error. But only a connection has had a round trip. */
static bool was_reached(const struct mqtt_client *m)
{
    struct tcp_info info = {0};
    getsockopt(mosquitto_socket(m->mosq), IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info});
    return info.tcpi_rtt != 0;
}

/* Of a failure before the broker's answer to the login. */
static int explain(const struct mqtt_client *m, int rc, struct chassis_error *err)
{
    if (rc != CHASSIS_UNAVAILABLE || strstr(m->trouble, "verif") != NULL) {
        return rc;
    }
    int port = (int)drs_value_get(m->connector->properties, "port").integer;
    if (!m->reached) {
        chassis_error_wrap(err, "cannot connect to port %d", port);
    } else if (strcmp(drs_property(m->connector, "ssl"), "disable") == 0) {
        chassis_error_wrap(err, "port %d takes no login (if it needs TLS, set 'ssl')", port);
    } else {
        chassis_error_wrap(
            err, "port %d takes no login by TLS (if it has none, set 'port' or 'ssl')", port);
    }
    return rc;
}

static void init_library(void)
{
    mosquitto_lib_init();
}

int mqtt_open(struct mqtt_client *m, struct drs_connector *c, enum mqtt_role role,
              struct chassis_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const char *host = drs_property(c, "host");
    int port = (int)drs_value_get(c->properties, "port").integer;
    char id[48];
    pthread_once(&once, init_library);
    snprintf(id, sizeof id, DRS_MQTT_CLIENT_ID "%s", c->cluster_id, (unsigned long long)c->spec.id,
             role == MQTT_RETAINED ? "r" : "");
    *m = (struct mqtt_client){
        .connector = c, .role = role, .mosq = mosquitto_new(id, role != MQTT_SESSION, m)};
    chassis_arena_init(&m->arena, NULL, 0, 0);
    if (m->mosq == NULL) {
        return chassis_error_code(err, -errno, "make a client of MQTT");
    }
    mosquitto_threaded_set(m->mosq, true); /* so it queues what it has to send */
    mosquitto_int_option(m->mosq, MOSQ_OPT_TCP_NODELAY, 1);
    mosquitto_log_callback_set(m->mosq, on_log);
    mosquitto_connect_with_flags_callback_set(m->mosq, on_connect);
    mosquitto_subscribe_callback_set(m->mosq, on_subscribe);
    mosquitto_unsubscribe_callback_set(m->mosq, on_unsubscribe);
    mosquitto_message_callback_set(m->mosq, on_message);
    int keepalive_s = (int)MAX(c->options->sources_timeout_ms / 1000, KEEPALIVE_MIN_S);
    int rc = drs_plugin_check_secrets(c, host, (unsigned)port, err);
    rc = rc == 0 ? set_access(m, err) : rc;
    rc = rc == 0 ? outcome(m, mosquitto_connect_async(m->mosq, host, port, keepalive_s), err) : rc;
    await_answer(m);
    while (rc == 0) {
        rc = drs_connector_wait(c, mosquitto_socket(m->mosq), POLLOUT, LOOK_MS);
        rc = rc == 0 && drs_connector_now_ms() > m->until_ms ? silence(m, err) : rc;
    }
    m->reached = rc > 0 && was_reached(m);
    return explain(m, rc < 0 ? rc : check_socket(m, err), err);
}

int mqtt_log_in(struct mqtt_client *m, struct chassis_error *err)
{
    /* A former leader would take the session from the present one. */
    int rc = drs_connector_confirm_leader(m->connector, err);
    if (rc != 0) {
        return rc;
    }
    await_answer(m);
    while (rc == 0 && !m->accepted) {
        rc = mqtt_send(m, err);
        rc = rc == 0 ? mqtt_receive(m, LOOK_MS, 0, err) : rc;
        rc = rc == 0 && !m->accepted ? check_socket(m, err) : rc;
    }
    return explain(m, rc, err);
}

void mqtt_close(struct mqtt_client *m)
{
    mosquitto_destroy(m->mosq);
    chassis_arena_fini(&m->arena);
    *m = (struct mqtt_client){0};
}

int mqtt_subscribe(struct mqtt_client *m, struct chassis_error *err)
{
    struct drs_list patterns = drs_value_get(m->connector->properties, "topics").list;
    char **filters = DRS_NEW(&m->arena, char *, patterns.count);
    int n = 0, qos = m->role == MQTT_SESSION;
    for (size_t i = 0; i < patterns.count; i++) {
        /* A shared subscription has no retained messages, and would take live ones from its group. */
        if (m->role == MQTT_SESSION || !mqtt_is_shared(patterns.items[i].text)) {
            filters[n++] = mqtt_filter_of(patterns.items[i].text, &m->arena);
        }
    }
    if (n == 0) {
        m->subscribed = true;
        return 0;
    }
    await_answer(m);
    return outcome(m, mosquitto_subscribe_multiple(m->mosq, NULL, n, filters, qos, 0, NULL), err);
}

/* The library has no call for a ping. A broker also answers for a filter that it does not have. */
int mqtt_echo(struct mqtt_client *m, struct chassis_error *err)
{
    m->echoed = false;
    await_answer(m);
    return outcome(m, mosquitto_unsubscribe(m->mosq, &m->echo_id, "drasi/never-subscribed/echo"),
                   err);
}

int mqtt_receive(struct mqtt_client *m, int timeout_ms, size_t max, struct chassis_error *err)
{
    int ready = drs_connector_wait(m->connector, mosquitto_socket(m->mosq), POLLIN, timeout_ms);
    if (ready < 0) {
        return ready;
    }
    int rc;
    size_t before;
    do {
        before = m->n;
        rc = outcome(m, mosquitto_loop_read(m->mosq, 1), err);
    } while (rc == 0 && m->n != before && m->n < max && m->bytes < BATCH_BYTES);
    if (rc != 0) {
        return rc;
    }
    /* It queues a ping, or closes the socket if the last one has no answer. */
    if ((m->accepted && mosquitto_loop_misc(m->mosq) != MOSQ_ERR_SUCCESS) ||
        mosquitto_socket(m->mosq) < 0 ||
        (ready == 0 && m->until_ms != 0 && drs_connector_now_ms() > m->until_ms)) {
        return silence(m, err);
    }
    return 0;
}

int mqtt_send(struct mqtt_client *m, struct chassis_error *err)
{
    return mosquitto_want_write(m->mosq) ? outcome(m, mosquitto_loop_write(m->mosq, 1), err) : 0;
}

void mqtt_clear(struct mqtt_client *m)
{
    chassis_arena_fini(&m->arena);
    chassis_arena_init(&m->arena, NULL, 0, 0);
    m->messages = NULL;
    m->n = m->bytes = 0;
}
