/* The plugin drasi-postgres.so. It takes all but libpq from the service's executable.
 *
 * Ownership: it is loaded when the first connector needs it, and never unloaded.
 */
#ifndef DRS_CONNECTORS_POSTGRES_H
#define DRS_CONNECTORS_POSTGRES_H

#include "drasi/connectors/connector.h"

/* Raised when a struct that both sides see changes its shape. */
enum { DRS_POSTGRES_VERSION = 3 };

struct drs_postgres_plugin {
    uint32_t version;
    drs_attempt_fn *source, *reaction;
};
extern const struct drs_postgres_plugin drs_postgres_plugin;

drs_attempt_fn pg_source, pg_reaction;

#endif
