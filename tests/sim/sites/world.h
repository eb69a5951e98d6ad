/* A centre and its sites on simulated machines: journal, broker and links, joined by cables.
 * The simulation, the scenes of unit/site-link and the fuzzer share it.
 *
 * Events go up in the stream "up" and down in "down". Each has the source "/sim", and as its id a
 * number that rises on its machine. So different sites use the same ids.
 */
#ifndef TESTS_SIM_SITES_WORLD_H
#define TESTS_SIM_SITES_WORLD_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/list.h"
#include "catalyst/event/build.h"
#include "catalyst/sites/link/frame.h"
#include "catalyst/sites/link/transport.h"
#include "catalyst/sites/link/tunnels.h"
#include "journal/journal.h"
#include "testing/sim.h"

#define MS     CHASSIS_NS_PER_MS
#define SECOND CHASSIS_NS_PER_S
#define MINUTE (60 * SECOND)

enum { SITES_MAX = 3, FILES_MAX = 256 };

struct end { /* of a cable */
    struct cat_transport transport;
    struct machine *machine;
    struct cat_link *link;
    struct end *other;
    struct chassis_list packets; /* on their way to the other end */
    uint64_t free_ns;            /* when all of them will have left */
    bool blocked, paused, opened, closed;
};
struct cable {
    struct chassis_list link;
    struct end at_site, at_centre;
    uint64_t opens_ns;
    bool cut;
};

struct machine {
    char name[16], identity[16];
    struct chassis_sim_host *host;
    struct chassis_executor *loop;
    struct chassis_journal *journal;
    struct cat_broker *broker;
    struct cat_links *links; /* NULL = it is down */
    struct chassis_list publishes;
    int64_t ahead_ns; /* of its clock */
    bool trusts_clock;
    char boot_id[16];
    unsigned boots;
    uint64_t last_id;
    bool offline; /* it does not dial */
    struct cable *cable;
    uint64_t dial_ns, cables;
    unsigned ups, downs, twice, messages[CAT_LINK_KINDS];
    struct chassis_buf message; /* the last one */
    char why[CAT_LINK_TEXT_SIZE];
    struct {
        char name[64];
        struct chassis_buf bytes;
    } backup[FILES_MAX];
    unsigned n_backup;
};

struct world {
    struct chassis_sim *sim;
    struct machine centre, sites[SITES_MAX];
    unsigned n_sites, planted;
    size_t memory_max;
    uint64_t segment_bytes;
    struct cat_link_routes routes;
    uint64_t bits_per_s, delay_ns; /* of each direction of a cable; 0 = no limit */
    struct chassis_buf records;    /* the centre sends them whenever a link is up */
    bool refuses;                  /* the centre admits nobody */
    struct chassis_list cables;
    uint64_t frames, bytes, writes; /* delivered; written */
    void (*on_frame)(struct cable *cable);
    struct cat_tunnel **accepted; /* gets the site's end of a tunnel; NULL = it is refused */
    char wrong[400];
};
extern struct world w;

void world_begin(uint64_t seed, unsigned n_sites); /* all machines are down */
void world_end(void);
void world_run(uint64_t ns);
void wrong(const char *format, ...) CHASSIS_PRINTF(1, 2);
#define world_wait(condition, ns)                                                                  \
    for (uint64_t until_ = chassis_sim_now_ns(w.sim) + (ns), step_ = 5 * MS;                       \
         !(condition) && chassis_sim_now_ns(w.sim) < until_;                                       \
         step_ += step_ < SECOND ? step_ / 4 : 0)                                                  \
    world_run(step_)

void machine_start(struct machine *m);
void machine_crash(struct machine *m, bool power);
void machine_stop(struct machine *m);
void machine_back_up(struct machine *m); /* a snapshot of its disk */
void machine_restore(struct machine *m); /* while it is down */

/* Packets on their way are lost. An end that is not told finds out by itself. */
void cable_cut(struct cable *cable, bool tell_site, bool tell_centre);
void cables_forget(struct machine *m); /* it has crashed */
uint64_t cables_advance(void);         /* returns when to call it again */
void cables_free(void);

/* The rest is for a machine that is up. */
void stream_set(struct machine *m, struct cat_stream_config config); /* creates or changes it */
void stream_purge(struct machine *m, const char *stream);
void stream_delete(struct machine *m, const char *stream);
struct cat_stream_info stream_info(struct machine *m, const char *stream); /* zeroed if missing */
static inline uint8_t pattern_at(uint64_t id, size_t at) /* a quarter can be compressed */
{
    uint64_t x = ((id << 24) + (id % 4 == 0 ? at % 100 : at)) * 0x9e3779b97f4a7c15;
    return (uint8_t)((x ^ x >> 32) * 0xbf58476d1ce4e5b9 >> 56);
}
/* Does not wait. The status goes to `ret_status`, if that is not NULL; it is 1 until then. */
void produce(struct machine *m, const char *stream, size_t bytes,
             const struct cat_attribute *attributes, size_t n, int *ret_status);
void each_event(struct machine *m, const char *stream,
                void (*each)(void *data, const struct cat_event *event), void *data);
struct cat_link_status status_of(struct machine *m, const char *peer);

#endif
