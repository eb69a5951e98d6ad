#include "broker/kafka/settings.h"

#include <fnmatch.h>

#include "base/array.h"
#include "base/host_port.h"
#include "base/view.h"

#define PLAIN      "kafka://"
#define SECURE     "kafka+tls://"
#define PLAIN_RULE "plain:"
#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
#define TOPIC_RULE "the name of a topic has up to 249 letters, digits and '._-'"

enum { TOPIC_LEN_MAX = 249 };

static bool has_prefix(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

/* --- types --- */

struct kafka_types kafka_types_parse(struct chassis_view pattern)
{
    const uint8_t *p = pattern.data;
    size_t n = pattern.len;
    bool prefix = (n > 0 && p[n - 1] == '*') ||
                  (n > 1 && p[n - 1] == '>' && (p[n - 2] == '.' || p[n - 2] == '/'));
    return (struct kafka_types){chassis_view(p, n - prefix), prefix};
}

bool kafka_types_match(struct kafka_types types, struct chassis_view type)
{
    return types.prefix ? chassis_view_starts_with(type, types.text)
                        : chassis_view_eq(type, types.text);
}

static bool includes_types(struct kafka_types all, struct kafka_types part)
{
    return (all.prefix || !part.prefix) && kafka_types_match(all, part.text);
}

static bool share_a_type(struct kafka_types a, struct kafka_types b)
{
    return includes_types(a, b) || includes_types(b, a);
}

/* --- the URL --- */

bool kafka_is_url(const char *url)
{
    return url != NULL && (has_prefix(url, PLAIN) || has_prefix(url, "kafka+"));
}

bool kafka_url_has_tls(const char *url)
{
    return has_prefix(url, SECURE);
}

const char *kafka_url_servers(const char *url)
{
    return url + strlen(kafka_url_has_tls(url) ? SECURE : PLAIN);
}

static bool is_server(struct chassis_view text)
{
    struct host_port address;
    return host_port_split(text, &address) && address.port != 0 && address.host[0] != '\0' &&
           address.host[strspn(address.host, address.bracketed ? NAME_BYTES ":%" : NAME_BYTES)] ==
               '\0';
}

/* The URL is not quoted if it may have a password. */
static void check_url(const char *url, const char *key, struct chassis_buf *problems)
{
    if (strpbrk(url, "@?") != NULL) {
        chassis_buf_printf(problems,
                           "%s: must have no user, password or options: set " KAFKA_KEY
                           "user, password_secret and properties\n",
                           key);
        return;
    }
    bool valid = has_prefix(url, PLAIN) || has_prefix(url, SECURE);
    for (const char *p = valid ? kafka_url_servers(url) : NULL; valid && p != NULL;) {
        size_t len = strcspn(p, ",");
        valid = is_server(chassis_view(p, len));
        p = p[len] == ',' ? p + len + 1 : NULL;
    }
    if (!valid) {
        chassis_buf_printf(problems,
                           "%s: '%s' must be " PLAIN "host:port,host:port or " SECURE
                           "host:port,host:port\n",
                           key, url);
    }
}

/* --- topics --- */

static bool is_topic(const char *name)
{
    size_t len = strspn(name, NAME_BYTES);
    return name[len] == '\0' && len != 0 && len <= TOPIC_LEN_MAX && strcmp(name, ".") != 0 &&
           strcmp(name, "..") != 0;
}

const char *kafka_rule_topic(const char *rule)
{
    return strrchr(rule, '=') + 1;
}

static bool is_plain_rule(const char *rule)
{
    return strncmp(rule, PLAIN_RULE, strlen(PLAIN_RULE)) == 0;
}

static struct kafka_types rule_types(const char *rule)
{
    rule += is_plain_rule(rule) ? strlen(PLAIN_RULE) : 0;
    return kafka_types_parse(chassis_view(rule, (size_t)(strrchr(rule, '=') - rule)));
}

/* The rule `*=TOPIC` takes what no other rule takes. */
static bool is_fallback(const char *rule)
{
    return rule_types(rule).text.len == 0;
}

static bool check_rule(const char *rule, struct chassis_buf *problems)
{
    const char *equals = strrchr(rule, '='), *why = NULL;
    if (equals == NULL || equals == rule || strchr(rule, '=') != equals) {
        why = "write TYPE=TOPIC, such as order.*=orders";
    } else if (is_plain_rule(rule) && (is_fallback(rule) || rule + strcspn(rule, "*> ") < equals)) {
        why = "write one type, such as " PLAIN_RULE "order.placed=orders";
    } else if (strcspn(rule, "*> ") < rule_types(rule).text.len) {
        why = "write one type, or a prefix that ends in '*'";
    } else if (!is_topic(equals + 1)) {
        why = TOPIC_RULE;
    }
    if (why != NULL) {
        chassis_buf_printf(problems, KAFKA_KEY "topics: '%s': %s\n", rule, why);
    }
    return why == NULL;
}

/* Catalyst stores an event in every stream whose rule takes it. Here it has one topic. */
static void check_table(const struct chassis_config_list *table, struct chassis_buf *problems)
{
    bool valid = true;
    for (size_t i = 0; i < table->n; i++) {
        valid = check_rule(table->items[i], problems) && valid;
    }
    for (size_t i = 0; valid && i < table->n; i++) {
        for (size_t k = 0; k < i; k++) {
            const char *a = table->items[k], *b = table->items[i];
            if (is_plain_rule(a) && is_plain_rule(b) && strcmp(a, b) != 0 &&
                strcmp(kafka_rule_topic(a), kafka_rule_topic(b)) == 0) {
                chassis_buf_printf(
                    problems,
                    KAFKA_KEY
                    "topics: '%s' and '%s' give the plain records of one topic two types\n",
                    a, b);
            }
            if (is_fallback(a) == is_fallback(b) && share_a_type(rule_types(a), rule_types(b)) &&
                strcmp(kafka_rule_topic(a), kafka_rule_topic(b)) != 0) {
                chassis_buf_printf(problems,
                                   KAFKA_KEY "topics: '%s' and '%s' take the same type, but an "
                                             "event goes to one topic only\n",
                                   a, b);
            }
        }
    }
}

/* The topic of the first rule for that stream, or NULL. */
static const char *find_stream_topic(const struct chassis_config_list *streams,
                                     struct chassis_view stream)
{
    for (size_t i = 0; i < streams->n; i++) {
        const char *rule = streams->items[i];
        if (strncmp(rule, (const char *)stream.data, stream.len) == 0 && rule[stream.len] == '=') {
            return rule + stream.len + 1;
        }
    }
    return NULL;
}

static void check_streams(const struct chassis_config_list *streams, struct chassis_buf *problems)
{
    for (size_t i = 0; i < streams->n; i++) {
        const char *rule = streams->items[i], *why = NULL;
        size_t len = strcspn(rule, "=*> ");
        if (len == 0 || rule[len] != '=') {
            why = "write STREAM=TOPIC, such as orders=prod.orders";
        } else if (!is_topic(rule + len + 1)) {
            why = TOPIC_RULE;
        } else if (strcmp(find_stream_topic(streams, chassis_view(rule, len)), rule + len + 1) !=
                   0) {
            why = "an earlier rule gives that stream another topic";
        }
        if (why != NULL) {
            chassis_buf_printf(problems, KAFKA_KEY "streams: '%s': %s\n", rule, why);
        }
    }
}

struct chassis_view kafka_find_plain_type(const struct kafka_settings *s, const char *topic)
{
    for (size_t i = 0; i < s->topics.n; i++) {
        const char *rule = s->topics.items[i];
        if (is_plain_rule(rule) && strcmp(kafka_rule_topic(rule), topic) == 0) {
            return rule_types(rule).text;
        }
    }
    return chassis_view(NULL, 0);
}

const char *kafka_find_other_topic(const struct kafka_settings *s, const char *topic,
                                   struct kafka_types types)
{
    const char *other = NULL;
    for (size_t i = 0; i < s->topics.n; i++) {
        const char *rule = s->topics.items[i];
        if (strcmp(kafka_rule_topic(rule), topic) == 0 && share_a_type(rule_types(rule), types)) {
            return NULL;
        }
        if (!is_fallback(rule) && includes_types(rule_types(rule), types)) {
            other = kafka_rule_topic(rule);
        }
    }
    return strcmp(topic, s->dead_letters) != 0 ? other : NULL;
}

static int refuse_two_topics(struct kafka_types types, const char *a, const char *b,
                             struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             KAFKA_KEY "topics sends the types '%.*s*' to the topics '%s' and "
                                       "'%s', but a subscription reads one: give it a stream",
                             CHASSIS_VIEW_ARG(types.text), a, b);
}

