#include "catalyst/sites/centre/model.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/utf8.h"
#include "base/view.h"
#include "catalyst/broker/codec.h"

#define MINUTE_MS UINT64_C(60000)
#define HOUR_MS   (60 * MINUTE_MS)
#define DAY_MS    (24 * HOUR_MS)
#define RETURN_MS (3 * MINUTE_MS) /* in which a site that runs dials a centre that is back */

const char *const cat_site_healths[CAT_SITE_HEALTHS] = {"healthy", "unhealthy", "away", "silent",
                                                        "unseen"};
const char *const cat_site_findings[CAT_SITE_FINDINGS] = {"unseen", "silent", "unhealthy", "behind",
                                                          "lost",   "twice",  "changed"};
const char *const cat_site_records_states[] = {"unknown", "current", "pending", "failing"};

/* ---- classes ---- */

static const struct cat_link_route *find_route(const struct cat_site_class *c,
                                               struct chassis_view stream)
{
    for (uint32_t i = 0; i < c->routes.n; i++) {
        if (chassis_view_is(stream, c->routes.list[i].stream)) {
            return &c->routes.list[i];
        }
    }
    return NULL;
}

int cat_site_class_add_stream(struct cat_site_class *c, struct chassis_view stream, bool up,
                              struct chassis_error *err)
{
    int rc = cat_name_check(up ? "up" : "down", stream, err);
    if (rc != 0) {
        return rc;
    }
    const struct cat_link_route *same = find_route(c, stream);
    if (same != NULL) {
        return same->up == up
                   ? 0
                   : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                       "stream '%s' cannot go both up and down", same->stream);
    }
    if (c->routes.n == CAT_LINK_ROUTES_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a class has at most %d streams",
                                 CAT_LINK_ROUTES_MAX);
    }
    struct cat_link_route *route = &c->routes.list[c->routes.n++];
    snprintf(route->stream, sizeof route->stream, "%.*s", CHASSIS_VIEW_ARG(stream));
    route->up = up;
    return 0;
}

int cat_site_class_add_kind(struct cat_site_class *c, struct chassis_view kind,
                            struct chassis_error *err)
{
    if (kind.len == 0 || kind.len > CAT_SITE_KIND_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a kind has 1 to %d bytes",
                                 CAT_SITE_KIND_MAX);
    }
    if (chassis_view_starts_with(kind, chassis_view_str("type.googleapis.com/draft."))) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "kind '%.*s' is the platform's own, and is not copied",
                                 CHASSIS_VIEW_ARG(kind));
    }
    for (size_t i = 0; i < c->n_kinds; i++) {
        if (chassis_view_is(kind, c->kinds[i])) {
            return 0;
        }
    }
    if (c->n_kinds == CAT_RECORD_KINDS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a class has at most %d kinds",
                                 CAT_RECORD_KINDS_MAX);
    }
    snprintf(c->kinds[c->n_kinds++], sizeof c->kinds[0], "%.*s", CHASSIS_VIEW_ARG(kind));
    return 0;
}

int cat_site_class_finish(struct cat_site_class *c, const char *name, uint64_t silence_ms,
                          struct chassis_error *err)
{
    int rc = cat_site_name_check("class", name, err);
    if (rc != 0) {
        return rc;
    }
    if (silence_ms != 0 && (silence_ms < 1000 || silence_ms > 366 * DAY_MS)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the silence must be from 1 s to 366 days");
    }
    strcpy(c->routes.class_name, name);
    c->silence_ms = silence_ms != 0 ? silence_ms : 15 * MINUTE_MS;
    return c->n_kinds == 0 ? cat_site_class_add_kind(c, chassis_view_str(CAT_SITE_TEXT_KIND), err)
                           : 0;
}

int cat_site_class_check_against(const struct cat_site_class *c, const struct cat_site_class *other,
                                 struct chassis_error *err)
{
    for (uint32_t i = 0; i < c->routes.n; i++) {
        const struct cat_link_route *same =
            find_route(other, chassis_view_str(c->routes.list[i].stream));
        if (same != NULL && same->up != c->routes.list[i].up) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "stream '%s' goes %s in class '%s', and cannot go both ways",
                                     same->stream, same->up ? "up" : "down",
                                     other->routes.class_name);
        }
    }
    return 0;
}

bool cat_site_class_same_routes(const struct cat_site_class *a, const struct cat_site_class *b)
{
    for (uint32_t i = 0; i < a->routes.n; i++) {
        const struct cat_link_route *same =
            find_route(b, chassis_view_str(a->routes.list[i].stream));
        if (same == NULL || same->up != a->routes.list[i].up) {
            return false;
        }
    }
    return a->routes.n == b->routes.n;
}

