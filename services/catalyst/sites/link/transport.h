/* What carries the bytes of one link: a socket, the relay of a follower, or a simulation.
 *
 * Invariants: a link closes its transport exactly once, maybe within a function of this header.
 * After that the transport must not use the link.
 * Threads: the loop. Ownership: the transport is its owner's memory; the link frees itself.
 */
#ifndef CAT_SITES_LINK_TRANSPORT_H
#define CAT_SITES_LINK_TRANSPORT_H

#include "catalyst/sites/link/links.h"

struct cat_transport;
struct cat_transport_ops {
    /* Takes all bytes. False if it wants no more until cat_link_writable. */
    bool (*write)(struct cat_transport *transport, struct chassis_view bytes);
    void (*close)(struct cat_transport *transport, const char *why);
    /* While it is paused, it passes on only a bounded amount more. Going on may end the link. */
    void (*pause)(struct cat_transport *transport, bool paused);
};
struct cat_transport {
    const struct cat_transport_ops *ops;
};

struct cat_link;
/* When TLS is open. At a centre, `identity` is that of the site's key. It closes nothing at once. */
struct cat_link *cat_link_new(struct cat_links *links, struct cat_transport *transport,
                              const char *identity, const char *address);
/* Also without bytes, if some have arrived that cannot be decrypted yet. */
void cat_link_received(struct cat_link *link, struct chassis_view bytes);
void cat_link_writable(struct cat_link *link);
void cat_link_lost(struct cat_link *link, const char *why);

/* At a site: an attempt has failed, or a link has ended. */
void cat_links_unreachable(struct cat_links *links, const char *why);
/* For simulations: frees all after the host crashed, before the broker is abandoned. */
void cat_links_abandon(struct cat_links *links);

enum cat_link_planted {
    CAT_PLANTED_NO_SCAN = 1,   /* marks are not raised from the events after a start */
    CAT_PLANTED_NO_EPOCHS = 2, /* the sender trusts a mark past the end of its epoch */
    CAT_PLANTED_LATE_SAVE = 4, /* marks are not saved before events are removed */
    CAT_PLANTED_LOSS_UNSAVED = 8,
};

#endif
