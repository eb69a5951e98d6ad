/* The links of one term: at a centre those of its sites, at a site the one to its centre.
 * They copy streams by themselves, and carry the messages of their owner.
 * draft/site/v1/link.proto is the contract.
 *
 * The other end is called a peer, and is known by its name. A site's only peer is CAT_LINK_CENTRE.
 *
 * Invariants:
 *  - Each event that the sender keeps is stored at the receiver once, in the sender's order.
 *  - A peer has at most one link. `up` and `down` alternate, and messages arrive between them.
 *  - Messages of one kind arrive in order and at most once. Those in flight end with their link.
 *  - No callback but `admit` and `routes` runs within a function of this header.
 * Threads: the loop. Ownership: arguments are copied; those of callbacks are borrowed.
 */
#ifndef CAT_SITES_LINK_LINKS_H
#define CAT_SITES_LINK_LINKS_H

#include "catalyst/broker/broker.h"

#define CAT_LINK_CENTRE "centre"

enum {
    CAT_LINK_NAME_MAX = 64, /* bytes of the name of a site or a class */
    CAT_LINK_ROUTES_MAX = 16,
    CAT_LINK_MESSAGE_MAX = 1 << 20, /* bytes */
    CAT_LINK_TEXT_SIZE = 200,
    CAT_LINK_ADDRESS_SIZE = 64,
};

/* In the order of their priority. All go before events. */
enum cat_link_kind {
    CAT_LINK_ANSWER,  /* up */
    CAT_LINK_CALL,    /* down */
    CAT_LINK_REPORT,  /* up */
    CAT_LINK_RECORDS, /* down; if the same bytes are sent after a cut, only the rest travels */
    CAT_LINK_KINDS,
};

/* The streams that a site's class copies. */
struct cat_link_routes {
    char class_name[CAT_LINK_NAME_MAX + 1];
    uint32_t n;
    struct cat_link_route {
        char stream[CAT_NAME_MAX + 1];
        bool up;
    } list[CAT_LINK_ROUTES_MAX];
};

bool cat_link_routes_have(const struct cat_link_routes *routes, const char *stream, bool up);

struct cat_tunnel;
struct cat_links_ops {
    /* At a centre: the site whose key has this identity. The error's text is sent to the site. */
    int (*admit)(void *data, const char *identity, char ret_site[CAT_LINK_NAME_MAX + 1],
                 struct chassis_error *err);
    /* At a centre: fills in `ret_routes`, which is zeroed. A link keeps those of its beginning. */
    void (*routes)(void *data, const char *site, struct cat_link_routes *ret_routes);
    /* The others may be NULL. */
    void (*up)(void *data, const char *peer);
    void (*down)(void *data, const char *peer, const char *why); /* not at the close */
    /* The bytes are not checked in any way. */
    void (*message)(void *data, const char *peer, enum cat_link_kind kind,
                    struct chassis_view bytes);
    /* At a centre: a second link with the site's key was refused, because the first one answers. */
    void (*twice)(void *data, const char *site, const char *address);
    /* At a site: the centre has settled the stream up to `sequence`. It is repeated every 30 s. */
    void (*confirmed)(void *data, const struct cat_stream_info *stream, uint64_t sequence);
    /* At a site: the centre has opened a tunnel. See tunnels.h. */
    void (*tunnel)(void *data, struct cat_tunnel *tunnel, const char *target);
    /* At a site, after `up`: the class has these settings for a stream. See settings.h. */
    void (*settings)(void *data, struct chassis_view stream, struct chassis_view settings);
};

struct cat_links_options {
    bool centre;
    struct cat_broker *broker;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    const struct cat_links_ops *ops;
    void *data;
    const char *site; /* at a site: its name; borrowed until the close */
    /* At a site. The id is borrowed; NULL = every start counts as a reboot. */
    const char *boot_id;
    uint64_t (*since_boot_ns)(void); /* NULL = the time of the loop */
    bool trusts_clock;               /* after a reboot, until the centre has sent its time */
    bool copies_nothing;             /* at a site: it neither sends events nor asks for any */
    /* At a site: the routes until the centre has sent others. May be NULL. */
    const struct cat_link_routes *first_routes;
    uint64_t stream_bytes_max; /* of a stream that is created because it is missing; 0 = no limit */
    size_t memory_max; /* bytes that have arrived and are not stored, of all peers; 0 = 256 MiB */
    uint64_t seed;     /* for simulations; 0 = a random one */
    unsigned planted;  /* for simulations: bugs, of enum cat_link_planted */
};

