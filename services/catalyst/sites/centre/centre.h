/* The sites of a centre, for one term: their classes, keys, records, reports and calls.
 *
 * Invariants:
 *  - A change takes effect when it is accepted. Its `done` runs later, when it is durable.
 *  - A link acts only as the site of its key, and gets only the streams and records of that site.
 *  - What sites report is saved late, and at a bounded rate.
 * Threads: the loop. Ownership: a site or a class is borrowed until the loop iteration ends.
 */
#ifndef CAT_SITES_CENTRE_CENTRE_H
#define CAT_SITES_CENTRE_CENTRE_H

#include "catalyst/sites/centre/model.h"

enum { CAT_SITE_CALL_BYTES_MAX = 256 << 10 };

struct chassis_client;
struct cat_centre;
struct cat_centre_options {
    struct cat_broker *broker;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    struct chassis_client *blueprint; /* NULL = no records are copied */
    bool listens;                     /* false = there are no links */
    size_t memory_max;                /* as in struct cat_links_options */
};
int cat_centre_open(const struct cat_centre_options *options, struct cat_centre **ret_centre,
                    struct chassis_error *err);
/* Before the broker closes. Calls to sites fail. `closed` runs later. */
void cat_centre_close(struct cat_centre *centre, void (*closed)(void *data), void *data);
struct cat_links *cat_centre_links(struct cat_centre *centre); /* NULL unless it listens */

/* ---- changes. After an error `done` does not run. ---- */

int cat_centre_set_class(struct cat_centre *centre, const struct cat_site_class *wanted,
                         cat_done_cb done, void *data, struct chassis_error *err);
/* `settings` are as in link/settings.h; empty = none. They take effect when they are durable. */
int cat_centre_set_stream(struct cat_centre *centre, const char *class_name, const char *stream,
                          struct chassis_view settings, cat_done_cb done, void *data,
                          struct chassis_error *err);
int cat_centre_remove_class(struct cat_centre *centre, const char *name, cat_done_cb done,
                            void *data, struct chassis_error *err);
/* A site that exists gets a new key, and keeps its class if `class_name` is empty. */
int cat_centre_add(struct cat_centre *centre, const char *name, const char *class_name,
                   cat_done_cb done, void *data, struct chassis_error *err);
/* The same with a key that this centre has made before. */
int cat_centre_admit(struct cat_centre *centre, const struct cat_site_identity *identity,
                     const char *class_name, cat_done_cb done, void *data,
                     struct chassis_error *err);
int cat_centre_move(struct cat_centre *centre, const char *name, const char *class_name,
                    cat_done_cb done, void *data, struct chassis_error *err);
int cat_centre_remove(struct cat_centre *centre, const char *name, cat_done_cb done, void *data,
                      struct chassis_error *err);

/* ---- looking ---- */

/* How far the copying of records has come on a site's present link. */
struct cat_site_copying {
    bool heard; /* the site has said what it has */
    uint64_t hash, offer;
    uint64_t *missing; /* of `offer` */
    size_t n_missing;
    char *problem;
    uint64_t offered, filled; /* the hash that was last sent without and with records */
    uint64_t refused;         /* the hash of the refusal that was sent after them; 0 = none */
    size_t bytes;             /* of the records that were sent and are not answered */
};

struct cat_site {
    struct cat_site_identity identity;
    struct cat_site_class *class;
    struct cat_site_facts facts;
    /* Private to the centre. */
    struct cat_site_copying copying;
    uint64_t wanted, wanted_version; /* the hash of its records; 0 = not computed, or too many */
    uint64_t gist;                   /* a hash of what matters in its report */
    unsigned deployment;             /* its state; 0 = none */
    char environment[CAT_SITE_NAME_MAX + 1]; /* of its last update; empty = it has had none */
    uint64_t update;
    bool unsaved;
    uint64_t saved_ns; /* 0 = not in this term */
    struct chassis_list calls;
};

/* Both are sorted by name. */
struct cat_site_class *const *cat_centre_classes(const struct cat_centre *centre, size_t *ret_n);
struct cat_site *const *cat_centre_sites(const struct cat_centre *centre, size_t *ret_n);
/* The index of the first site whose name is `name` or follows it. */
size_t cat_centre_seek(const struct cat_centre *centre, const char *name);
/* NULL with CHASSIS_NOT_FOUND. */
struct cat_site *cat_centre_site(const struct cat_centre *centre, const char *name,
                                 struct chassis_error *err);
struct cat_site_class *cat_centre_class(const struct cat_centre *centre, const char *name,
                                        struct chassis_error *err);
/* Brings the site's facts up to date. Without this they are at most 20 s old. */
void cat_centre_refresh(struct cat_centre *centre, struct cat_site *site,
                        struct cat_link_status *ret_link);
uint64_t cat_centre_now_ms(const struct cat_centre *centre);

enum { CAT_ROLLOUTS_MAX = 64 };
struct cat_rollout { /* the sites whose last update is the same */
    const char *environment, *state;
    uint64_t number;
    uint32_t sites;
};
/* By environment, the newest first. Returns how many there are. */
size_t cat_centre_rollouts(const struct cat_centre *centre,
                           struct cat_rollout ret_rollouts[CAT_ROLLOUTS_MAX]);

/* A void key with which a board has passed the handshake in the last 15 minutes. */
struct cat_refused_key {
    struct cat_site_identity identity;
    uint64_t since_ms;
    uint64_t last_ns; /* as chassis_now_ns */
};
/* In the order of their first attempts; at most 1,000. */
const struct cat_refused_key *cat_centre_refused(struct cat_centre *centre, size_t *ret_n);

/* ---- calls ---- */

/* The caller's memory until `done`. The texts are borrowed by the start only. */
struct cat_site_call {
    const char *service, *method, *json;
    uint32_t timeout_ms;
    /* Runs once, with the response or an error. */
    void (*done)(struct cat_site_call *call, const char *json, const struct chassis_error *err);
    struct cat_centre *centre; /* private from here on */
    const struct cat_site *site;
    uint64_t id;
    struct chassis_list link;
    struct chassis_timer timer;
};
/* After an error `done` does not run. */
int cat_site_call_start(struct cat_centre *centre, const char *site, struct cat_site_call *call,
                        struct chassis_error *err);
/* `done` runs at once with this error. The site cancels the call. */
void cat_site_call_fail(struct cat_site_call *call, int code, const char *text);

#endif
