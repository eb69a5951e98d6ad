/* Searching the catalog. It reads every extension: there is no index.
 *
 * Threads: a worker. Ownership: the answer is in the arena, which has no limit.
 */
#ifndef DRACO_RPC_SEARCH_H
#define DRACO_RPC_SEARCH_H

#include "draco/catalog/catalog.h"
#include "extension/proto.h"

enum { DRACO_PAGE_SIZE = 10, DRACO_PAGE_SIZE_MAX = 100, DRACO_SEARCH_WORDS_MAX = 32 };

/* `owner` is as in commands; NULL for a caller who owns nothing. */
int draco_catalog_search(struct chassis_txn *txn, const EXT(SearchRequest) *request,
                         const struct chassis_view *owner, struct chassis_arena *arena,
                         EXT(SearchResponse) *ret_response, struct chassis_error *err);

#endif
