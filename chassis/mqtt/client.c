#include "mqtt/client.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include <mosquitto.h>
#if LIBMOSQUITTO_VERSION_NUMBER < 2001000 /* from 2.1 on, mosquitto.h has these definitions */
#include <mqtt_protocol.h>
#endif

#include "os/os.h"

enum {
    KEEPALIVE_MIN_S = 5,
    LOOK_MS = 100,
    BATCH_BYTES = 1 << 20,
    IN_FLIGHT_MAX = 1000,
    FAILURE_MIN = 0x80, /* of reason codes */
};

static uint64_t now_ms(void)
{
    return chassis_os_monotonic_ns() / CHASSIS_NS_PER_MS;
}

static void on_log(struct mosquitto *mosq, void *data, int level, const char *text)
{
    struct mqtt_client *m = data;
    if (level == MOSQ_LOG_ERR && m->trouble[0] == '\0') {
        snprintf(m->trouble, sizeof m->trouble, "%s", text);
    }
    /* The library shows the flag nowhere else. */
    static const char publish[] = " received PUBLISH (d";
    const char *at = strstr(text, publish);
    if (at != NULL) {
        m->resent = at[strlen(publish)] == '1';
    }
}

static void on_connect(struct mosquitto *mosq, void *data, int code, int flags,
                       const mosquitto_property *properties)
{
    struct mqtt_client *m = data;
    m->accepted = code == 0;
    m->refused = code != 0 && code != MQTT_RC_UNSUPPORTED_PROTOCOL_VERSION;
    m->has_session = (flags & 1) != 0;
    m->retain_available = 1;
    mosquitto_property_read_byte(properties, MQTT_PROP_RETAIN_AVAILABLE, &m->retain_available,
                                 false);
    m->until_ms = 0;
    if (!m->accepted) {
        chassis_error_set(&m->error, CHASSIS_UNAUTHENTICATED, "MQTT: %s",
                          code >= FAILURE_MIN ? mosquitto_reason_string(code)
                                              : mosquitto_connack_string(code));
    }
}

/* Lower codes are the library's own, which its call returns too. */
static void on_disconnect(struct mosquitto *mosq, void *data, int code)
{
    struct mqtt_client *m = data;
    if (code >= FAILURE_MIN) {
        chassis_error_set(&m->error, CHASSIS_UNAVAILABLE, "MQTT: %s",
                          mosquitto_reason_string(code));
    }
}

