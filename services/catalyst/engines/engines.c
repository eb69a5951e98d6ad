#include "catalyst/engines/engines.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/prng.h"
#include "catalyst/broker/catalog.h"
#include "config/keys.h"
#include "os/disk.h"
#include "os/plugins.h"

static const char *const names[CAT_ENGINES_MAX] = {"nats", "kafka"};

enum { NAMED_MAX = 5 }; /* streams in the text of the check */

/* clang-format off */
#define KEYS(KEY) \
    KEY(directory, STRING, "catalyst.engines.directory", NULL, "Where engines are loaded from; empty = lib/draft beside the program's bin.") \
    KEY(check_interval_ms, DURATION, "catalyst.engines.check-interval", "2s", "Time between two checks of a stream in JetStream or Kafka; at most 20 streams a second are checked.", .min = 50, .max = 3600000) \
    KEY(take_over, LIST, "catalyst.engines.take-over", NULL, "Names of other Catalysts whose streams in JetStream or Kafka this one may claim.") \
    KEY(nats_url, STRING, "catalyst.engines.nats.url", NULL, "Servers of streams with backend nats (nats://host:port or tls://host:port, several by commas).") \
    KEY(nats_replicas, INT, "catalyst.engines.nats.replicas", "0", "Servers that hold a stream, at least; 0 = a new stream gets three on a cluster, else one.", .min = 0, .max = 5) \
    KEY(nats_ca, STRING, "catalyst.engines.nats.tls.ca", NULL, "PEM file of the authorities that the servers are checked against, beside the system's. It switches TLS on.") \
    KEY(nats_certificate, STRING, "catalyst.engines.nats.tls.certificate", NULL, "PEM file of Catalyst's certificate, if the servers ask for one.") \
    KEY(nats_key, STRING, "catalyst.engines.nats.tls.key", NULL, "PEM file of its private key.") \
    KEY(nats_user, STRING, "catalyst.engines.nats.user", NULL, "User to log in as.") \
    KEY(nats_password, STRING, "catalyst.engines.nats.password-secret", NULL, "Name of the secret with that user's password.") \
    KEY(nats_token, STRING, "catalyst.engines.nats.token-secret", NULL, "Name of the secret with a token, in place of a user.") \
    KEY(nats_credentials, STRING, "catalyst.engines.nats.credentials-file", NULL, "File with a user's JWT and seed (.creds), in place of a user.") \
    KEY(kafka_url, STRING, "catalyst.engines.kafka.url", NULL, "Brokers of streams with backend kafka (host:port or tls://host:port, several by commas).") \
    KEY(kafka_replicas, INT, "catalyst.engines.kafka.replicas", "0", "Brokers that hold a new topic; 0 = three if there are as many, else the brokers' default.", .min = 0, .max = 100) \
    KEY(kafka_ca, STRING, "catalyst.engines.kafka.tls.ca", NULL, "PEM file of the authorities that the brokers are checked against; default: the system's. It switches TLS on.") \
    KEY(kafka_certificate, STRING, "catalyst.engines.kafka.tls.certificate", NULL, "PEM file of Catalyst's certificate, if the brokers ask for one.") \
    KEY(kafka_key, STRING, "catalyst.engines.kafka.tls.key", NULL, "PEM file of its private key.") \
    KEY(kafka_user, STRING, "catalyst.engines.kafka.user", NULL, "User to log in as, by SASL.") \
    KEY(kafka_password, STRING, "catalyst.engines.kafka.password-secret", NULL, "Name of the secret with that user's password, or with the token for oauthbearer.") \
    KEY(kafka_mechanism, ENUM, "catalyst.engines.kafka.mechanism", "plain", "SASL mechanism.", .choices = CONFIG_CHOICES("plain", "scram-sha-256", "scram-sha-512", "oauthbearer"))
/* clang-format on */
CONFIG_KEYS(config, KEYS);

struct trouble {
    struct chassis_list link;
    const char *problem; /* behind the name */
    char stream[];
};

static const char *set(const char *value)
{
    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* What the keys say about engine `i`. */
static struct cat_engine_plugin_options configured(unsigned i)
{
    static const char *const mechanisms[] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512",
                                             "OAUTHBEARER"};
    const struct cat_engine_plugin_options all[CAT_ENGINES_MAX] = {
        {.url = set(config.nats_url),
         .replicas = (unsigned)config.nats_replicas,
         .login = {.ca = set(config.nats_ca),
                   .certificate = set(config.nats_certificate),
                   .key = set(config.nats_key),
                   .user = set(config.nats_user),
                   .password_secret = set(config.nats_password),
                   .token_secret = set(config.nats_token),
                   .credentials = set(config.nats_credentials)}},
        {.url = set(config.kafka_url),
         .replicas = (unsigned)config.kafka_replicas,
         .login = {.ca = set(config.kafka_ca),
                   .certificate = set(config.kafka_certificate),
                   .key = set(config.kafka_key),
                   .user = set(config.kafka_user),
                   .password_secret = set(config.kafka_password),
                   .mechanism = mechanisms[config.kafka_mechanism]}},
    };
    return all[i];
}

