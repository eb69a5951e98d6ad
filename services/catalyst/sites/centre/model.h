/* Classes and sites at a centre: their rows, their rules, and what is wrong with a site. It is pure.
 *
 * Threads: one owner. Times are in milliseconds since 1970; 0 = never.
 */
#ifndef CAT_SITES_CENTRE_MODEL_H
#define CAT_SITES_CENTRE_MODEL_H

#include "catalyst/sites/file.h"
#include "catalyst/sites/records.h"

#define CAT_SITE_TEXT_KIND "type.googleapis.com/core.registry.key_value.v1.Value"

enum {
    CAT_SITES_MAX = 10000,
    CAT_SITE_CLASSES_MAX = 256,
    CAT_SITE_KIND_MAX = 255, /* bytes */
    CAT_SITE_NOTICE_MAX = 16 << 10,
    CAT_SITE_BEHIND_EVENTS = 1000,
    CAT_SITE_REASON_SIZE = 400,
};

/* ---- classes ---- */

struct cat_site_class {
    struct cat_link_routes routes; /* with its name */
    char kinds[CAT_RECORD_KINDS_MAX][CAT_SITE_KIND_MAX + 1];
    size_t n_kinds;
    uint64_t silence_ms;
    uint32_t n_sites;
};

/* A class is built from zeroed memory by these, in this order. Errors name the limit. */
int cat_site_class_add_stream(struct cat_site_class *c, struct chassis_view stream, bool up,
                              struct chassis_error *err);
int cat_site_class_add_kind(struct cat_site_class *c, struct chassis_view kind,
                            struct chassis_error *err);
/* Gives the defaults to what is missing. */
int cat_site_class_finish(struct cat_site_class *c, const char *name, uint64_t silence_ms,
                          struct chassis_error *err);
/* Refuses a stream that goes up in one class and down in the other. Through it, a site could send
 * events to other sites. */
int cat_site_class_check_against(const struct cat_site_class *c, const struct cat_site_class *other,
                                 struct chassis_error *err);
bool cat_site_class_same_routes(const struct cat_site_class *a, const struct cat_site_class *b);

void cat_site_class_encode(const struct cat_site_class *c, struct chassis_buf *out);
int cat_site_class_decode(const char *name, struct chassis_view row, struct cat_site_class *ret_c,
                          struct chassis_error *err);

/* ---- sites. The key of both rows is the name. ---- */

#define CAT_SITE_ROW(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(class_name, TEXT, 1, CAT_SITE_NAME_MAX)                                                  \
    FIELD(key_id, U64, 1, 0)                                                                       \
    FIELD(added_ms, U64, 1, 0)
RECORD_DEFINE(cat_site_row, 0, "the row of a site", CAT_SITE_ROW);

/* What the centre has heard. It is saved late, so it may be out of date after a crash. */
#define CAT_SITE_STATE(FIELD, RECORD, LIST, LOCAL)                                                 \
    FIELD(seen_ms, U64, 1, 0)                                                                      \
    FIELD(silent, BOOL, 1, 0)                                                                      \
    FIELD(lost, U64, 1, 0)                                                                         \
    FIELD(lost_ms, U64, 1, 0)      /* when `lost` last rose */                                     \
    FIELD(records_hash, U64, 1, 0) /* of the set that its Blueprint has */                         \
    FIELD(report_ms, U64, 1, 0)                                                                    \
    FIELD(report, BYTES, 1, CAT_SITE_NOTICE_MAX) /* a draft.site.v1.Report */
RECORD_DEFINE(cat_site_state, 0, "the state of a site", CAT_SITE_STATE);

enum cat_site_health {
    CAT_SITE_HEALTHY,
    CAT_SITE_UNHEALTHY,
    CAT_SITE_AWAY,
    CAT_SITE_SILENT,
    CAT_SITE_UNSEEN,
    CAT_SITE_HEALTHS,
};
extern const char *const cat_site_healths[CAT_SITE_HEALTHS];

enum cat_site_finding {
    CAT_FINDING_UNSEEN,
    CAT_FINDING_SILENT,
    CAT_FINDING_UNHEALTHY,
    CAT_FINDING_BEHIND,
    CAT_FINDING_LOST,
    CAT_FINDING_TWICE,
    CAT_FINDING_CHANGED,
    CAT_SITE_FINDINGS,
};
extern const char *const cat_site_findings[CAT_SITE_FINDINGS];

enum cat_site_records {
    CAT_RECORDS_UNKNOWN,
    CAT_RECORDS_CURRENT,
    CAT_RECORDS_PENDING,
    CAT_RECORDS_FAILING,
};
extern const char *const cat_site_records_states[];

/* What a site is judged by. The texts are NULL if there is nothing to say. */
struct cat_site_facts {
    struct cat_site_state state;
    uint64_t added_ms;
    bool connected;
    bool mute; /* it has a link, but that has been silent for as long as its class allows */
    uint64_t up, down;
    enum cat_site_records records;
    char *problems, *refusal, *records_problem;
    uint64_t backlog_ms, pending_ms; /* since when it has a large backlog; pending records */
    char *twice_address;
    uint64_t twice_ms;
    char *undone_key;
    uint64_t undone, undone_ms;
};

/* Updates what depends on how long something has lasted. `listening_ms` is the time for which this
 * node has taken links. */
void cat_site_age(struct cat_site_facts *f, uint64_t silence_ms, uint64_t now_ms,
                  uint64_t listening_ms);
enum cat_site_health cat_site_health(const struct cat_site_facts *f);
/* Whether the site has this finding, and since when (0 = not known). `ret_reason` may be NULL. */
bool cat_site_judge(const struct cat_site_facts *f, enum cat_site_finding finding,
                    uint64_t silence_ms, uint64_t now_ms, uint64_t *ret_since_ms,
                    char ret_reason[CAT_SITE_REASON_SIZE]);

#endif