struct cat_links;
/* Before cat_broker_begin. In a cluster, no link may begin and no site may open its links before
 * all nodes can read the rows of sites. */
int cat_links_open(const struct cat_links_options *options, struct cat_links **ret_links,
                   struct chassis_error *err);
/* Ends all links, and saves the marks. Before the broker closes. `closed` runs later. */
void cat_links_close(struct cat_links *links, void (*closed)(void *data), void *data);

/* CHASSIS_UNAVAILABLE without a link, CHASSIS_TOO_LARGE, or CHASSIS_BUSY if 2 MiB wait already. */
int cat_links_send(struct cat_links *links, const char *peer, enum cat_link_kind kind,
                   struct chassis_view bytes, struct chassis_error *err);
/* Ends the peer's link, if it has one, and sends it the reason. Nothing more of that link is read.
 * A site dials again, so this also applies a change of its class. */
void cat_links_disconnect(struct cat_links *links, const char *peer, const char *why);
/* At a site. Without an answer the link ends after a minute. */
void cat_links_ping(struct cat_links *links);
/* These two at a centre, for the next link. The site may be a new board: what it has acknowledged so
 * far is never sent again. */
void cat_links_skip_settled(struct cat_links *links, const char *site);
/* The site has just entered its class: it does not get the earlier events for that class. */
void cat_links_skip_class(struct cat_links *links, const char *site);
/* At a centre, before a site gets other routes or another class: the waiting commands that it will no
 * longer get count as lost. The check fails while those are not known yet, as after a start. */
int cat_links_check_backlogs(struct cat_links *links, struct chassis_error *err);
void cat_links_change_routes(struct cat_links *links, const char *site,
                             const struct cat_link_routes *to);
/* At a centre: the site is new, so what was stored and lost under its name is counted from 0. */
void cat_links_reset_counts(struct cat_links *links, const char *site);
/* At a centre, for the site's present link: its status shall be `silent` when nothing has arrived for
 * so long, or for 10 s if that is longer. After 5 minutes any link ends. */
void cat_links_set_silence(struct cat_links *links, const char *site, uint64_t silence_ms);

struct cat_link_status {
    bool connected, silent;
    uint64_t heard_ns; /* chassis_now_ns of the last received byte; 0 = none in this term */
    char address[CAT_LINK_ADDRESS_SIZE]; /* of the other end, while connected */
    char why[CAT_LINK_TEXT_SIZE];        /* the last link or attempt ended so; empty = none did */
    bool holding_commands; /* at a site: some were held, and the centre's time is still unknown */
    bool has_offset;
    int64_t offset_ms; /* at a site: the centre's time less that of this machine */
    uint64_t lost;     /* in all streams, also those that are no longer copied */
    uint32_t n_streams;
    struct cat_link_stream_status {
        struct cat_link_route route;
        uint64_t backlog; /* where this end sends: events that the peer has not stored */
        uint64_t stored;  /* where this end receives: events ever stored */
        uint64_t lost;    /* ever, in either direction */
        char refusal[CAT_LINK_TEXT_SIZE]; /* why the stream waits; empty = it does not */
    } streams[CAT_LINK_ROUTES_MAX];
};
/* Also for a site that never connected. */
void cat_links_status(struct cat_links *links, const char *peer,
                      struct cat_link_status *ret_status);
/* At a site: the events of a stream that goes up which the centre has neither stored nor counted as
 * lost. Unlike the backlog, that includes removed ones. */
uint64_t cat_links_unsettled(struct cat_links *links, struct chassis_view stream);
/* At a site: a stream that no longer goes up, and how many of its events the centre lacks. NULL if
 * there is none. After a week the change counts as intended. */
const char *cat_links_uncopied(struct cat_links *links, uint64_t *ret_events);
/* As the members of the status, but cheaper. */
bool cat_links_connected(struct cat_links *links, const char *peer, uint64_t *ret_heard_ns);

#endif
