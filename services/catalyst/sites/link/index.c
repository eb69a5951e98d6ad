/* Which events of a stream are for which site or class. One reader of the centre finds that out, so
 * an event costs nothing for the sites that it is not for, and an absent site has a known backlog. */
#include "base/array.h"
#include "base/view.h"
#include "catalyst/sites/link/internal.h"
#include "catalyst/sites/link/stamp.h"

enum { SWEEP_MIN = 65536 }; /* entries; so many of removed events are kept to count losses */
enum { BY_SITE, BY_CLASS, BY };

struct entry {
    uint64_t sequence;
    int64_t expiry_ns;
};

struct addressee {
    struct cat_named named;
    struct entry *entries;
    size_t n, cap;
    bool expires; /* one of them has an expiry */
};

struct cat_index {
    struct cat_reader *reader;
    struct chassis_table addressees[BY];
    size_t n_entries, sweep_at;
    uint64_t unread, end; /* the next event; the end of the stream when the reading began */
    bool for_a_class;     /* an event was found since the last pause */
};

/* An event that names a site is for that site alone, also if it names a class. */
static bool read_name(const struct cat_event *event, unsigned by, char ret[CAT_LINK_NAME_MAX + 1])
{
    struct cat_value value;
    if (cat_event_attribute(event, chassis_view_str(CAT_SITE), &value) != (by == BY_SITE) ||
        (by == BY_CLASS && !cat_event_attribute(event, chassis_view_str(CAT_SITE_CLASS), &value))) {
        return false;
    }
    if (value.type == CAT_INTEGER) { /* a name may be a number */
        snprintf(ret, CAT_LINK_NAME_MAX + 1, "%" PRId32, value.integer);
        return true;
    }
    if (value.type != CAT_STRING || value.text.len == 0 || value.text.len > CAT_LINK_NAME_MAX) {
        return false;
    }
    memcpy(ret, value.text.data, value.text.len);
    ret[value.text.len] = '\0';
    return true;
}

bool cat_index_matches(const struct cat_event *event, uint64_t sequence, struct cat_recipient to)
{
    char name[CAT_LINK_NAME_MAX + 1];
    return (read_name(event, BY_SITE, name) && strcmp(name, to.site) == 0) ||
           (sequence >= to.class_from && read_name(event, BY_CLASS, name) &&
            strcmp(name, to.class_name) == 0);
}

