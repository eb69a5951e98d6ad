/* At a centre: the row with the settings of one stream of a class. Hello carries them to the sites.
 * It is apart from the row of the class, so that nodes of release 0.6.0 can read that.
 *
 * Threads: the loop. Ownership: as for the catalog.
 */
#ifndef CAT_SITES_LINK_SETTINGS_H
#define CAT_SITES_LINK_SETTINGS_H

#include <stdio.h>

#include "catalyst/broker/catalog.h"
#include "catalyst/broker/codec.h"
#include "catalyst/sites/link/links.h"

enum { CAT_ROUTE_SETTINGS_MAX = 800 }; /* bytes, so that those of all routes fit into Hello */

#define CAT_ROUTE_SETTINGS(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(message, BYTES, 1, CAT_ROUTE_SETTINGS_MAX) /* a draft.site.v1.StreamSettings */
RECORD_DEFINE(cat_route_settings, 0, "the settings of a class's stream", CAT_ROUTE_SETTINGS);

struct cat_route_key {
    char text[sizeof "class//" + CAT_LINK_NAME_MAX + CAT_NAME_MAX];
};

static inline struct chassis_view cat_route_key(const char *class_name, const char *stream,
                                                struct cat_route_key *room)
{
    snprintf(room->text, sizeof room->text, "class/%.*s/%.*s", CAT_LINK_NAME_MAX, class_name,
             CAT_NAME_MAX, stream);
    return chassis_view_str(room->text);
}

/* Empty if there are none. */
static inline struct chassis_view cat_route_settings_get(struct cat_broker *broker,
                                                         const char *class_name, const char *stream)
{
    struct cat_route_key key;
    struct cat_route_settings row = {0};
    struct chassis_view bytes;
    bool found = cat_catalog_get(cat_broker_catalog(broker), CAT_ROW_SITE_ROUTES,
                                 cat_route_key(class_name, stream, &key), &bytes) == 0 &&
                 cat_row_decode(&cat_route_settings_layout, bytes, NULL, 0, &row, NULL) == 0;
    return found ? row.message : chassis_view(NULL, 0);
}

#endif
