/* Byte streams within a link. The centre opens one to a target that the site knows by name.
 *
 * Invariants: each direction holds at most CAT_TUNNEL_WINDOW bytes, so a reader that stalls delays
 * nothing else. A tunnel ends with its link. Nothing is stored.
 * Threads: the loop. Ownership: each end closes its tunnel once, also after it has ended.
 */
#ifndef CAT_SITES_LINK_TUNNELS_H
#define CAT_SITES_LINK_TUNNELS_H

#include "catalyst/sites/link/links.h"

enum { CAT_TUNNELS_MAX = 4 /* of a link */, CAT_TUNNEL_WINDOW = 64 << 10 };

/* At a centre. A refusal of the site comes as the end of the tunnel. */
int cat_tunnel_open(struct cat_links *links, const char *site, const char *target,
                    struct cat_tunnel **ret_tunnel, struct chassis_error *err);
/* `changed` runs in a task of its own after the status has changed. */
void cat_tunnel_watch(struct cat_tunnel *tunnel, void (*changed)(void *data), void *data);
/* Drops what is not sent yet. `why` is for the other end, and is not empty. */
void cat_tunnel_close(struct cat_tunnel *tunnel, const char *why);

struct cat_tunnel_status { /* borrowed until the tunnel is used again */
    struct chassis_view input;
    bool eof;        /* nothing follows that input */
    size_t room;     /* bytes that may be written */
    const char *end; /* why the other end or the link has ended it; NULL = it is open */
};
struct cat_tunnel_status cat_tunnel_status(const struct cat_tunnel *tunnel);
void cat_tunnel_consume(struct cat_tunnel *tunnel, size_t bytes);
void cat_tunnel_write(struct cat_tunnel *tunnel, struct chassis_view bytes);
void cat_tunnel_write_eof(struct cat_tunnel *tunnel);

#endif
