/* Replay, peek and purge of dead letters. Each is a walk over the dead-letter stream, in slices.
 *
 * A stream can only be cut at its front, so dead letters replayed from its middle stay there.
 * The consumer state records them, in the same row as the reopened events.
 * So a crash keeps both or neither.
 */
#include <stdlib.h>

#include "catalyst/groups/internal.h"
#include "catalyst/groups/dead_letter.h"

enum { SLICE = 256, SLICE_BYTES = 4 << 20 };
enum walk_kind { PEEK, REPLAY, PURGE };

struct again {         /* an event to be reopened, or else published again */
    uint64_t sequence; /* of its dead letter */
    uint64_t origin;   /* its sequence in the group's stream */
    uint32_t key;
    bool kept; /* the stream has this very event there */
    struct chassis_buf bytes;
};
struct walk {
    struct cat_work work;
    enum walk_kind kind;
    struct chassis_buf dead_stream;
    uint64_t from, last;
    uint64_t *sequences; /* NULL = all */
    uint32_t n, at;
    uint64_t count, limit;
    struct cat_fetch fetch;
    struct again again[SLICE];
    uint32_t n_again;
    uint64_t origins[SLICE]; /* of `again`, rising */
    struct cat_publish publish;
    struct cat_publish_order order;
    struct cat_publish_event *events;
    void (*each)(void *data, const struct cat_log_event *stored);
    cat_count_cb done;
    void *data;
    struct chassis_error err; /* the first error */
};

static void slice(struct walk *w);

/* ---- completion ---- */

static void clear_again(struct walk *w)
{
    for (uint32_t i = 0; i < w->n_again; i++) {
        chassis_buf_fini(&w->again[i].bytes);
    }
    w->n_again = 0;
}

static void walk_free(struct walk *w)
{
    clear_again(w);
    chassis_buf_fini(&w->dead_stream);
    free(w->sequences);
    free(w->events);
    free(w);
}

static void walk_abandon(struct cat_work *work)
{
    walk_free(chassis_container_of(work, struct walk, work));
}

static void finish(struct walk *w)
{
    struct cat_group *g = w->work.group;
    const struct chassis_error *err = w->err.code != 0 ? &w->err : NULL;
    if (w->kind != PEEK) {
        g->walking = false;
        cat_group_touch(g); /* dead-lettering waited for this walk */
    }
    w->done(w->data, w->err.code, w->kind == PEEK ? w->from : w->count, err);
    cat_work_end(&w->work, g->all);
    walk_free(w);
}

static void trimmed(void *data, int status, uint64_t purged, const struct chassis_error *err)
{
    finish(data); /* after a failure the next walk trims */
}

/* Whether no other group puts its dead letters into this group's stream. */
static bool is_own(const struct cat_group *g, struct chassis_view dead_stream)
{
    bool own = g->config.dead_letter_stream.len == 0;
    for (size_t i = 0; own && i < g->all->n; i++) {
        own = !chassis_view_eq(g->all->sorted[i]->config.dead_letter_stream, dead_stream);
    }
    return own && cat_group_namesake(g->all, &g->config) == NULL;
}

/* Trims removed dead letters off the front of the stream, if it is the group's own. */
static void trim(struct walk *w)
{
    struct cat_group *g = w->work.group;
    struct cat_stream_info stream;
    if (g->state != CAT_GROUP_LIVE ||
        cat_stream_get(g->all->options.broker, chassis_buf_view(&w->dead_stream), &stream, NULL)) {
        finish(w);
        return;
    }
    cat_ranges_cut(&g->replayed, stream.log.first);
    if (g->replayed.n != 0 && g->replayed.items[0].from <= stream.log.first &&
        is_own(g, chassis_buf_view(&w->dead_stream))) {
        uint64_t keep_from = g->replayed.items[0].to + 1;
        cat_stream_purge(g->all->options.broker, chassis_buf_view(&w->dead_stream), keep_from, 0,
                         trimmed, w);
    } else {
        finish(w);
    }
}

static void fail(struct walk *w, int status, const struct chassis_error *err)
{
    if (w->err.code == 0) {
        chassis_error_set(&w->err, status, "%s",
                          err != NULL ? chassis_error_text(err) : chassis_status_text(status));
    }
}

static void saved(void *data, int status, const struct chassis_error *err)
{
    struct walk *w = data;
    if (status != 0) {
        fail(w, status, err);
        finish(w);
    } else {
        trim(w);
    }
}

