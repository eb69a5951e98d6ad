/* Keeps a context from returning to a cluster that it has left.
 *
 * After a restore, a list of endpoints may lead to two clusters. The ids of those that a context has
 * used with this list are kept in $XDG_STATE_HOME/draft/clusters (~/.local/state without it).
 * Threads: the main thread. Ownership: texts live in dctl->arena.
 */
#ifndef DCTL_LINEAGE_H
#define DCTL_LINEAGE_H

#include "context.h"

/* True if each address of "HOST:PORT,…" is a loopback address. */
bool dctl_is_loopback(const char *addresses);
/* As dctl_client_at, without the endpoints of other clusters than the context's.
 * CHASSIS_FAILED_PRECONDITION if only a former cluster answers. */
int dctl_client_of_context(struct dctl *d, const struct dctl_context *context,
                           const char *endpoints, struct chassis_error *err);
/* As dctl_client_at, for a `target` that the user gave instead of the context's `endpoints`, which
 * may be NULL. It only warns of a former cluster, or of two. */
int dctl_client_beside_context(struct dctl *d, const struct dctl_context *context,
                               const char *endpoints, const char *target,
                               struct chassis_error *err);

#endif
