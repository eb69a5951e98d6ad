/* The store of the node, on disk and in use.
 *
 * A checkpoint fills a store of its own beside the present one, which is then replaced by it. Who
 * reads goes on in the old one; its files are gone from the directory, and their space is free with
 * the last reader. Nothing of it is synced: after a crash anywhere in between the store is missing or
 * behind the checkpoint, and is filled again at the start.
 *
 * Threads: acquire and release from any thread; replace on the apply thread.
 */
#ifndef CHASSIS_CONSENSUS_STORES_H
#define CHASSIS_CONSENSUS_STORES_H

#include "consensus/node.h"

int store_open(struct chassis_consensus *n, struct chassis_error *err);
void store_drop(struct chassis_consensus *n);
/* An empty store beside the present one, which it replaces or without which it goes on. */
int store_open_fresh(struct chassis_consensus *n, struct chassis_store **ret_store,
                     struct chassis_error *err);
int store_replace(struct chassis_consensus *n, struct chassis_store *fresh,
                  struct chassis_error *err);
void store_close_fresh(struct chassis_consensus *n, struct chassis_store *store);
void store_fini(struct chassis_consensus *n);

#endif
