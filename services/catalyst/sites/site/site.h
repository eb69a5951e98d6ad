/* This Catalyst as a site, for one term: its link, the copies of records, reports, and the calls
 * of the centre.
 *
 * Invariants:
 *  - A set of records is in the catalog before Blueprint gets it. So it is kept up without a link.
 *  - Only what `callable` lists is called, and never with this process's rights.
 * Threads: the loop. Ownership: what the options point to is borrowed until `closed`.
 */
#ifndef CAT_SITES_SITE_SITE_H
#define CAT_SITES_SITE_SITE_H

#include <chassis/chassis.h>

#include "catalyst/devices/devices.h"
#include "catalyst/sites/file.h"

struct cat_own_site;
struct cat_own_site_options {
    struct chassis *chassis;
    struct cat_broker *broker;
    struct cat_devices *devices;
    struct cat_groups *groups;
    struct chassis_client *blueprint; /* NULL = there is none */
    const struct cat_site_file *file;
    struct chassis_config_list callable, reachable;
    uint64_t report_ms;
    bool trusts_clock;
    bool rescue; /* the journal is an empty substitute for a damaged one */
    const char *update_file;
    const char *directory; /* of the journal */
    uint64_t started_ns;   /* of the process, as chassis_now_ns */
    size_t memory_max;     /* as in struct cat_links_options */
};
int cat_own_site_open(const struct cat_own_site_options *options, struct cat_own_site **ret_site,
                      struct chassis_error *err);
/* Before the devices and the broker close. `closed` runs later. */
void cat_own_site_close(struct cat_own_site *site, void (*closed)(void *data), void *data);
/* Else appends the cause. */
bool cat_own_site_is_well(struct cat_own_site *site, struct chassis_buf *ret_why);

struct cat_own_site_ping { /* as draft.site.v1.PingResponse; the text is borrowed */
    uint64_t heard;
    const char *problem;
    bool copying;
};
struct cat_own_site_ping cat_own_site_ping(struct cat_own_site *site);

/* Why a stream is not as its class says; NULL = all are. */
const char *cat_own_site_settings_problem(const struct cat_own_site *site);
/* As cat_links_uncopied. */
const char *cat_own_site_uncopied(struct cat_own_site *site, uint64_t *ret_events);
/* As cat_links_unsettled. */
uint64_t cat_own_site_unsettled(struct cat_own_site *site, struct chassis_view stream);

/* The name of the check that shows this. Reports leave it out. */
#define CAT_CENTRE_CHECK "centre"

/* CHASSIS_CONFIG unless the entry is SERVICE/package.Service/Method, or ends with '*'. */
int cat_callable_check(const char *entry, struct chassis_error *err);

#endif