static size_t lower_bound(const struct addressee *a, uint64_t sequence)
{
    size_t low = 0;
    for (size_t high = a->n; low < high;) {
        size_t middle = (low + high) / 2;
        if (a->entries[middle].sequence < sequence) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static const struct addressee *find(const struct cat_copied *stream, struct cat_recipient to,
                                    unsigned by)
{
    const char *name = by == BY_SITE ? to.site : to.class_name;
    return stream->index != NULL
               ? cat_named_find(&stream->index->addressees[by], chassis_view_str(name))
               : NULL;
}

uint64_t cat_index_next(const struct cat_copied *stream, struct cat_recipient to, uint64_t from)
{
    uint64_t next = 0;
    for (unsigned by = 0; by < BY; by++) {
        const struct addressee *a = find(stream, to, by);
        from = by == BY_CLASS ? MAX(from, to.class_from) : from;
        size_t at = a != NULL ? lower_bound(a, from) : 0;
        if (a != NULL && at < a->n && (next == 0 || a->entries[at].sequence < next)) {
            next = a->entries[at].sequence;
        }
    }
    return next;
}

uint64_t cat_index_count(const struct cat_copied *stream, struct cat_recipient to, uint64_t from,
                         uint64_t end)
{
    int64_t now_ns = cat_clock_settled(cat_broker_clock(stream->all->o.broker));
    uint64_t n = 0;
    for (unsigned by = 0; by < BY && from < end; by++) {
        const struct addressee *a = find(stream, to, by);
        if (a == NULL) {
            continue;
        }
        size_t low = lower_bound(a, by == BY_CLASS ? MIN(MAX(from, to.class_from), end) : from),
               high = lower_bound(a, end);
        n += high - low;
        for (size_t i = low; a->expires && i < high; i++) {
            n -= a->entries[i].expiry_ns <= now_ns;
        }
    }
    return from < end ? MIN(n, end - from) : 0;
}

/* ---- reading ---- */

static void addressee_free(void *item)
{
    free(((struct addressee *)item)->entries);
    free(item);
}

static void sweep(struct cat_copied *stream)
{
    struct cat_index *index = stream->index;
    struct cat_stream_info info = {0};
    cat_stream_get(stream->all->o.broker, chassis_view_str(stream->named.name), &info, NULL);
    for (struct chassis_table *t = index->addressees; t < index->addressees + BY; t++) {
        for (struct addressee *a = chassis_table_next(t, NULL), *next; a != NULL; a = next) {
            size_t removed = lower_bound(a, info.log.first);
            next = chassis_table_next(t, a);
            a->n -= removed;
            index->n_entries -= removed;
            memmove(a->entries, a->entries + removed, a->n * sizeof *a->entries);
            if (a->n == 0) {
                chassis_table_remove(t, &a->named.chain);
                addressee_free(a);
            }
        }
    }
    index->sweep_at = 2 * index->n_entries + SWEEP_MIN;
}

static void advance(const struct cat_peer *peer, const struct cat_copied *stream)
{
    struct cat_flow *f = cat_flow_find(peer, stream, true);
    if (f != NULL && f->link != NULL && f->out.reader == NULL && f->retry.due_ns == 0) {
        chassis_post_after(stream->all->o.loop, &f->retry, 0);
    }
}

static int on_event(void *data, struct chassis_view name, const struct cat_log_event *stored,
                    const struct cat_event *event)
{
    struct cat_copied *stream = data;
    struct cat_index *index = stream->index;
    char to[CAT_LINK_NAME_MAX + 1];
    for (unsigned by = 0; by < BY; by++) {
        if (!read_name(event, by, to)) {
            continue;
        }
        struct addressee *a = cat_named_find(&index->addressees[by], chassis_view_str(to));
        a = a != NULL ? a : cat_named_add(&index->addressees[by], chassis_view_str(to), sizeof *a);
        a->entries = array_grow(a->entries, &a->cap, a->n + 1, sizeof *a->entries);
        a->entries[a->n++] = (struct entry){
            stored->sequence, cat_clock_expiry(cat_broker_clock(stream->all->o.broker), event)};
        a->expires |= event->has_expirytime;
        index->n_entries++;
        index->for_a_class |= by == BY_CLASS;
        if (by == BY_SITE) {
            advance(cat_named_find(&stream->all->peers, chassis_view_str(to)), stream);
        }
    }
    return 0;
}

static void on_pause(void *data, uint64_t next)
{
    struct cat_copied *stream = data;
    struct cat_index *index = stream->index;
    if (index->for_a_class) {
        chassis_list_foreach (item, &stream->all->links) {
            advance(chassis_list_entry(item, struct cat_link, of_all)->peer, stream);
        }
    }
    index->for_a_class = false;
    index->unread = next;
    stream->unreadable &= next < index->end;
    if (index->n_entries >= index->sweep_at) {
        cat_dropped_count_all(stream->all);
        sweep(stream);
    }
}

/* The sequences of a new stream mean other events, so its links must begin again. After damage the
 * flows wait, and then the stream is read again. */
static void on_ended(void *data, int status, const struct chassis_error *err)
{
    struct cat_copied *stream = data;
    cat_index_free(stream, false);
    stream->unreadable = status != CHASSIS_NOT_FOUND;
    for (struct cat_peer *p = NULL; (p = chassis_table_next(&stream->all->peers, p)) != NULL;) {
        struct cat_flow *f = cat_flow_find(p, stream, true);
        if (f != NULL && f->link != NULL && status == CHASSIS_NOT_FOUND) {
            cat_link_refuse(f->link, chassis_error_text(err));
        } else if (f != NULL && f->link != NULL) {
            cat_flow_wait(f, err);
        }
    }
}

int cat_index_open(struct cat_copied *stream, struct chassis_error *err)
{
    static const struct cat_reader_ops ops = {
        .event = on_event, .pause = on_pause, .ended = on_ended};
    const struct cat_reader_options options = {.stream = chassis_view_str(stream->named.name),
                                               .start.kind = CAT_START_EARLIEST,
                                               .delayed_at_once = true,
                                               .ops = &ops,
                                               .data = stream};
    struct cat_reader *reader;
    if (stream->index != NULL) {
        return 0;
    }
    int rc = cat_reader_open(stream->all->o.broker, &options, &reader, err);
    if (rc != 0) {
        return rc;
    }
    struct cat_stream_info info = {0};
    cat_stream_get(stream->all->o.broker, options.stream, &info, NULL);
    stream->index = chassis_base_zalloc(sizeof *stream->index);
    *stream->index = (struct cat_index){.reader = reader,
                                        .sweep_at = SWEEP_MIN,
                                        .unread = info.log.first,
                                        .end = info.log.readable + 1};
    cat_reader_wake(reader);
    return 0;
}

uint64_t cat_index_unread(const struct cat_copied *stream)
{
    const struct cat_index *index = stream->index;
    return index != NULL && !stream->unreadable && index->unread < index->end ? index->unread
                                                                              : UINT64_MAX;
}

void cat_index_free(struct cat_copied *stream, bool abandon)
{
    struct cat_index *index = stream->index;
    if (index == NULL) {
        return;
    }
    cat_reader_close(abandon ? NULL : index->reader);
    chassis_table_fini(&index->addressees[BY_SITE], addressee_free);
    chassis_table_fini(&index->addressees[BY_CLASS], addressee_free);
    free(index);
    stream->index = NULL;
}
