/* The configured engines other than the journal. Each is loaded at first use and closed after the
 * broker.
 *
 * Threads: the loop. */
#ifndef CAT_ENGINES_ENGINES_H
#define CAT_ENGINES_ENGINES_H

#include <limits.h>

#include "base/list.h"
#include "catalyst/broker/broker.h"
#include "catalyst/engines/plugin.h"

enum { CAT_ENGINES_MAX = 2 };

struct cat_engines_options {
    struct chassis_executor *loop;
    struct chassis_logger *log;
    bool replicated;
    const char *directory; /* the journal's: the name of this Catalyst is kept there */
    int (*secret)(void *data, const char *name, struct chassis_buf *ret_secret,
                  struct chassis_error *err);
    void *secret_data;
};

struct cat_engines {
    struct cat_engines_options options;
    char owner[96];               /* "" until the first engine is opened */
    struct chassis_list troubles; /* of streams, oldest first */
    struct cat_log_engine *open[CAT_ENGINES_MAX];
    void (*closed)(void *data);
    void *closed_data;
};

/* CHASSIS_CONFIG for keys that do not fit together. */
int cat_engines_validate(struct chassis_error *err);
/* What `options` points to is borrowed. */
void cat_engines_init(struct cat_engines *engines, const struct cat_engines_options *options);
/* False if a stream elsewhere cannot be used. `ret_why` then names it. */
bool cat_engines_are_well(struct cat_engines *engines, struct cat_broker *broker,
                          struct chassis_buf *ret_why);
/* For cat_broker_options.engine; `data` is the struct cat_engines. CHASSIS_INVALID_ARGUMENT:
 * unknown name. CHASSIS_FAILED_PRECONDITION names the key that is not set. */
int cat_engines_get(void *data, struct chassis_view name, struct cat_log_engine **ret_engine,
                    struct chassis_error *err);
/* For cat_broker_options.catalog_read. The nodes of a cluster claim streams under one name, which is
 * a row of the catalog. */
void cat_engines_share_owner(void *data, struct cat_broker *broker);
/* Call after all their streams are closed. */
void cat_engines_close(struct cat_engines *engines, void (*closed)(void *data), void *data);

#endif
