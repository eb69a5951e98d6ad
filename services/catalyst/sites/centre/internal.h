/* What the files of this folder share. */
#ifndef CAT_SITES_CENTRE_INTERNAL_H
#define CAT_SITES_CENTRE_INTERNAL_H

#include <stdio.h>
#include <stdlib.h>

#include <chassis/metrics.h>

#include "base/array.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/sites/centre/centre.h"
#include "catalyst/sites/centre/feed.h"

enum { CAT_DEPLOYMENT_STATES = 7 };
extern const char *const cat_deployment_states[CAT_DEPLOYMENT_STATES];

struct cat_centre {
    struct cat_centre_options options;
    struct cat_links *links;
    struct cat_feed *feed; /* NULL without Blueprint */
    struct cat_site_class **classes;
    size_t n_classes, classes_cap;
    struct cat_site **sites;
    size_t n_sites, sites_cap;
    struct cat_refused_key *refused;
    size_t n_refused, refused_cap;
    size_t cursor; /* the next site that a tick refreshes */
    uint64_t opened_ns, last_call;
    size_t copying_bytes; /* of all sites */
    bool copying_waits;   /* some site does, because those are too many */
    struct chassis_timer tick, copy;
    uint32_t holds; /* the close waits for them */
    struct chassis_task task;
    void (*closed)(void *data); /* not NULL = closing */
    void *closed_data;
};

/* Replaces a text that is owned. NULL or "" leaves none. */
static inline void cat_site_set_text(char **slot, const char *text)
{
    free(*slot);
    *slot = NULL;
    if (text != NULL && text[0] != '\0') {
        size_t size = strlen(text) + 1;
        *slot = memcpy(chassis_base_alloc(size), text, size);
    }
}

/* table.c: sites and classes in memory */
struct cat_site_class *cat_centre_new_class(struct cat_centre *c,
                                            const struct cat_site_class *from);
void cat_centre_free_class(struct cat_centre *c, struct cat_site_class *class);
struct cat_site *cat_centre_new_site(struct cat_centre *c, const char *name,
                                     struct cat_site_class *class);
void cat_centre_free_site(struct cat_centre *c, struct cat_site *site);
void cat_centre_release(struct cat_centre *c);

/* save.c */
int cat_centre_load(struct cat_centre *c, struct chassis_error *err);
/* A change that the close waits for. `done` may be NULL. It runs after the commit and after
 * each part that was added. */
struct cat_centre_change;
struct cat_centre_change *cat_centre_commit(struct cat_centre *c, const struct cat_change *rows,
                                            size_t n, cat_done_cb done, void *data,
                                            struct chassis_error *err);
/* The change also waits for a call of the result, with the change as its data. */
cat_done_cb cat_centre_change_add_part(struct cat_centre_change *change);
/* Saves the states that are due, of `n` sites from `first` on, as one commit of bounded size. */
void cat_centre_save_states(struct cat_centre *c, size_t first, size_t n);

/* streams.c: commits the row of a class, and deletes the settings of the streams that it drops. `old`
 * is NULL for a new class, and `wanted` for a removal. */
struct cat_centre_change *
cat_centre_commit_class(struct cat_centre *c, const struct cat_change *row,
                        const struct cat_site_class *old, const struct cat_site_class *wanted,
                        cat_done_cb done, void *data, struct chassis_error *err);

/* refused.c */
bool cat_centre_is_valid(const struct cat_centre *c, const struct cat_site_identity *identity);
void cat_centre_note_refused(struct cat_centre *c, const struct cat_site_identity *identity);

/* notices.c */
/* Keeps the report, and takes the site's facts from it. False if it is malformed. */
bool cat_site_take_report(struct cat_site *site, struct chassis_view report);
void cat_site_take_notice(struct cat_centre *c, struct cat_site *site, struct chassis_view bytes);

/* copying.c */
/* Judges the site's records, and sends what is due. */
void cat_site_copy_records(struct cat_centre *c, struct cat_site *site);
/* The same for all sites, soon. */
void cat_centre_copy_records(void *centre);
/* The site has answered, so what was sent counts no more. */
void cat_site_copying_answered(struct cat_centre *c, struct cat_site *site);
void cat_site_copying_reset(struct cat_centre *c, struct cat_site *site);

/* calls.c */
void cat_site_take_answer(struct cat_site *site, struct chassis_view bytes);
void cat_site_fail_calls(struct cat_site *site, const char *why);

/* watch.c */
/* Of a site with a link: it was seen when its last byte arrived. */
void cat_centre_note_seen(struct cat_centre *c, struct cat_site *site);
/* Starts the ticks if there are sites. */
void cat_centre_watch(struct cat_centre *c);
void cat_centre_unwatch(struct cat_centre *c);

#endif
