/* What the files of this folder share. */
#ifndef CAT_SITES_SITE_INTERNAL_H
#define CAT_SITES_SITE_INTERNAL_H

#include <stdio.h>
#include <stdlib.h>

#include <chassis/message.h>

#include "base/assert.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/sites/records.h"
#include "catalyst/sites/site/site.h"
#include "draft/site/v1/messages.chassis.h"
#include "platform/blueprint.h"
#include "rpc/client/session.h"

#define SITE(name)      Draft__Site__V1__##name
#define SITE_INIT(name) DRAFT__SITE__V1__##name##__INIT
#define UNCONST(text)   ((char *)(uintptr_t)(text))

enum { CAT_LOCAL_CALL_MS = 5000 };

/* One comparison of the set with Blueprint. */
struct cat_copies_pass {
    struct chassis_arena arena;
    uint64_t revision;            /* of Blueprint, at the beginning */
    SITE(CopiedRecords) * listed; /* as copied; NULL = none are */
    uint64_t list_revision;
    size_t next; /* the record that is being read */
    bool differs[CAT_RECORDS_MAX];
    uint64_t undone;
    const char *undone_key;
    bool deletions_left;
};

struct cat_copies {
    struct cat_record_set set; /* owned */
    uint64_t hash;             /* of it; 0 = the centre has sent none yet */
    uint64_t stored, storing;  /* the hash of the set in the catalog; of a pending commit, or 0 */
    struct cat_commit commit;
    uint64_t offer, missing[CAT_RECORDS_MAX];
    size_t n_missing;

    struct session session;
    struct cat_copies_pass pass;
    bool applied;
    uint64_t checked; /* the revision at which Blueprint had the set; 0 = none */
    char problem[CHASSIS_ERROR_TEXT_MAX];
    char refusal[CAT_LINK_TEXT_SIZE]; /* why the centre sends none, as said on this link */
    uint64_t undone, undone_ns;
    char undone_key[256];
    bool untold; /* the centre lacks some of this */
};

struct survey_report;
typedef void (*cat_findings_cb)(struct cat_own_site *s, const struct survey_report *report);

struct cat_reports {
    struct session session;
    struct chassis_arena arena;
    SITE(Report) report; /* that is being made */
    bool first;          /* none was sent on this link */
    bool draining;       /* the first had a backlog, and the next goes when that is gone */
    uint64_t due_ns;
    uint64_t gist, disk_free_bytes; /* of the last one sent */
    int64_t offset_ms;
    /* Of the report that is being made. */
    const SITE(LastDeployment) * update; /* as its file has it; may be NULL */
    cat_findings_cb on_findings;         /* while it waits for them */
    size_t n_findings;                   /* its last problems */
    uint64_t findings_gist;
};

struct cat_own_site {
    struct cat_own_site_options options;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    struct cat_links *links;
    struct cat_dialer *dialer;
    bool connected;
    char boot_id[37];
    uint64_t stream_bytes_max;               /* of a stream that the site creates */
    struct cat_class_streams *class_streams; /* NULL = this link has brought no settings */
    struct cat_copies copies;
    struct cat_reports reports;
    struct cat_findings *findings; /* from the first report on */
    struct chassis_list tunnels, calls;
    size_t n_calls;                  /* without the cancelled ones */
    struct chassis_fetcher *fetcher; /* from the first call on */
    uint32_t holds;                  /* the close waits for them */
    struct chassis_task task;
    void (*closed)(void *data); /* not NULL = closing */
    void *closed_data;
};

static inline void cat_own_site_release(void *site)
{
    struct cat_own_site *s = site;
    if (--s->holds == 0 && s->closed != NULL) {
        chassis_defer(s->loop, &s->task);
    }
}

static inline int cat_own_site_send(struct cat_own_site *s, enum cat_link_kind kind,
                                    const void *message)
{
    struct chassis_buf bytes = {0};
    chassis_encode(message, &bytes);
    int rc = cat_links_send(s->links, CAT_LINK_CENTRE, kind, chassis_buf_view(&bytes), NULL);
    chassis_buf_fini(&bytes);
    return rc;
}

/* The value of a process's metadata; "" without one. */
static inline const char *cat_process_metadata(const SD(Process) * process, const char *key)
{
    for (size_t i = 0; i < process->n_metadata; i++) {
        if (strcmp(process->metadata[i]->key, key) == 0) {
            return process->metadata[i]->value;
        }
    }
    return "";
}

/* copies.c: which records the site should have */
int cat_copies_load(struct cat_own_site *s, struct chassis_error *err);
void cat_copies_take(struct cat_own_site *s, struct chassis_view records);
/* Begins to commit the set. The session starts again when that is done. */
int cat_copies_store(struct cat_own_site *s, struct chassis_error *err);
/* Sends their state to the centre. */
void cat_copies_tell(struct cat_own_site *s);

/* findings.c. `done` runs later, unless `on_findings` has been cleared by then. */
int cat_findings_ask(struct cat_own_site *s, cat_findings_cb done, struct chassis_error *err);
void cat_findings_free(struct cat_findings *f); /* when nothing holds the site; NULL is fine */

/* apply.c: making Blueprint have them */
void cat_copies_start(struct cat_own_site *s);
void cat_copies_stop(struct cat_own_site *s);

/* report.c: while there is a link */
void cat_reports_start(struct cat_own_site *s);
void cat_reports_stop(struct cat_own_site *s);

/* trim.c */
void cat_own_site_trim(struct cat_own_site *s, const struct cat_stream_info *stream,
                       uint64_t confirmed);
/* For discard-confirmed. `periodic` also frees a little, if a large event may be waiting for that. */
void cat_own_site_make_room(struct cat_own_site *s, const struct cat_stream_info *stream,
                            uint64_t confirmed, bool periodic);

/* streams.c */
void cat_class_streams_add(void *site, struct chassis_view stream, struct chassis_view settings);
/* The link's callback: the centre has the events up to `confirmed`. */
void cat_class_streams_confirmed(void *site, const struct cat_stream_info *stream,
                                 uint64_t confirmed);
void cat_class_streams_stop(struct cat_own_site *s);

/* tunnels.c */
void cat_tunnels_accept(void *site, struct cat_tunnel *tunnel, const char *name);
void cat_tunnels_stop(struct cat_own_site *s);

/* calls.c */
void cat_calls_take(struct cat_own_site *s, struct chassis_view call);
/* The link has ended. On the next one the same ids may mean other calls. */
void cat_calls_cancel(struct cat_own_site *s);
void cat_calls_stop(struct cat_own_site *s);

#endif