#define CLASS_STREAM(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(name, TEXT, 1, CAT_NAME_MAX)                                                             \
    FIELD(up, BOOL, 1, 0)
RECORD_DEFINE(class_stream, 0, "a stream of a class", CLASS_STREAM);
#define CLASS_KIND(FIELD, RECORD, LIST, LOCAL) FIELD(url, TEXT, 1, CAT_SITE_KIND_MAX)
RECORD_DEFINE(class_kind, 0, "a kind of a class", CLASS_KIND);
#define CLASS_ROW(FIELD, RECORD, LIST, LOCAL)                                                      \
    LIST(streams, class_stream, 1, CAT_LINK_ROUTES_MAX)                                            \
    LIST(kinds, class_kind, 1, CAT_RECORD_KINDS_MAX)                                               \
    FIELD(silence_ms, U64, 1, 0)
RECORD_DEFINE(class_row, 0, "the row of a class of sites", CLASS_ROW);

void cat_site_class_encode(const struct cat_site_class *c, struct chassis_buf *out)
{
    struct class_stream streams[CAT_LINK_ROUTES_MAX];
    struct class_kind kinds[CAT_RECORD_KINDS_MAX];
    for (uint32_t i = 0; i < c->routes.n; i++) {
        streams[i] =
            (struct class_stream){chassis_view_str(c->routes.list[i].stream), c->routes.list[i].up};
    }
    for (size_t i = 0; i < c->n_kinds; i++) {
        kinds[i].url = chassis_view_str(c->kinds[i]);
    }
    const struct class_row row = {{streams, c->routes.n}, {kinds, c->n_kinds}, c->silence_ms};
    cat_row_encode(&class_row_layout, &row, out);
}

int cat_site_class_decode(const char *name, struct chassis_view bytes, struct cat_site_class *ret_c,
                          struct chassis_error *err)
{
    _Alignas(16) uint8_t room[1024];
    struct cat_site_class c = {0};
    struct class_row row = {0};
    int rc = cat_row_decode(&class_row_layout, bytes, room, sizeof room, &row, err);
    const struct class_stream *streams = row.streams.items;
    const struct class_kind *kinds = row.kinds.items;
    for (size_t i = 0; rc == 0 && i < row.streams.n; i++) {
        rc = cat_site_class_add_stream(&c, streams[i].name, streams[i].up, err);
    }
    for (size_t i = 0; rc == 0 && i < row.kinds.n; i++) {
        rc = cat_site_class_add_kind(&c, kinds[i].url, err);
    }
    if (rc != 0) {
        return rc;
    }
    rc = cat_site_class_finish(&c, name, row.silence_ms, err);
    if (rc == 0) {
        *ret_c = c;
    }
    return rc;
}

/* ---- sites ---- */

static bool has_lasted(uint64_t since_ms, uint64_t now_ms, uint64_t duration_ms)
{
    return since_ms != 0 && now_ms >= since_ms && now_ms - since_ms >= duration_ms;
}

static bool is_recent(uint64_t then_ms, uint64_t now_ms, uint64_t duration_ms)
{
    return then_ms != 0 && !has_lasted(then_ms, now_ms, duration_ms);
}

static void track(uint64_t *since_ms, bool holds, uint64_t now_ms)
{
    if (!holds || *since_ms == 0 || *since_ms > now_ms) {
        *since_ms = holds ? now_ms : 0;
    }
}

/* A new leader's `seen_ms` may be an hour old, so sites get some time to return to it. A time ahead
 * of the clock is taken back, or it would hide a silence. */
void cat_site_age(struct cat_site_facts *f, uint64_t silence_ms, uint64_t now_ms,
                  uint64_t listening_ms)
{
    struct cat_site_state *s = &f->state;
    if (s->seen_ms > now_ms) {
        s->seen_ms = now_ms;
    }
    bool could_return = listening_ms >= (silence_ms < RETURN_MS ? silence_ms : RETURN_MS);
    s->silent = f->connected
                    ? f->mute
                    : has_lasted(s->seen_ms, now_ms, silence_ms) && (s->silent || could_return);
    track(&f->backlog_ms, f->up >= CAT_SITE_BEHIND_EVENTS || f->down >= CAT_SITE_BEHIND_EVENTS,
          now_ms);
    track(&f->pending_ms, f->records != CAT_RECORDS_CURRENT, now_ms);
}

