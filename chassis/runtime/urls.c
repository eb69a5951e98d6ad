/* The keys whose URLs name other services, and what their schemes say about TLS. */
#include "base/host_port.h"
#include "runtime/console_url.h"
#include "runtime/kafka_keys.h"
#include "runtime/settings.h"

/* Goes through all such URLs. Start from zeroed memory. */
struct urls {
    const char *key;
    struct chassis_view url;
    size_t next_value;
    const char *rest; /* of the present value, which may be a list */
};

static const char *find_catalyst_url(const struct chassis_settings *s)
{
    for (size_t i = 0; i < s->broker_urls.n; i++) {
        if (strcmp(s->broker_urls.items[i].name, "catalyst") == 0) {
            return s->broker_urls.items[i].value;
        }
    }
    return NULL;
}

/* The values in order: the entrypoints, Fuse, then Catalyst. NULL behind the last. */
static const char *value_at(const struct chassis_settings *s, size_t i, const char **ret_key)
{
    if (i < s->entrypoints.n) {
        *ret_key = "service.entrypoint";
        return s->entrypoints.items[i];
    }
    if (i == s->entrypoints.n) {
        *ret_key = "fuse.address";
        return s->fuse_address != NULL ? s->fuse_address : "";
    }
    size_t broker = i - s->entrypoints.n - 1;
    if (broker > 1) {
        return NULL;
    }
    const char *url = broker == 0 ? find_catalyst_url(s) : runtime_second_broker_url();
    *ret_key = broker == 0 ? "brokers.catalyst.url" : "brokers.catalyst.also_subscribe";
    return url != NULL && strncmp(url, "draft://", 8) != 0 && !kafka_is_url(url) ? url : "";
}

static bool next_url(const struct chassis_settings *s, struct urls *it)
{
    while (it->rest == NULL || it->rest[0] == '\0') {
        if ((it->rest = value_at(s, it->next_value++, &it->key)) == NULL) {
            return false;
        }
    }
    size_t len = strcspn(it->rest, ",");
    it->url = chassis_view(it->rest, len);
    it->rest += len + (it->rest[len] == ',');
    return true;
}

void settings_check_urls(const struct chassis_settings *s, struct chassis_buf *problems)
{
    runtime_console_url_check(problems);
    runtime_kafka_check(find_catalyst_url(s), problems);
    const char *key = "";
    bool key_has_tls = false;
    for (struct urls it = {0}; next_url(s, &it);) {
        enum url_scheme scheme = host_port_scheme(it.url);
        if (strcmp(key, it.key) != 0) {
            key = it.key;
            key_has_tls = scheme == URL_TLS;
        }
        if (scheme == URL_UNKNOWN_SCHEME) {
            chassis_buf_printf(problems, "%s: '%.*s' must begin with http:// or https://%s\n", key,
                               CHASSIS_VIEW_ARG(it.url),
                               strcmp(key, KAFKA_KEY "url") == 0 ? ", or for Kafka with kafka://"
                                                                 : "");
        } else if (s->tls_certificate == NULL && key_has_tls != (scheme == URL_TLS)) {
            chassis_buf_printf(problems,
                               "%s: '%.*s' differs from the first: write https:// for all, or "
                               "http:// for all\n",
                               key, CHASSIS_VIEW_ARG(it.url));
        }
    }
    if (strcmp(s->raft_scheme, "https") == 0 && s->tls_certificate == NULL) {
        chassis_buf_append_str(problems,
                               "raft.scheme: https needs service.network.tls.certificate; "
                               "without TLS, write http\n");
    }
}

const char *settings_key_of_target(const struct chassis_settings *s, const char *target)
{
    char first[HOST_SIZE], endpoint[HOST_SIZE];
    if (!host_port_endpoint(chassis_view(target, strcspn(target, ",")), first)) {
        return NULL;
    }
    for (struct urls it = {0}; next_url(s, &it);) {
        if (host_port_endpoint(it.url, endpoint) && strcmp(endpoint, first) == 0) {
            return it.key;
        }
    }
    return NULL;
}

const char *settings_key_with_plain_url(const struct chassis_settings *s)
{
    for (struct urls it = {0}; s->tls_certificate != NULL && next_url(s, &it);) {
        if (host_port_scheme(it.url) == URL_PLAIN) {
            return it.key;
        }
    }
    return NULL;
}
