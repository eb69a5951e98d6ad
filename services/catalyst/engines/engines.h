/* The configured engines other than the journal. Each is loaded at first use and closed after the
 * broker.
 *
 * Threads: the loop. */
#ifndef CAT_ENGINES_ENGINES_H
#define CAT_ENGINES_ENGINES_H

#include <limits.h>

#include "catalyst/engines/plugin.h"

enum { CAT_ENGINES_MAX = 2 };

struct cat_engines {
    struct chassis_executor *loop;
    struct chassis_logger *log;
    struct cat_log_engine *open[CAT_ENGINES_MAX];
    void (*closed)(void *data);
    void *closed_data;
};

void cat_engines_init(struct cat_engines *engines, struct chassis_executor *loop,
                      struct chassis_logger *log);
/* For cat_broker_options.engine; `data` is the struct cat_engines. CHASSIS_INVALID_ARGUMENT:
 * unknown name. CHASSIS_FAILED_PRECONDITION names the key that is not set. */
int cat_engines_get(void *data, struct chassis_view name, struct cat_log_engine **ret_engine,
                    struct chassis_error *err);
/* Call after all their streams are closed. */
void cat_engines_close(struct cat_engines *engines, void (*closed)(void *data), void *data);

#endif
