/* The plugins drasi-NAME.so. Each takes all but its client library from the service's executable.
 *
 * Ownership: one is loaded when the first connector needs it, and never unloaded.
 */
#ifndef DRS_CONNECTORS_PLUGIN_H
#define DRS_CONNECTORS_PLUGIN_H

#include "drasi/connectors/connector.h"

/* Raised when a struct that both sides see changes its shape. */
enum { DRS_PLUGIN_VERSION = 9 };

/* Each plugin defines it. */
struct drs_plugin {
    uint32_t version;
    drs_attempt_fn *source, *reaction;
};
extern const struct drs_plugin drs_plugin;

/* An attempt of the connector by that plugin. Its error shows no secret. */
int drs_plugin_attempt(struct drs_connector *c, const char *name, struct chassis_error *err);
/* Whether drasi.secret-hosts lets all secrets of the connector go there. */
int drs_plugin_check_secrets(struct drs_connector *c, const char *host, unsigned port,
                             struct chassis_error *err);

#endif