static void walked(struct walk *w)
{
    struct cat_group *g = w->work.group;
    if (g->all->closing && w->err.code == 0) {
        chassis_error_set(&w->err, CHASSIS_SHUTTING_DOWN, "the service is shutting down");
    }
    if (w->kind == PEEK || g->state != CAT_GROUP_LIVE || w->count == 0) {
        finish(w);
        return;
    }
    uint64_t through = w->from <= w->last ? w->from - 1 : w->last; /* a slice may read further */
    if (w->kind == PURGE && w->err.code == 0 && through != 0 &&
        !cat_ranges_add(&g->replayed, 1, through)) {
        chassis_error_set(&w->err, CHASSIS_RESOURCE_EXHAUSTED, "too many gaps: purge all");
    }
    cat_group_dirty(g);
    cat_group_touch(g);
    cat_group_save(g, saved, w);
}

/* ---- one dead letter ---- */

static bool still_kept(const struct cat_group *g, uint64_t sequence)
{
    struct cat_stream_info stream;
    return cat_stream_get(g->all->options.broker, g->config.stream, &stream, NULL) == 0 &&
           sequence >= stream.log.first && sequence <= stream.log.last;
}

static void removed(struct walk *w, uint64_t sequence)
{
    if (cat_ranges_add(&w->work.group->replayed, sequence, sequence)) {
        w->count++;
    } else {
        chassis_error_set(
            &w->err, CHASSIS_RESOURCE_EXHAUSTED,
            "too many gaps in stream '%.*s': replay or purge its oldest letters first",
            CHASSIS_VIEW_ARG(chassis_buf_view(&w->dead_stream)));
    }
}

/* Reopens the letter's event in the group if the stream still has it. True if it has not. */
static bool needs_publishing(struct walk *w, const struct again *letter)
{
    struct cat_group *g = w->work.group;
    struct cat_entry *e = cat_state_find(&g->consumer, letter->origin);
    bool storing = e != NULL && (e->state == CAT_ENTRY_DEAD || e->state == CAT_ENTRY_STORING);
    bool full = false;
    if (w->err.code != 0 || storing) { /* a dead letter that is still being stored stays */
        return false;
    }
    if (g->replayed.n >= CAT_RANGES_MAX) {
        removed(w, letter->sequence);
    } else if (!letter->kept || !still_kept(g, letter->origin)) {
        return true;
    } else if (!cat_state_reopen(&g->consumer, letter->origin, letter->key, letter->sequence,
                                 &full) &&
               full) {
        chassis_error_set(&w->err, CHASSIS_RESOURCE_EXHAUSTED,
                          "group '%.*s' has no room for more now: go on when some are done",
                          CHASSIS_VIEW_ARG(g->config.name));
    } else {
        if (e != NULL) { /* a crash brought it back; its next dead letter needs a new id too */
            e->letter = letter->sequence;
        }
        removed(w, letter->sequence);
    }
    return false;
}

static void letter(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    struct walk *w = chassis_container_of(fetch, struct walk, fetch);
    struct cat_group *g = w->work.group;
    struct cat_event event;
    struct cat_dead_letter read;
    w->from = stored->sequence + 1;
    if (g->state != CAT_GROUP_LIVE || stored->sequence > w->last ||
        cat_ranges_has(&g->replayed, stored->sequence) ||
        cat_event_parse(stored->bytes, &event, NULL) != 0 || !cat_dead_letter_read(&event, &read) ||
        !chassis_view_eq(read.stream, g->config.stream) ||
        !chassis_view_eq(read.group, g->config.name)) {
        return;
    }
    switch (w->kind) {
    case PEEK:
        w->count++;
        w->each(w->data, stored);
        break;
    case PURGE:
        w->count++;
        break;
    case REPLAY:
        CHASSIS_ASSERT(w->n_again < SLICE);
        w->again[w->n_again] = (struct again){.sequence = stored->sequence,
                                              .origin = read.sequence,
                                              .key = cat_group_event_key(g, &event)};
        cat_dead_letter_restore(&event, g->config.name, &w->again[w->n_again++].bytes);
        break;
    }
}

/* ---- slice by slice ---- */

static void published(struct cat_publish *publish)
{
    struct walk *w = chassis_container_of(publish, struct walk, publish);
    if (publish->status != 0) {
        fail(w, publish->status, &publish->err);
    }
    for (uint32_t i = 0; i < w->n_again && publish->status == 0; i++) {
        if (w->events[i].status != 0) {
            fail(w, w->events[i].status, &publish->err);
        } else if (w->events[i].duplicate) {
            struct chassis_error err = {0};
            chassis_error_set(
                &err, CHASSIS_FAILED_PRECONDITION,
                "the event of letter %llu is not kept any more, and its id still within "
                "the stream's dedupe window: replay it later",
                (unsigned long long)w->again[i].sequence);
            fail(w, err.code, &err);
        } else {
            removed(w, w->again[i].sequence);
        }
    }
    clear_again(w);
    slice(w);
}