static void on_subscribe(struct mosquitto *mosq, void *data, int id, int n, const int *granted)
{
    struct mqtt_client *m = data;
    size_t at = 0;
    for (int i = 0; m->options.persistent && at < m->filters.len; i++) {
        const char *filter = (const char *)m->filters.data + at;
        at += strlen(filter) + 1;
        if (i >= n || granted[i] >= FAILURE_MIN) {
            chassis_error_set(&m->error, CHASSIS_FAILED_PRECONDITION,
                              "the broker refuses the subscription to '%s'", filter);
        } else if (granted[i] == 0) {
            m->qos_0 = true;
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

static void on_publish(struct mosquitto *mosq, void *data, int id, int code,
                       const mosquitto_property *properties)
{
    struct mqtt_client *m = data;
    m->published = true;
    m->no_subscriber = code == MQTT_RC_NO_MATCHING_SUBSCRIBERS;
    m->denial = code >= FAILURE_MIN ? mosquitto_reason_string(code) : NULL;
    m->denial_may_pass = code == MQTT_RC_QUOTA_EXCEEDED || code == MQTT_RC_UNSPECIFIED ||
                         code == MQTT_RC_IMPLEMENTATION_SPECIFIC ||
                         code == MQTT_RC_PACKET_ID_IN_USE;
    m->until_ms = 0;
}

static void on_message(struct mosquitto *mosq, void *data, const struct mosquitto_message *message,
                       const mosquitto_property *properties)
{
    struct mqtt_client *m = data;
    size_t len = MIN((size_t)message->payloadlen, MQTT_PAYLOAD_MAX + 1);
    char *content_type = NULL;
    mosquitto_property_read_string(properties, MQTT_PROP_CONTENT_TYPE, &content_type, false);
    const struct mqtt_message copy = {
        chassis_arena_copy(&m->arena, chassis_view_str(message->topic)),
        chassis_arena_copy(&m->arena, chassis_view(message->payload, len)),
        message->qos != 0 ? (uint16_t)message->mid : 0,
        message->retain,
        m->resent,
        chassis_arena_copy(&m->arena, chassis_view_str(content_type != NULL ? content_type : ""))};
    free(content_type);
    chassis_buf_append(&m->received, &copy, sizeof copy);
    m->messages = (struct mqtt_message *)(void *)(m->received.data + m->received.len) - ++m->n;
    m->bytes += len + copy.content_type.len;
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
    m->until_ms = now_ms() + m->options.timeout_ms;
}

static int set_access(struct mqtt_client *m, struct chassis_error *err)
{
    const struct mqtt_options *o = &m->options;
    const char *ca = o->ca,
               *password = o->password != NULL && o->password[0] != '\0' ? o->password : NULL;
    int rc = 0;
    if (o->user != NULL && o->user[0] != '\0') {
        rc = outcome(m, mosquitto_username_pw_set(m->mosq, o->user, password), err);
    }
    if (rc != 0 || !o->tls) {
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
               : chassis_error_set(err, CHASSIS_CONFIG, "%s: cannot read '%s'", o->ca_key, ca);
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

static void init_library(void)
{
    mosquitto_lib_init();
}

/* Only the library's blocking call takes the properties of a login. Without a host it stores them
 * and returns. */
static void use_version_5(struct mqtt_client *m)
{
    mosquitto_property *properties = NULL;
    mosquitto_int_option(m->mosq, MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5);
    mosquitto_int_option(m->mosq, MOSQ_OPT_RECEIVE_MAXIMUM, IN_FLIGHT_MAX);
    mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL,
                                 m->options.persistent ? UINT32_MAX : 0);
    mosquitto_connect_bind_v5(m->mosq, NULL, 0, 0, NULL, properties);
    mosquitto_property_free_all(&properties);
}

/* `local` is the address to bind; NULL = any. */
static int open_from(struct mqtt_client *m, const struct mqtt_options *o, const char *local,
                     struct chassis_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, init_library);
    *m = (struct mqtt_client){.options = *o, .mosq = mosquitto_new(o->id, !o->persistent, m)};
    chassis_arena_init(&m->arena, NULL, 0, 0);
    if (m->mosq == NULL) {
        return chassis_error_code(err, -errno, "make a client of MQTT");
    }
    mosquitto_threaded_set(m->mosq, true); /* so it queues what it has to send */
    mosquitto_int_option(m->mosq, MOSQ_OPT_TCP_NODELAY, 1);
    mosquitto_log_callback_set(m->mosq, on_log);
    mosquitto_connect_v5_callback_set(m->mosq, on_connect);
    mosquitto_subscribe_callback_set(m->mosq, on_subscribe);
    mosquitto_unsubscribe_callback_set(m->mosq, on_unsubscribe);
    mosquitto_message_v5_callback_set(m->mosq, on_message);
    mosquitto_publish_v5_callback_set(m->mosq, on_publish);
    mosquitto_disconnect_callback_set(m->mosq, on_disconnect);
    if (o->version_5) {
        use_version_5(m);
    }
    int keepalive_s = (int)MAX(o->timeout_ms / 1000, KEEPALIVE_MIN_S);
    if (set_access(m, err) != 0 ||
        outcome(m, mosquitto_connect_bind_async(m->mosq, o->host, o->port, keepalive_s, local),
                err) != 0) {
        return err->code;
    }
    await_answer(m);
    int rc;
    while ((rc = o->wait(o->data, mosquitto_socket(m->mosq), POLLOUT, LOOK_MS)) == 0) {
        if (now_ms() > m->until_ms) {
            return silence(m, err);
        }
    }
    m->reached = rc > 0 && was_reached(m);
    return rc < 0 ? rc : check_socket(m, err);
}

static bool has_dialled_ipv6(const struct mqtt_client *m)
{
    int family = AF_UNSPEC;
    getsockopt(mosquitto_socket(m->mosq), SOL_SOCKET, SO_DOMAIN, &family,
               &(socklen_t){sizeof family});
    return family == AF_INET6;
}

/* The library tries only the first address of a name. That of "localhost" is ::1, where many a broker
 * does not listen. It passes over the addresses of a family that it cannot bind. */
int mqtt_open(struct mqtt_client *m, const struct mqtt_options *o, struct chassis_error *err)
{
    struct chassis_error first = {0};
    if (open_from(m, o, NULL, &first) == 0) {
        return 0;
    }
    if (!m->reached && has_dialled_ipv6(m)) {
        mqtt_close(m);
        if (open_from(m, o, "0.0.0.0", &(struct chassis_error){0}) == 0) {
            return 0;
        }
    }
    *err = first;
    return err->code;
}

int mqtt_log_in(struct mqtt_client *m, struct chassis_error *err)
{
    int rc;
    await_answer(m);
    do {
        if ((rc = mqtt_send(m, err)) != 0 || (rc = mqtt_receive(m, LOOK_MS, 0, err)) != 0) {
            return rc;
        }
    } while (!m->accepted && (rc = check_socket(m, err)) == 0);
    return rc;
}

void mqtt_close(struct mqtt_client *m)
{
    mosquitto_destroy(m->mosq);
    chassis_buf_fini(&m->received);
    chassis_buf_fini(&m->filters);
    chassis_arena_fini(&m->arena);
    *m = (struct mqtt_client){0};
}

int mqtt_subscribe(struct mqtt_client *m, const char *const *filters, size_t n,
                   struct chassis_error *err)
{
    m->subscribed = n == 0;
    if (n == 0) {
        return 0;
    }
    chassis_buf_clear(&m->filters);
    for (size_t i = 0; i < n; i++) {
        chassis_buf_append(&m->filters, filters[i], strlen(filters[i]) + 1);
    }
    await_answer(m);
    return outcome(m,
                   mosquitto_subscribe_multiple(m->mosq, NULL, (int)n,
                                                (char *const *)(uintptr_t)filters,
                                                m->options.persistent, 0, NULL),
                   err);
}

int mqtt_unsubscribe(struct mqtt_client *m, const char *filter, struct chassis_error *err)
{
    return outcome(m, mosquitto_unsubscribe(m->mosq, NULL, filter), err);
}

/* Returns the library's code. The library would clear the flag RETAIN if the broker lacks it. */
static int queue_publication(struct mqtt_client *m, const struct mqtt_publication *p)
{
    mosquitto_property *properties = NULL;
    if (p->retain && m->retain_available == 0) {
        return MOSQ_ERR_RETAIN_NOT_SUPPORTED;
    }
    if (m->options.version_5 && p->expiry_s != 0) {
        mosquitto_property_add_int32(&properties, MQTT_PROP_MESSAGE_EXPIRY_INTERVAL, p->expiry_s);
    }
    if (m->options.version_5 && p->content_type != NULL) {
        mosquitto_property_add_string(&properties, MQTT_PROP_CONTENT_TYPE, p->content_type);
    }
    int code = mosquitto_publish_v5(m->mosq, NULL, p->topic, (int)p->payload.len, p->payload.data,
                                    1, p->retain, properties);
    mosquitto_property_free_all(&properties);
    return code;
}

int mqtt_publish(struct mqtt_client *m, const struct mqtt_publication *p, struct chassis_error *err)
{
    int code = queue_publication(m, p);
    m->published = code == MOSQ_ERR_OVERSIZE_PACKET || code == MOSQ_ERR_QOS_NOT_SUPPORTED ||
                   code == MOSQ_ERR_RETAIN_NOT_SUPPORTED;
    if (m->published) { /* the broker has named these limits at the login */
        m->denial = code == MOSQ_ERR_RETAIN_NOT_SUPPORTED
                        ? mosquitto_reason_string(MQTT_RC_RETAIN_NOT_SUPPORTED)
                        : mosquitto_strerror(code);
        m->denial_may_pass = m->no_subscriber = false;
        return 0;
    }
    await_answer(m);
    return outcome(m, code, err);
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
    int ready = m->options.wait(m->options.data, mosquitto_socket(m->mosq), POLLIN, timeout_ms);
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
        (ready == 0 && m->until_ms != 0 && now_ms() > m->until_ms)) {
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
    chassis_buf_clear(&m->received);
    m->messages = NULL;
    m->n = m->bytes = 0;
}

bool mqtt_is_filter(const char *text)
{
    return text[0] != '\0' && mosquitto_sub_topic_check(text) == MOSQ_ERR_SUCCESS &&
           mosquitto_validate_utf8(text, (int)strlen(text)) == MOSQ_ERR_SUCCESS;
}

bool mqtt_matches(const char *filter, const char *topic)
{
    bool matches = false;
    return mqtt_is_filter(topic) && mosquitto_pub_topic_check(topic) == MOSQ_ERR_SUCCESS &&
           mosquitto_topic_matches_sub(filter, topic, &matches) == MOSQ_ERR_SUCCESS && matches;
}
