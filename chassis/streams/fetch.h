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
};

void fetch_iterate(struct chassis_streams *s, const struct chassis_records_state *state);
void fetch_receive(void *data, uint64_t member, bool answer, uint64_t sequence,
                   struct chassis_view body);
void fetch_fini(struct fetching *fetching);

#endif