static void publish_again(struct walk *w)
{
    struct chassis_error err = {0};
    uint32_t n = 0;
    w->events = chassis_base_realloc(w->events, SLICE * sizeof *w->events);
    for (uint32_t i = 0; i < w->n_again; i++) {
        struct again again = w->again[i];
        w->events[n] = (struct cat_publish_event){0};
        int rc = cat_event_parse(chassis_buf_view(&again.bytes), &w->events[n].event, &err);
        if (rc != 0) {
            fail(w, rc, &err);
            chassis_buf_fini(&again.bytes);
        } else {
            w->again[n++] = again;
        }
    }
    w->n_again = n;
    if (n == 0) {
        slice(w);
        return;
    }
    w->publish = (struct cat_publish){
        .stream = w->work.group->config.stream,
        .events = w->events,
        .n_events = n,
        .order = &w->order,
        .copy = true,
        .done = published,
    };
    cat_publish(w->work.group->all->options.broker, &w->publish);
}

/* Notes the letters whose event this is. A sequence alone does not say that: a stream that was made
 * again, or whose engine has lost events, has given it to another event. */
static void compare_origin(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    struct walk *w = chassis_container_of(fetch, struct walk, fetch);
    struct cat_event there, own;
    if (cat_event_parse(stored->bytes, &there, NULL) != 0) {
        return;
    }
    for (struct again *a = w->again; a < w->again + w->n_again; a++) {
        if (a->origin == stored->sequence &&
            cat_event_parse(chassis_buf_view(&a->bytes), &own, NULL) == 0) {
            a->kept =
                chassis_view_eq(own.id, there.id) && chassis_view_eq(own.source, there.source);
        }
    }
}

static void origins_fetched(struct cat_fetch *fetch, int status, uint64_t next,
                            const struct chassis_error *err)
{
    struct walk *w = chassis_container_of(fetch, struct walk, fetch);
    uint32_t n = 0;
    if (status != 0 && status != CHASSIS_DATA_LOSS) { /* a damaged event is published again */
        fail(w, status, err);
    }
    for (uint32_t i = 0; i < w->n_again; i++) {
        if (w->work.group->state == CAT_GROUP_LIVE && needs_publishing(w, &w->again[i])) {
            w->again[n++] = w->again[i];
        } else {
            chassis_buf_fini(&w->again[i].bytes);
        }
    }
    w->n_again = n;
    publish_again(w);
}

/* Reads what the group's stream has at the sequences of the slice's letters. */
static void fetch_origins(struct walk *w)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < w->n_again; i++) {
        uint32_t at = n;
        while (at != 0 && w->origins[at - 1] > w->again[i].origin) {
            at--;
        }
        if (at == 0 || w->origins[at - 1] != w->again[i].origin) {
            memmove(&w->origins[at + 1], &w->origins[at], (n++ - at) * sizeof *w->origins);
            w->origins[at] = w->again[i].origin;
        }
    }
    w->fetch = (struct cat_fetch){.stream = w->work.group->config.stream,
                                  .sequences = w->origins,
                                  .n_sequences = n,
                                  .event = compare_origin,
                                  .done = origins_fetched};
    cat_fetch(w->work.group->all->options.broker, &w->fetch);
}

static void slice_done(struct cat_fetch *fetch, int status, uint64_t next,
                       const struct chassis_error *err)
{
    struct walk *w = chassis_container_of(fetch, struct walk, fetch);
    if (w->sequences != NULL) {
        uint32_t tried = w->fetch.n_sequences;
        if (status == 0 && next != 0) { /* count the sequences that the fetch reached */
            for (tried = 0; tried < w->fetch.n_sequences && w->sequences[w->at + tried] < next;) {
                tried++;
            }
            tried = tried != 0 ? tried : 1;
        }
        w->at += tried;
    } else if (next > w->from) {
        w->from = next;
    }
    if (status != 0 && status != CHASSIS_NOT_FOUND) {
        fail(w, status, err);
    } else if (status != 0 && w->sequences == NULL) {
        w->last = 0; /* ends the walk */
    }
    if (w->n_again != 0 && w->work.group->state == CAT_GROUP_LIVE) {
        fetch_origins(w);
    } else {
        slice(w);
    }
}

static void slice(struct walk *w)
{
    struct cat_group *g = w->work.group;
    struct cat_stream_info stream;
    uint64_t room = w->limit - w->count < SLICE ? w->limit - w->count : SLICE;
    bool more = w->sequences != NULL ? w->at < w->n : w->from <= w->last;
    if (!more || room == 0 || w->err.code != 0 || g->state != CAT_GROUP_LIVE || g->all->closing ||
        cat_stream_get(g->all->options.broker, chassis_buf_view(&w->dead_stream), &stream, NULL)) {
        walked(w);
        return;
    }
    w->fetch = (struct cat_fetch){
        .stream = chassis_buf_view(&w->dead_stream),
        .from = w->from > stream.log.first ? w->from : stream.log.first,
        .events_max = (uint32_t)room,
        .bytes_max = SLICE_BYTES,
        .event = letter,
        .done = slice_done,
    };
    if (w->sequences != NULL) {
        w->fetch.sequences = &w->sequences[w->at];
        w->fetch.n_sequences = w->n - w->at < room ? w->n - w->at : (uint32_t)room;
    }
    cat_fetch(g->all->options.broker, &w->fetch);
}

