#include "catalyst/engines/engines.h"

#include <stdio.h>
#include <string.h>

#include "config/keys.h"
#include "os/plugins.h"

static const char *const names[CAT_ENGINES_MAX] = {"nats", "kafka"};

#define KEYS(KEY)                                                                                  \
    KEY(directory, STRING, "catalyst.engines.directory", NULL,                                     \
        "Where engines are loaded from; empty = lib/draft "                                        \
        "beside the program's bin.")                                                               \
    KEY(nats_url, STRING, "catalyst.engines.nats.url", NULL,                                       \
        "Servers of streams with backend nats (nats://host:port, several by commas).")             \
    KEY(kafka_url, STRING, "catalyst.engines.kafka.url", NULL,                                     \
        "Brokers of streams with backend kafka (host:port, several by commas).")
CONFIG_KEYS(config, KEYS);

void cat_engines_init(struct cat_engines *engines, struct chassis_executor *loop,
                      struct chassis_logger *log)
{
    *engines = (struct cat_engines){.loop = loop, .log = log};
}

static int open_engine(struct cat_engines *engines, unsigned i, struct chassis_error *err)
{
    char directory[PATH_MAX];
    const char *const urls[CAT_ENGINES_MAX] = {config.nats_url, config.kafka_url};
    if (urls[i] == NULL || urls[i][0] == '\0') {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "backend '%s' is not configured: set catalyst.engines.%s.url",
                                 names[i], names[i]);
    }
    int rc =
        chassis_os_plugin_directory(config.directory, "catalyst.engines.directory", directory, err);
    if (rc != 0) {
        return rc;
    }
    const struct cat_engine_plugin_options options = {.version = CAT_ENGINE_PLUGIN_VERSION,
                                                      .url = urls[i],
                                                      .loop = engines->loop,
                                                      .log = engines->log};
    return cat_engine_load(directory, chassis_view_str(names[i]), &options, &engines->open[i], err);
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