int kafka_choose_topic(const struct kafka_settings *s, const char *stream, struct kafka_types types,
                       const char **ret_topic, struct chassis_error *err)
{
    const char *renamed =
        stream != NULL ? find_stream_topic(&s->streams, chassis_view_str(stream)) : NULL;
    stream = renamed != NULL ? renamed : stream;
    if (stream != NULL && !is_topic(stream)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "stream '%s': " TOPIC_RULE, stream);
    }
    const char *topic = stream, *fallback = NULL;
    bool covered = stream != NULL;
    for (size_t i = 0; !covered && i < s->topics.n; i++) {
        const char *rule = s->topics.items[i];
        if (is_fallback(rule)) {
            fallback = kafka_rule_topic(rule);
        } else if (share_a_type(rule_types(rule), types)) {
            if (topic != NULL && strcmp(topic, kafka_rule_topic(rule)) != 0) {
                return refuse_two_topics(types, topic, kafka_rule_topic(rule), err);
            }
            topic = kafka_rule_topic(rule);
            covered = includes_types(rule_types(rule), types);
        }
    }
    if (!covered && topic != NULL && fallback != NULL && strcmp(topic, fallback) != 0) {
        return refuse_two_topics(types, topic, fallback, err);
    }
    if (topic == NULL && fallback == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "no topic takes the type '%.*s%s': add it to " KAFKA_KEY "topics",
                                 CHASSIS_VIEW_ARG(types.text), types.prefix ? "*" : "");
    }
    *ret_topic = topic != NULL ? topic : fallback;
    return 0;
}