/* ---- starting ---- */

/* NULL: `done` has run with the error. */
static struct walk *begin(struct cat_groups *all, enum walk_kind kind, struct chassis_view stream,
                          struct chassis_view group, cat_count_cb done, void *data)
{
    struct chassis_error err = {0};
    struct cat_group *g = cat_groups_live(all, stream, group, &err);
    struct cat_stream_info info;
    if (g != NULL && kind != PEEK && g->walking) {
        chassis_error_set(&err, CHASSIS_BUSY,
                          "dead letters of group '%.*s' are being replayed or purged",
                          CHASSIS_VIEW_ARG(group));
    }
    if (g == NULL || err.code != 0) {
        done(data, err.code, 0, &err);
        return NULL;
    }
    struct walk *w = chassis_base_zalloc(sizeof *w);
    w->kind = kind;
    w->done = done;
    w->data = data;
    w->limit = UINT64_MAX;
    w->from = 1;
    cat_dead_letter_stream(&g->config, &w->dead_stream);
    if (cat_stream_get(all->options.broker, chassis_buf_view(&w->dead_stream), &info, NULL) == 0) {
        w->last = info.log.last;
    }
    g->walking = g->walking || kind != PEEK;
    cat_work_begin(&w->work, all, g, walk_abandon);
    return w;
}

void cat_dead_letter_peek(struct cat_groups *all, struct chassis_view stream,
                          struct chassis_view group, uint64_t from, uint32_t limit,
                          void (*each)(void *data, const struct cat_log_event *stored),
                          cat_count_cb done, void *data)
{
    struct walk *w = begin(all, PEEK, stream, group, done, data);
    if (w == NULL) {
        return;
    }
    w->from = from != 0 ? from : 1;
    w->limit = limit;
    w->each = each;
    slice(w);
}

void cat_dead_letter_replay(struct cat_groups *all, struct chassis_view stream,
                            struct chassis_view group, const uint64_t *sequences, uint32_t n,
                            cat_count_cb done, void *data)
{
    struct chassis_error err = {0};
    for (uint32_t i = 0; i < n; i++) {
        if (sequences[i] == 0 || (i != 0 && sequences[i] <= sequences[i - 1])) {
            chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT,
                              "sequences: they begin at 1, rise and are given once");
            done(data, err.code, 0, &err);
            return;
        }
    }
    struct walk *w = begin(all, REPLAY, stream, group, done, data);
    if (w == NULL) {
        return;
    }
    if (sequences != NULL) {
        w->sequences = chassis_base_alloc((n + 1u) * sizeof *sequences);
        memcpy(w->sequences, sequences, n * sizeof *sequences);
        w->n = n;
    }
    slice(w);
}

void cat_dead_letter_purge(struct cat_groups *all, struct chassis_view stream,
                           struct chassis_view group, uint64_t through, cat_count_cb done,
                           void *data)
{
    struct walk *w = begin(all, PURGE, stream, group, done, data);
    if (w == NULL) {
        return;
    }
    w->last = through != 0 && through < w->last ? through : w->last;
    slice(w);
}

int cat_dead_letter_state(struct cat_groups *all, struct chassis_view stream,
                          struct chassis_view group, struct cat_dead_letters *ret_state,
                          struct chassis_error *err)
{
    struct chassis_error own = {0};
    struct cat_group *g = cat_groups_live(all, stream, group, &own);
    struct cat_stream_info info;
    struct chassis_buf name = {0};
    if (g == NULL) {
        return chassis_error_set(err, own.code, "%s", own.text);
    }
    *ret_state = (struct cat_dead_letters){0};
    cat_dead_letter_stream(&g->config, &name);
    if (cat_stream_get(all->options.broker, chassis_buf_view(&name), &info, NULL) == 0) {
        cat_ranges_cut(&g->replayed, info.log.first);
        uint64_t gone = cat_ranges_count(&g->replayed);
        *ret_state = (struct cat_dead_letters){
            .events = info.events > gone ? info.events - gone : 0,
            .first_time_ns = info.log.first_time_ns,
            .last_time_ns = info.log.last_time_ns,
        };
    }
    chassis_buf_fini(&name);
    return 0;
}
