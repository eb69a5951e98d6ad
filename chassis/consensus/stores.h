/* The store of the node, on disk and in use.
 *
 * A checkpoint is loaded into a fresh store, which then replaces the current one. Readers continue
 * in the old store. Its files are unlinked, and the last reader frees their space. None of this is
 * synced. After a crash the store is missing or behind the checkpoint, and the next start rebuilds
 * it.
 *
 * Threads: acquire and release from any thread; replace on the apply thread.
 */
#ifndef CHASSIS_CONSENSUS_STORES_H
#define CHASSIS_CONSENSUS_STORES_H

#include "consensus/node.h"

int store_open(struct chassis_consensus *n, struct chassis_error *err);
void store_drop(struct chassis_consensus *n);
/* Opens an empty second store. Pass it to store_replace or store_close_fresh. */
int store_open_fresh(struct chassis_consensus *n, struct chassis_store **ret_store,
                     struct chassis_error *err);
int store_replace(struct chassis_consensus *n, struct chassis_store *fresh,
                  struct chassis_error *err);
void store_close_fresh(struct chassis_consensus *n, struct chassis_store *store);
/* Whether an installation that has ended with `status` is tried again. Not if the old store takes room:
 * the node applies no deletion while it waits, and only a start removes that store first. */
bool store_waits_for_room(const struct chassis_consensus *n, int status);
bool store_has_readers(struct chassis_consensus *n); /* this store, or a replaced one */
void store_fini(struct chassis_consensus *n);

#endif