static const char *mistake_in(const struct cat_engine_plugin_options *o)
{
    const struct cat_engine_login *l = &o->login;
    /* Only Kafka has a mechanism. Its library would take the login for a host, and log it. */
    if (l->mechanism != NULL && o->url != NULL && strchr(o->url, '@') != NULL) {
        return "url must have no user or password: set user and password-secret";
    }
    if ((l->certificate == NULL) != (l->key == NULL)) {
        return "tls.certificate and tls.key belong together";
    }
    if (l->mechanism != NULL && strcmp(l->mechanism, "OAUTHBEARER") == 0) {
        return l->user != NULL || l->password_secret == NULL
                   ? "oauthbearer needs password-secret, for the token, and no user"
                   : NULL;
    }
    if ((l->user == NULL) != (l->password_secret == NULL)) {
        return "user and password-secret belong together";
    }
    if ((l->user != NULL) + (l->token_secret != NULL) + (l->credentials != NULL) > 1) {
        return "set only one of user, token-secret and credentials-file";
    }
    return NULL;
}

void cat_engines_init(struct cat_engines *engines, const struct cat_engines_options *options)
{
    *engines = (struct cat_engines){.options = *options};
    chassis_list_init(&engines->troubles);
}

int cat_engines_validate(struct chassis_error *err)
{
    for (unsigned i = 0; i < CAT_ENGINES_MAX; i++) {
        struct cat_engine_plugin_options o = configured(i);
        if (mistake_in(&o) != NULL) {
            return chassis_error_set(err, CHASSIS_CONFIG, "catalyst.engines.%s: %s", names[i],
                                     mistake_in(&o));
        }
    }
    return 0;
}

/* ---- how the streams are ---- */

static void count_lost_streams(struct cat_engines *engines)
{
    int64_t n = 0;
    chassis_list_foreach (it, &engines->troubles) {
        const struct trouble *t = chassis_list_entry(it, struct trouble, link);
        n += strstr(t->problem, CAT_ENGINE_RESTART) != NULL;
    }
    chassis_gauge_set(
        chassis_gauge("catalyst_streams_lost",
                      "Streams whose events JetStream or Kafka has lost: restore them "
                      "there, or restart Catalyst.",
                      NULL, 0),
        n);
}

static void on_report(void *data, const char *stream, const char *problem)
{
    struct cat_engines *engines = data;
    chassis_list_foreach_safe (it, &engines->troubles) {
        struct trouble *old = chassis_list_entry(it, struct trouble, link);
        if (strcmp(old->stream, stream) == 0) {
            chassis_list_remove(it);
            free(old);
        }
    }
    if (problem != NULL) {
        struct trouble *trouble =
            chassis_base_alloc(sizeof *trouble + strlen(stream) + strlen(problem) + 2);
        char *end = mempcpy(trouble->stream, stream, strlen(stream) + 1);
        trouble->problem = memcpy(end, problem, strlen(problem) + 1);
        chassis_list_append(&engines->troubles, &trouble->link);
    }
    count_lost_streams(engines);
}

bool cat_engines_are_well(struct cat_engines *engines, struct cat_broker *broker,
                          struct chassis_buf *ret_why)
{
    unsigned all = 0, named = 0;
    struct cat_unavailable_stream s = {0};
    while (cat_broker_find_unavailable(broker, &s)) {
        if (all++ == 0) {
            named++;
            chassis_buf_printf(ret_why, "stream '%.*s' is not open at its backend",
                               CHASSIS_VIEW_ARG(s.name));
        }
    }
    if (all != 0 && s.failure[0] != '\0') {
        chassis_buf_printf(ret_why, " (%s)", s.failure);
    }
    chassis_list_foreach (it, &engines->troubles) {
        const struct trouble *t = chassis_list_entry(it, struct trouble, link);
        all++;
        if (named < NAMED_MAX) {
            chassis_buf_printf(ret_why, "%sstream '%s' %s", named++ != 0 ? "; " : "", t->stream,
                               t->problem);
        }
    }
    if (all > named) {
        chassis_buf_printf(ret_why, "; and %u more", all - named);
    }
    return all == 0;
}

/* ---- opening ---- */