/* --- properties --- */

/* Those that tune. The others could break a promise, such as `acks`, or have a key of their own. */
static bool is_allowed(const char *property)
{
    static const char *const allowed[] = {"auto.offset.reset=earliest",
                                          "batch.*",
                                          "broker.address.*",
                                          "client.dns.lookup=*",
                                          "client.rack=*",
                                          "compression.*",
                                          "connections.max.idle.ms=*",
                                          "debug=*",
                                          "fetch.*",
                                          "heartbeat.interval.ms=*",
                                          "isolation.level=*",
                                          "linger.ms=*",
                                          "max.partition.fetch.bytes=*",
                                          "max.poll.interval.ms=*",
                                          "message.max.bytes=*",
                                          "queued.*",
                                          "reconnect.*",
                                          "session.timeout.ms=*",
                                          "socket.*",
                                          "ssl.*",
                                          "topic.metadata.*"};
    for (size_t i = 0; i < ARRAY_LEN(allowed); i++) {
        if (fnmatch(allowed[i], property, 0) == 0) {
            return true;
        }
    }
    return false;
}

/* A value is never quoted, because it may be the password of a key. */
static void check_properties(const struct chassis_config_list *list, struct chassis_buf *problems)
{
    for (size_t i = 0; i < list->n; i++) {
        const char *property = list->items[i], *equals = strchr(property, '=');
        if (equals == NULL) {
            chassis_buf_printf(problems, KAFKA_KEY "properties: item %zu must be name=value\n",
                               i + 1);
        } else if (has_prefix(property, "sasl.") || has_prefix(property, "security.")) {
            chassis_buf_printf(problems,
                               KAFKA_KEY "properties: '%.*s' has keys of its own: use " KAFKA_KEY
                                         "mechanism, user and password_secret, and " SECURE
                                         " for TLS\n",
                               (int)(equals - property), property);
        } else if (!is_allowed(property)) {
            chassis_buf_printf(problems,
                               KAFKA_KEY "properties: '%.*s' cannot be changed, because the "
                                         "delivery of events may depend on it: remove it\n",
                               (int)(equals - property), property);
        }
    }
}

const char *kafka_settings_property(const struct kafka_settings *s, const char *name)
{
    size_t len = strlen(name);
    for (size_t i = s->properties.n; i-- > 0;) {
        const char *property = s->properties.items[i];
        if (strncmp(property, name, len) == 0 && property[len] == '=') {
            return property + len + 1;
        }
    }
    return NULL;
}

void kafka_settings_check(const struct kafka_settings *s, const char *url_key,
                          struct chassis_buf *problems)
{
    check_url(s->url, url_key, problems);
    check_table(&s->topics, problems);
    check_properties(&s->properties, problems);
    if (!is_topic(s->dead_letters)) {
        chassis_buf_printf(problems, KAFKA_KEY "dead_letters: '%s': " TOPIC_RULE "\n",
                           s->dead_letters);
    }
    check_streams(&s->streams, problems);
    if (s->mechanism != NULL && strcmp(s->mechanism, "OAUTHBEARER") == 0) {
        if (s->user != NULL || s->password_secret == NULL) {
            chassis_buf_append_str(problems,
                                   KAFKA_KEY "mechanism: oauthbearer needs password_secret, for "
                                             "the token, and no user\n");
        }
    } else if ((s->user == NULL) != (s->password_secret == NULL)) {
        chassis_buf_append_str(
            problems, KAFKA_KEY
            "user: user and password_secret belong together, unless mechanism is oauthbearer\n");
    }
    if ((s->certificate == NULL) != (s->key == NULL)) {
        chassis_buf_append_str(problems,
                               KAFKA_KEY "certificate: certificate and key belong together\n");
    }
    if ((s->ca != NULL || s->certificate != NULL) && has_prefix(s->url, PLAIN)) {
        chassis_buf_printf(problems, "%s: must begin with " SECURE " if " KAFKA_KEY "%s is set\n",
                           url_key, s->ca != NULL ? "ca" : "certificate");
    }
}
