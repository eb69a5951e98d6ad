/* Engines that come as plugins: shared objects, loaded when a stream asks for one by name.
 *
 * "nats" is found as catalyst-engine-nats.so in the engines' directory and exports
 * cat_engine_plugin_open. What it needs of the chassis it takes from the service's executable.
 *
 * Threads: load and open on the loop. Ownership: an engine lives until its close; its code is
 * never unloaded.
 */
#ifndef CAT_ENGINES_PLUGIN_H
#define CAT_ENGINES_PLUGIN_H

#include <chassis/config.h>
#include <chassis/executor.h>
#include <chassis/log.h>

#include "catalyst/broker/log.h"

/* Increment when the ABI of log.h or of this file changes. */
enum { CAT_ENGINE_PLUGIN_VERSION = 7 };

/* How to get in. NULL = not set. */
struct cat_engine_login {
    const char *ca, *certificate, *key; /* PEM files; any of them asks for TLS */
    const char *user, *password_secret;
    const char *token_secret, *credentials; /* NATS; `credentials` is a file */
    const char *mechanism;                  /* Kafka's SASL */
    /* Reads the secret of a name. Any thread. */
    int (*secret)(void *data, const char *name, struct chassis_buf *ret_secret,
                  struct chassis_error *err);
    void *secret_data;
};

/* Part of each reported problem that means a loss at the servers. */
#define CAT_ENGINE_RESTART "restart Catalyst to go on without"

/* But for `url`, all strings must outlive the engine. */
struct cat_engine_plugin_options {
    uint32_t version; /* CAT_ENGINE_PLUGIN_VERSION of the service */
    const char *url;  /* as configured: where the servers are */
    struct chassis_executor *loop;
    struct chassis_logger *log;
    struct cat_engine_login login;
    unsigned replicas; /* of new streams; 0 = three on a cluster */
    const char *owner; /* this Catalyst's name in the claims on streams; NULL = make none */
    struct chassis_config_list take_over; /* owners whose streams it may claim */
    uint64_t check_interval_ms;           /* 0 = streams are not checked */
    /* On the loop: what is wrong with a stream, in a borrowed text; NULL when that has ended. */
    void (*report)(void *data, const char *stream, const char *problem);
    void *report_data;
};
/* CHASSIS_BAD_VERSION for a service of another version, CHASSIS_CONFIG for an invalid URL. The
 * connection is made later, when the first stream is opened. */
typedef int (*cat_engine_plugin_open_fn)(const struct cat_engine_plugin_options *options,
                                         struct cat_log_engine **ret_engine,
                                         struct chassis_error *err);
/* What each plugin defines. */
int cat_engine_plugin_open(const struct cat_engine_plugin_options *options,
                           struct cat_log_engine **ret_engine, struct chassis_error *err);
#define CAT_ENGINE_PLUGIN_SYMBOL "cat_engine_plugin_open"

/* Load the plugin of engine `name` from `directory` and open it. CHASSIS_NOT_FOUND names the file. */
int cat_engine_load(const char *directory, struct chassis_view name,
                    const struct cat_engine_plugin_options *options,
                    struct cat_log_engine **ret_engine, struct chassis_error *err);

#endif