/* The name by which this Catalyst claims streams: the host's and a random part, made once. */
static int find_owner(struct cat_engines *engines, struct chassis_error *err)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_buf text = {0};
    struct chassis_error why = {0};
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/engines-owner", engines->options.directory);
    int rc = chassis_disk_read_file(disk, path, sizeof engines->owner, &text, &why);
    if (rc == -ENOENT) {
        char host[65] = "";
        uint32_t random;
        (void)gethostname(host, sizeof host - 1);
        chassis_base_random_bytes(&random, sizeof random);
        chassis_buf_printf(&text, "%.*s-%08" PRIx32 "\n", (int)strspn(host, allowed), host, random);
        rc = chassis_disk_replace_file(disk, path, chassis_buf_view(&text), &why);
    }
    if (rc == 0) {
        snprintf(engines->owner, sizeof engines->owner, "%.*s", (int)text.len, (char *)text.data);
        engines->owner[strspn(engines->owner, allowed)] = '\0';
    }
    chassis_buf_fini(&text);
    if (engines->owner[0] == '\0') {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "no name of this Catalyst in '%s'%s%s", path, rc != 0 ? ": " : "",
                                 rc != 0 ? why.text : "");
    }
    chassis_log_info(engines->options.log, "streams elsewhere are claimed",
                     chassis_f_str("owner", engines->owner));
    return 0;
}

void cat_engines_share_owner(void *data, struct cat_broker *broker)
{
    struct cat_engines *engines = data;
    struct cat_change row = {.kind = CAT_ROW_ENGINES_OWNER, .key = chassis_view_str("")};
    struct chassis_error err = {0};
    if (cat_catalog_get(cat_broker_catalog(broker), row.kind, row.key, &row.value) == 0) {
        snprintf(engines->owner, sizeof engines->owner, "%.*s", CHASSIS_VIEW_ARG(row.value));
        return;
    }
    if (!engines->options.replicated || (configured(0).url == NULL && configured(1).url == NULL)) {
        return;
    }
    int rc = find_owner(engines, &err);
    row.value = chassis_view_str(engines->owner);
    if (rc != 0 || cat_broker_put(broker, &row, &err) != 0) {
        chassis_log_warn(
            engines->options.log,
            "cannot record the owner: the next leader may not own the streams in NATS or Kafka",
            chassis_f_err(&err));
    }
}

static int open_engine(struct cat_engines *engines, unsigned i, struct chassis_error *err)
{
    char directory[PATH_MAX];
    struct cat_engine_plugin_options o = configured(i);
    if (o.url == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "backend '%s' is not configured: set catalyst.engines.%s.url",
                                 names[i], names[i]);
    }
    int rc =
        chassis_os_plugin_directory(config.directory, "catalyst.engines.directory", directory, err);
    rc = rc == 0 && engines->owner[0] == '\0' ? find_owner(engines, err) : rc;
    if (rc != 0) {
        return rc;
    }
    o.version = CAT_ENGINE_PLUGIN_VERSION;
    o.loop = engines->options.loop;
    o.log = engines->options.log;
    o.login.secret = engines->options.secret;
    o.login.secret_data = engines->options.secret_data;
    o.owner = engines->owner;
    o.take_over = config.take_over;
    o.check_interval_ms = config.check_interval_ms;
    o.report = on_report;
    o.report_data = engines;
    return cat_engine_load(directory, chassis_view_str(names[i]), &o, &engines->open[i], err);
}

int cat_engines_get(void *data, struct chassis_view name, struct cat_log_engine **ret_engine,
                    struct chassis_error *err)
{
    struct cat_engines *engines = data;
    for (unsigned i = 0; i < CAT_ENGINES_MAX; i++) {
        if (chassis_view_eq(name, chassis_view_str(names[i]))) {
            int rc = engines->open[i] == NULL ? open_engine(engines, i, err) : 0;
            if (rc == 0) {
                *ret_engine = engines->open[i];
            }
            return rc;
        }
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                             "field 'backend' is '%.*s', must be journal, nats or kafka",
                             (int)(name.len < 64 ? name.len : 64), (const char *)name.data);
}

static void close_next(void *data)
{
    struct cat_engines *engines = data;
    for (unsigned i = 0; i < CAT_ENGINES_MAX; i++) {
        struct cat_log_engine *engine = engines->open[i];
        if (engine != NULL) {
            engines->open[i] = NULL;
            engine->ops->close(engine, close_next, engines);
            return;
        }
    }
    engines->closed(engines->closed_data);
}

void cat_engines_close(struct cat_engines *engines, void (*closed)(void *data), void *data)
{
    engines->closed = closed;
    engines->closed_data = data;
    close_next(engines);
}
