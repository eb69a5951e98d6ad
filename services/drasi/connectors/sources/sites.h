/* Keeps apart the events of sites that use the same subjects, or warns that they are merged.
 *
 * Threads: one at a time. Ownership: what a change gains lies in the arena.
 */
#ifndef DRS_SOURCES_SITES_H
#define DRS_SOURCES_SITES_H

#include "drasi/connectors/sources/feed.h"

enum { DRS_SITES_SUBJECTS = 1024 };

struct drs_sites {
    bool separate; /* the property `bySite` */
    bool warned;
    struct drs_sighting {
        uint64_t subject, site; /* hashes */
    } recent[DRS_SITES_SUBJECTS];
};

/* `site` is "" for an event that has come from none. */
void drs_sites_apply(struct drs_sites *sites, struct drs_connector *c, const char *site,
                     struct drs_feed_change *change, struct chassis_arena *arena);

#endif
