#include "drasi/connectors/sources/sites.h"

#include "base/hash.h"

/* It replaces a field of that name, so that a device cannot claim another site. */
static void add_site(const char *site, struct drs_feed_change *change, struct chassis_arena *arena)
{
    drs_feed_set_text(change, "site", site, arena);
    change->id = chassis_view_str(
        chassis_arena_printf(arena, "%s/%.*s", site, CHASSIS_VIEW_ARG(change->id)));
}

void drs_sites_apply(struct drs_sites *sites, struct drs_connector *c, const char *site,
                     struct drs_feed_change *change, struct chassis_arena *arena)
{
    if (site[0] == '\0' || change->problem != NULL || sites->warned) {
        return;
    }
    if (sites->separate) {
        add_site(site, change, arena);
        return;
    }
    struct drs_sighting now = {chassis_fnv1a(change->id.data, change->id.len),
                               chassis_fnv1a(site, strlen(site))};
    struct drs_sighting *last = &sites->recent[now.subject % DRS_SITES_SUBJECTS];
    if (last->subject == now.subject && last->site != now.site) {
        drs_connector_advise_on_sharing(
            c, chassis_arena_printf(
                   arena,
                   "several sites overwrite one node: set 'bySite: true'; the subject is '%.*s'",
                   CHASSIS_VIEW_ARG(change->id)));
        sites->warned = true;
    }
    *last = now;
}