enum cat_site_health cat_site_health(const struct cat_site_facts *f)
{
    if (f->connected && !f->state.silent) {
        return f->problems != NULL || f->refusal != NULL ? CAT_SITE_UNHEALTHY : CAT_SITE_HEALTHY;
    }
    if (f->state.seen_ms == 0) {
        return CAT_SITE_UNSEEN;
    }
    return f->state.silent ? CAT_SITE_SILENT : CAT_SITE_AWAY;
}

struct verdict {
    uint64_t since_ms;
    char *reason; /* may be NULL */
};

CHASSIS_PRINTF(3, 4)
static bool found(struct verdict *v, uint64_t since_ms, const char *format, ...)
{
    v->since_ms = since_ms;
    if (v->reason != NULL) {
        va_list args;
        va_start(args, format);
        vsnprintf(v->reason, CAT_SITE_REASON_SIZE, format, args);
        va_end(args);
        chassis_utf8_show(v->reason, CAT_SITE_REASON_SIZE);
    }
    return true;
}

static bool is_behind(const struct cat_site_facts *f, uint64_t silence_ms, uint64_t now_ms,
                      struct verdict *v)
{
    if (f->refusal != NULL) {
        return found(v, 0, "%s", f->refusal);
    }
    if (f->records == CAT_RECORDS_FAILING) {
        return found(v, f->pending_ms, "its records are not current: %s", f->records_problem);
    }
    if (has_lasted(f->backlog_ms, now_ms, silence_ms)) {
        return found(v, f->backlog_ms, "%" PRIu64 " events wait at the site, %" PRIu64 " for it",
                     f->up, f->down);
    }
    return f->connected && has_lasted(f->pending_ms, now_ms, silence_ms) &&
           found(v, f->pending_ms, "%s",
                 f->records == CAT_RECORDS_UNKNOWN ? "the centre cannot read its own records"
                                                   : "its records are not current");
}

static const char *why_silent(const struct cat_site_facts *f)
{
    if (f->connected) {
        return "nothing arrives on its link";
    }
    return f->added_ms > f->state.seen_ms ? "it has not connected with its new key"
                                          : "it has no link to the centre";
}

/* Of a silent or unseen site, only that is said, and what the centre knows without it. */
static bool judge(const struct cat_site_facts *f, enum cat_site_finding finding,
                  uint64_t silence_ms, uint64_t now_ms, struct verdict *v)
{
    enum cat_site_health health = cat_site_health(f);
    bool present = health != CAT_SITE_SILENT && health != CAT_SITE_UNSEEN;
    switch (finding) {
    case CAT_FINDING_UNSEEN:
        return health == CAT_SITE_UNSEEN && has_lasted(f->added_ms, now_ms, silence_ms) &&
               found(v, f->added_ms, "it was added, and has never connected");
    case CAT_FINDING_SILENT:
        return health == CAT_SITE_SILENT && found(v, f->state.seen_ms, "%s", why_silent(f));
    case CAT_FINDING_UNHEALTHY:
        return present && f->problems != NULL && found(v, 0, "%s", f->problems);
    case CAT_FINDING_BEHIND:
        return present && is_behind(f, silence_ms, now_ms, v);
    case CAT_FINDING_LOST:
        return f->state.lost != 0 && is_recent(f->state.lost_ms, now_ms, DAY_MS) &&
               found(v, f->state.lost_ms, "%" PRIu64 " in all were not copied", f->state.lost);
    case CAT_FINDING_TWICE:
        return is_recent(f->twice_ms, now_ms, 15 * MINUTE_MS) &&
               found(v, 0, "a second link with its key came from %s", f->twice_address);
    case CAT_FINDING_CHANGED:
        return present && is_recent(f->undone_ms, now_ms, HOUR_MS) &&
               found(v, f->undone_ms, "a change of '%s' was undone, %" PRIu64 " in all",
                     f->undone_key != NULL ? f->undone_key : "", f->undone);
    case CAT_SITE_FINDINGS:
        break;
    }
    return false;
}

bool cat_site_judge(const struct cat_site_facts *f, enum cat_site_finding finding,
                    uint64_t silence_ms, uint64_t now_ms, uint64_t *ret_since_ms,
                    char ret_reason[CAT_SITE_REASON_SIZE])
{
    struct verdict v = {0};
    v.reason = ret_reason;
    bool has = judge(f, finding, silence_ms, now_ms, &v);
    *ret_since_ms = v.since_ms;
    return has;
}
