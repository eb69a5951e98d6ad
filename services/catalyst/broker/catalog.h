/* The catalog: everything Catalyst knows beside the events, as rows of a durable table.
 *
 * A row is (kind, key) → bytes. Changes are appended to one journal stream (CAT_CATALOG_STREAM) and
 * applied in order; on open the stream is read from its beginning. When most of it is overwritten the
 * live rows are appended again in slices and the old part is trimmed, so it stays small.
 *
 * Kinds: 1 stream configuration (key: name), 2 stream floor (key: number), 3 group configuration
 * (key: stream number, name), 4 consumer state (key: group number), 5 counters, 6 device (key: name),
 * 7 where a stream ended when the marks of devices were saved (key: number), 8 epochs of a stream (key:
 * number), 9 fingerprints of removed events (key: number, sequence), 10 their secret key,
 * 11 the name under which a cluster claims streams in other engines, 12 a stream has dead letters of
 * another (key: both names), 13 site (key: name), 14 class of sites (key: name), 15 how far a stream
 * was copied from or to a peer (key: both names), 16 as 7 for the marks of sites, 17 small rows
 * of sites and classes (the key says which), 18 what a site has reported (key: name), 19 the centre's records for this
 * site.
 *
 * Invariants: `done` runs in order, when the change is synced; memory shows a change only then; a row
 * of a newer format version is refused naming both versions.
 * Threads: the loop. Ownership: rows are copied.
 */
#ifndef CAT_BROKER_CATALOG_H
#define CAT_BROKER_CATALOG_H

#include <chassis/log.h>

#include "streams/streams.h"

enum { CAT_CATALOG_STREAM = 1, CAT_LOG_STREAM = 2 /* of consensus */, CAT_FIRST_STREAM = 16 };
enum cat_row_kind {
    CAT_ROW_STREAM = 1,
    CAT_ROW_FLOOR = 2,
    CAT_ROW_GROUP = 3,
    CAT_ROW_STATE = 4,
    CAT_ROW_COUNTER = 5,
    CAT_ROW_DEVICE = 6,
    CAT_ROW_DEVICE_CHECKPOINT = 7,
    CAT_ROW_EPOCHS = 8,
    CAT_ROW_FINGERPRINTS = 9,
    CAT_ROW_DEDUPE_KEY = 10,
    CAT_ROW_ENGINES_OWNER = 11,
    CAT_ROW_ORIGIN = 12,
    CAT_ROW_SITE = 13,
    CAT_ROW_SITE_CLASS = 14,
    CAT_ROW_SITE_FLOW = 15,
    CAT_ROW_SITE_CHECKPOINT = 16,
    CAT_ROW_SITE_ROUTES = 17,
    CAT_ROW_SITE_STATE = 18,
    CAT_ROW_SITE_RECORDS = 19,
    CAT_ROW_LEASES = 24, /* of a group's members (key: group number) */
};

struct cat_catalog;

struct cat_change {
    enum cat_row_kind kind;
    struct chassis_view key;
    struct chassis_view value; /* data NULL = delete the row */
};
/* Caller's memory until `done`. */
struct cat_commit {
    void (*done)(struct cat_commit *commit);
    /* In `done`: 0, or CHASSIS_OUTCOME_UNKNOWN if the node has stopped leading. The next leader may
     * have the change or not, so nothing may be applied or undone. */
    int status;
    /* May be NULL. As in struct chassis_streams_append. */
    void (*blocked)(struct cat_commit *commit, const struct chassis_error *err);
    struct cat_commit *next;              /* the caller's, to keep it in a list */
    struct chassis_streams_append append; /* private to the catalog from here on */
    struct cat_catalog *catalog;
    struct chassis_buf payload;
};

/* The error of a commit whose status is not 0. Returns that status. */
int cat_commit_error(const struct cat_commit *commit, struct chassis_error *err);

struct cat_catalog *cat_catalog_new(struct chassis_streams *streams, struct chassis_logger *log);
/* Reads about a megabyte. Returns 1 while there is more, 0 when the catalog may be used.
 * CHASSIS_UNAVAILABLE, only in a cluster: a record is being repaired, so call again later. */
int cat_catalog_load(struct cat_catalog *catalog, struct chassis_error *err);
/* The node has stopped leading: commits are refused with CHASSIS_NOT_LEADER from now on. */
void cat_catalog_depose(struct cat_catalog *catalog);
/* No commit may be pending, unless the journal was abandoned. NULL is fine. */
void cat_catalog_close(struct cat_catalog *catalog);
/* Commits that are not done yet, the catalog's own copying included. */
uint32_t cat_catalog_under_way(const struct cat_catalog *catalog);
/* `idle` runs whenever the last pending commit completes. */
void cat_catalog_on_idle(struct cat_catalog *catalog, void (*idle)(void *data), void *data);
/* `save` runs before a commit that removes events. Its commits go first, even on a full disk. */
enum cat_saver { CAT_SAVER_DEVICES, CAT_SAVER_SITES, CAT_SAVERS };
void cat_catalog_before_removal(struct cat_catalog *catalog, enum cat_saver who,
                                void (*save)(void *data), void *data);
/* Commits all changes or none, as one record. CHASSIS_NO_SPACE, CHASSIS_BUSY: none. */
int cat_catalog_commit(struct cat_catalog *catalog, const struct cat_change *changes, size_t n,
                       struct cat_commit *commit, struct chassis_error *err);
/* For the refusal of a change while another is pending: appends the full disks that hold that one up, if
 * there are any. Returns the refusal's code. */
int cat_catalog_explain_wait(struct cat_catalog *catalog, struct chassis_error *err);
/* Appends the way out to the journal's refusal for space. Returns CHASSIS_NO_SPACE. */
int cat_advise_on_full_disk(const struct chassis_streams *streams, struct chassis_error *err);
/* While set, commits are taken on a nearly full disk too. */
void cat_catalog_set_urgent(struct cat_catalog *catalog, bool urgent);
/* Durable rows. CHASSIS_NOT_FOUND. The value is borrowed until the next change of the row. */
int cat_catalog_get(struct cat_catalog *catalog, enum cat_row_kind kind, struct chassis_view key,
                    struct chassis_view *ret_value);
/* Reads a row that holds one number (codec.h). Without such a row *value stays as it is. */
int cat_catalog_number(struct cat_catalog *catalog, enum cat_row_kind kind, uint32_t number,
                       uint64_t *value, struct chassis_error *err);
/* Visits rows in the order they were written. `each` returns non-zero to stop; it must not
 * commit. */
void cat_catalog_each(struct cat_catalog *catalog, enum cat_row_kind kind,
                      int (*each)(void *data, struct chassis_view key, struct chassis_view value),
                      void *data);
/* The rows of one kind, to be loaded in slices. They must not be changed or deleted meanwhile. */
enum { CAT_SLICE_ROWS = 256 }; /* some milliseconds */
struct cat_rows {
    struct chassis_buf views; /* key, value, key …; freed after the last */
    size_t at;
};
void cat_catalog_rows(struct cat_catalog *catalog, enum cat_row_kind kind,
                      struct cat_rows *ret_rows);
bool cat_rows_next(struct cat_rows *rows, struct chassis_view *ret_key,
                   struct chassis_view *ret_value);
/* Appends "stream 'NAME'" if the catalog in the journal of a stopped node has this number. */
void cat_catalog_name_stream(struct chassis_journal *journal, uint32_t number,
                             struct chassis_buf *out);
/* The catalog of a broker, for groups. */
struct cat_broker;
struct cat_catalog *cat_broker_catalog(struct cat_broker *broker);

#endif
