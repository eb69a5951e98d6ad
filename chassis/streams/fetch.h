/* Fetches the records that this node lacks from the other members, and answers their requests.
 *
 * Threads: the loop. Ownership: embedded in the streams.
 */
#ifndef CHASSIS_STREAMS_FETCH_H
#define CHASSIS_STREAMS_FETCH_H

#include "consensus/records_options.h"

struct chassis_streams;
struct fetcher;

/* A request whose answer is being read. */
struct asker {
    struct chassis_streams *s; /* NULL = free */
    uint64_t member, sequence;
};

/* The fetcher exists only while records are missing. */
struct fetching {
    struct fetcher *fetcher;
    uint64_t sequence;
    uint64_t lost; /* records that no member has, as of the last pass */
    struct asker askers[32];
    bool started, closing;
    const char *former; /* see chassis_streams_set_former_journal; NULL = none */
    bool salvaging;
    uint64_t sought; /* `lost` when that was last searched */
};

/* Records that no member has are sought in this earlier journal of the node. It must be of the same
 * cluster. Before the node starts; `directory` is borrowed. */
void chassis_streams_set_former_journal(struct chassis_streams *s, const char *directory);

void fetch_iterate(struct chassis_streams *s, const struct chassis_records_state *state);
void fetch_receive(void *data, uint64_t member, bool answer, uint64_t sequence,
                   struct chassis_view body);
void fetch_fini(struct fetching *fetching);

#endif
