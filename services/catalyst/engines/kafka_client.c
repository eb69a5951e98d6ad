#include "catalyst/engines/kafka_client.h"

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

int cat_kafka_failed(struct kafka_connection *connection, rd_kafka_resp_err_t error,
                     struct chassis_error *err, const char *what, const char *name)
{
    bool unreached = error == RD_KAFKA_RESP_ERR__TRANSPORT ||
                     error == RD_KAFKA_RESP_ERR__TIMED_OUT ||
                     error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN;
    char failure[KAFKA_TEXT_SIZE] = "";
    bool has_failure = unreached && kafka_connection_get_failure(connection, failure);
    return chassis_error_set(err, cat_kafka_status(error), "%s '%s': %s%s%s", what, name,
                             rd_kafka_err2str(error), has_failure ? "; the last failure: " : "",
                             failure);
}

/* On the library's threads. The logger is that of a module, so it outlives them. */
static void on_log(void *logger, int level, const char *facility, const char *text)
{
    struct chassis_logger *log = logger;
    if (level <= LOG_ERR) {
        chassis_log_warn(log, "librdkafka", chassis_f_str("facility", facility),
                         chassis_f_str("text", text));
    }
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

static int read_password(void *data, struct chassis_buf *ret_password, struct chassis_error *err)
{
    const struct cat_engine_login *login = data;
    if (login->secret(login->secret_data, login->password_secret, ret_password, err) != 0) {
        return err->code = CHASSIS_FAILED_PRECONDITION;
    }
    return 0;
}

int cat_kafka_connect(const struct cat_engine_plugin_options *engine,
                      struct kafka_certificate certificate, struct kafka_connection_options options,
                      struct kafka_connection **ret_connection, struct chassis_error *err)
{
    const struct cat_engine_login *login = &engine->login;
    bool tls = login->ca != NULL || login->certificate != NULL;
    char *servers = servers_of(engine->url, &tls);
    struct kafka_access access = {.servers = servers,
                                  .tls = tls,
                                  .ca = login->ca,
                                  .certificate = login->certificate,
                                  .key = login->key,
                                  .reloaded = certificate,
                                  .mechanism =
                                      login->password_secret != NULL ? login->mechanism : NULL,
                                  .user = login->user,
                                  .read_password = read_password,
                                  .data = (void *)(uintptr_t)login};
    options.log = on_log;
    options.log_data = engine->log;
    int rc = kafka_connection_open(&access, &options, ret_connection, err);
    free(servers);
    return rc;
}
