/* What a receiver changes in an event: the attributes that name its origin, and wrong times.
 *
 * Threads: any. Ownership: the caller's buffer.
 */
#ifndef CAT_SITES_LINK_STAMP_H
#define CAT_SITES_LINK_STAMP_H

#include "catalyst/event/event.h"
#include "catalyst/sites/link/marks.h"

#define CAT_SITE       "site"
#define CAT_SITE_CLASS "siteclass"

struct cat_correction {
    uint64_t shift_ms;   /* is added to times before 2020 */
    bool timeless;       /* times before 2020 are removed */
    int64_t lag_s;       /* is added to a later `expirytime` or `notbefore` */
    int64_t time_lag_ms; /* is added to a later `time` */
};

struct cat_stamp {
    const char *peer;
    bool from_site; /* `site` becomes the peer, and `siteclass` is removed */
    struct cat_link_mark origin;
    struct cat_correction correction;
};

/* Appends the event with `sitefrom` = PEER/SEQUENCE@EPOCH. False if it is no protobuf message. Only
 * cat_event_parse says whether it is a valid event. */
bool cat_stamp_event(struct chassis_view event, const struct cat_stamp *stamp,
                     struct chassis_buf *out);
/* The event's `expirytime` after the correction; INT64_MAX = it has none. */
int64_t cat_stamp_expiry_ns(const struct cat_event *event, const struct cat_correction *correction);
/* Reads `sitefrom`. The name borrows from the event. */
bool cat_stamp_read(const struct cat_event *event, struct chassis_view *ret_peer,
                    struct cat_link_mark *ret_origin);
/* Whether one of its times is before 2020, as those of a clock that was never set. */
bool cat_stamp_has_unset_time(const struct cat_event *event);

#endif
