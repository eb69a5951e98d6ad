#include "catalyst/engines/kafka_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <syslog.h>

#include "base/assert.h"

int cat_kafka_status(rd_kafka_resp_err_t error)
{
    switch ((int)error) {
    case RD_KAFKA_RESP_ERR_NO_ERROR:
        return 0;
    case RD_KAFKA_RESP_ERR__QUEUE_FULL:
        return CHASSIS_BUSY;
    case RD_KAFKA_RESP_ERR__TIMED_OUT:
    case RD_KAFKA_RESP_ERR__MSG_TIMED_OUT:
        return CHASSIS_DEADLINE_EXCEEDED;
    case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
        return CHASSIS_TOO_LARGE;
    case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
        return CHASSIS_PERMISSION_DENIED;
    default:
        return CHASSIS_UNAVAILABLE;
    }
}

int cat_kafka_failed(struct kafka_clients *clients, rd_kafka_resp_err_t error,
                     struct chassis_error *err, const char *what, const char *name)
{
    bool unreached = error == RD_KAFKA_RESP_ERR__TRANSPORT ||
                     error == RD_KAFKA_RESP_ERR__TIMED_OUT ||
                     error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN;
    pthread_mutex_lock(&clients->lock);
    const char *trouble = unreached ? clients->trouble : "";
    int rc = chassis_error_set(err, cat_kafka_status(error), "%s '%s': %s%s%s", what, name,
                               rd_kafka_err2str(error),
                               trouble[0] != '\0' ? "; the last failure: " : "", trouble);
    pthread_mutex_unlock(&clients->lock);
    return rc;
}

/* Before 2.6.1 the library repeats its nonce, which Kafka 4 reports as invalid credentials. */
static const char *scram_advice(const char *failure)
{
    bool likely = rd_kafka_version() < 0x02060100 &&
                  strstr(failure, "SASL authentication error") != NULL &&
                  strstr(failure, "SCRAM") != NULL;
    return likely ? "SCRAM with Kafka 4 needs librdkafka 2.6.1, and this one is older: " : "";
}

/* On the library's threads. */
static void on_log(const rd_kafka_t *rk, int level, const char *facility, const char *text)
{
    struct kafka_clients *clients = rd_kafka_opaque(rk);
    char explained[1024];
    if (strcmp(facility, "FAIL") == 0) {
        snprintf(explained, sizeof explained, "%s%s", scram_advice(text), text);
        text = explained;
        pthread_mutex_lock(&clients->lock);
        snprintf(clients->trouble, sizeof clients->trouble, "%.*s",
                 (int)sizeof clients->trouble - 1, text);
        pthread_mutex_unlock(&clients->lock);
    }
    chassis_log_at(clients->log, level <= LOG_ERR ? CHASSIS_LOG_WARN : CHASSIS_LOG_DEBUG,
                   "librdkafka", chassis_f_str("facility", facility), chassis_f_str("text", text));
}

/* The library has logged the cause already. Without this callback it would do so again. */
static void on_error(rd_kafka_t *rk, int error, const char *text, void *opaque)
{
}

/* The list without its schemes, to be freed. `tls` is set if one of them asks for it. */
static char *servers_of(const char *urls, bool *tls)
{
    static const char *const secure[] = {"tls://", "ssl://", "sasl_ssl://"};
    char *servers = chassis_base_strdup(urls), *out = servers;
    for (const char *url = urls; *(url += strspn(url, ", \t\n")) != '\0';) {
        size_t len = strcspn(url, ", \t\n");
        const char *scheme_end = memmem(url, len, "://", 3);
        const char *address = scheme_end != NULL ? scheme_end + 3 : url;
        for (size_t i = 0; i < sizeof secure / sizeof *secure; i++) {
            *tls = *tls || strncasecmp(url, secure[i], strlen(secure[i])) == 0;
        }
        if (out != servers) {
            *out++ = ',';
        }
        url += len;
        out = mempcpy(out, address, (size_t)(url - address));
    }
    *out = '\0';
    return servers;
}

static bool set_all(rd_kafka_conf_t *conf, const struct kafka_setting *s, char why[256])
{
    for (; s->name != NULL; s++) {
        if (s->value != NULL &&
            rd_kafka_conf_set(conf, s->name, s->value, why, 256) != RD_KAFKA_CONF_OK) {
            return false;
        }
    }
    return true;
}

static bool set_access(rd_kafka_conf_t *conf, const struct cat_engine_plugin_options *options,
                       const char *password, char why[256])
{
    static const char *const protocols[2][2] = {{"plaintext", "sasl_plaintext"},
                                                {"ssl", "sasl_ssl"}};
    const struct cat_engine_login *login = &options->login;
    bool tls = login->ca != NULL || login->certificate != NULL, sasl = login->user != NULL;
    char *servers = servers_of(options->url, &tls);
    const struct kafka_setting settings[] = {
        {"bootstrap.servers", servers},
        {"security.protocol", protocols[tls][sasl]},
        {"ssl.endpoint.identification.algorithm", tls ? "https" : NULL},
        {"ssl.ca.location", login->ca},
        {"ssl.certificate.location", login->certificate},
        {"ssl.key.location", login->key},
        {"sasl.mechanisms", sasl ? login->mechanism : NULL},
        {"sasl.username", login->user},
        {"sasl.password", password},
        {"log_level", "3"},
        {NULL, NULL},
    };
    bool ok = set_all(conf, settings, why);
    free(servers);
    return ok;
}

rd_kafka_t *cat_kafka_client_new(
    struct kafka_clients *clients, const struct kafka_setting *settings,
    void (*on_delivery)(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque),
    struct chassis_error *err)
{
    const struct cat_engine_plugin_options *options = clients->options;
    struct chassis_buf password = {0};
    char why[256];
    if (cat_remote_secret(&options->login, options->login.password_secret, &password, err) != 0) {
        err->code = CHASSIS_FAILED_PRECONDITION;
        return NULL;
    }
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_opaque(conf, clients);
    rd_kafka_conf_set_log_cb(conf, on_log);
    rd_kafka_conf_set_error_cb(conf, on_error);
    if (on_delivery != NULL) {
        rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    }
    bool ok =
        set_access(conf, options, (const char *)password.data, why) && set_all(conf, settings, why);
    cat_remote_wipe(&password);
    rd_kafka_type_t type = on_delivery != NULL ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER;
    rd_kafka_t *rk = ok ? rd_kafka_new(type, conf, why, sizeof why) : NULL;
    if (rk == NULL) {
        rd_kafka_conf_destroy(conf);
        chassis_error_set(err, CHASSIS_CONFIG, "configure a client of '%s': %s", options->url, why);
    }
    return rk;
}

void cat_kafka_client_renew_login(struct kafka_clients *clients, rd_kafka_t *rk)
{
    const struct cat_engine_login *login = &clients->options->login;
    struct chassis_buf password = {0};
    struct chassis_error err = {0};
    if (login->user != NULL &&
        cat_remote_secret(login, login->password_secret, &password, &err) == 0) {
        rd_kafka_error_t *error =
            rd_kafka_sasl_set_credentials(rk, login->user, (const char *)password.data);
        rd_kafka_error_destroy(error);
    }
    cat_remote_wipe(&password);
}
