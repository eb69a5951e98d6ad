/* The state of each stream: bounds, sparse index, terms, newest payloads. */
#include <stdlib.h>

#include "journal/internal.h"

/* Ids are counted up, so they spread over the table without hashing. */
struct stream *journal_stream_find(struct chassis_journal *j, uint32_t id)
{
    struct stream *s = chassis_table_chain(&j->streams, id);
    while (s != NULL && s->by_id.hash != id) {
        s = s->by_id.next;
    }
    return s;
}

struct stream *journal_stream_make(struct chassis_journal *j, uint32_t id)
{
    struct stream *s = journal_stream_find(j, id);
    if (s != NULL) {
        return s;
    }
    s = chassis_base_zalloc(sizeof *s);
    s->first = 1;
    s->rewrite_sequence = j->last_sequence + 1; /* ignore appends of a forgotten namesake */
    s->rewrite_index = 1;
    chassis_list_init(&s->link);
    chassis_table_add(&j->streams, &s->by_id, id);
    return s;
}

/* Lists an empty stream in the segment that holds its state. */
static void rehome(struct chassis_journal *j, struct stream *s)
{
    bool stored = s->state_segment != 0 && s->state_segment >= j->free_to; /* or all was missing */
    struct segment *home =
        s->n_entries == 0 && stored ? journal_segment(j, s->state_segment) : NULL;
    if (s->home != home) {
        chassis_list_remove(&s->link);
        s->home = home;
        if (home != NULL) {
            chassis_list_append(&home->empty, &s->link);
        }
    }
}

/* ---- terms: a run per change ---- */

static void terms_add(struct stream *s, uint64_t index, uint64_t term)
{
    if (s->n_terms != 0 ? s->terms[s->n_terms - 1].term == term : term == 0) {
        return;
    }
    if (s->n_terms == s->cap_terms) {
        s->cap_terms = s->cap_terms != 0 ? s->cap_terms * 2 : 2;
        s->terms = chassis_base_realloc(s->terms, s->cap_terms * sizeof *s->terms);
    }
    s->terms[s->n_terms++] = (struct term_run){index, term};
}

static uint64_t term_of(const struct stream *s, uint64_t index)
{
    for (uint32_t i = s->n_terms; i > 0; i--) { /* nearly always asked about the newest */
        if (s->terms[i - 1].first_index <= index) {
            return s->terms[i - 1].term;
        }
    }
    return 0;
}

uint64_t chassis_journal_term(struct chassis_journal *j, uint32_t stream, uint64_t index)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    const struct stream *s = journal_stream_find(j, stream);
    return s != NULL && index >= s->first && index <= s->last ? term_of(s, index) : 0;
}

/* Sets the term of one record in the middle of the stream, found out of order. */
static void terms_set(struct stream *s, uint64_t index, uint64_t term)
{
    uint32_t i = s->n_terms; /* terms[i - 1] will cover `index` */
    while (i > 0 && s->terms[i - 1].first_index > index) {
        i--;
    }
    uint64_t before = i > 0 ? s->terms[i - 1].term : 0;
    if (before == term) {
        return;
    }
    uint64_t end = i < s->n_terms ? s->terms[i].first_index : s->last + 1;
    if (i > 1 && s->terms[i - 1].first_index == index && s->terms[i - 2].term == term &&
        end != index + 1) {
        s->terms[i - 1].first_index++; /* the run before grows by one */
        return;
    }
    if (s->n_terms + 2 > s->cap_terms) {
        s->cap_terms = s->cap_terms * 2 + 2;
        s->terms = chassis_base_realloc(s->terms, s->cap_terms * sizeof *s->terms);
    }
    uint32_t more = end == index + 1 ? 1 : 2;
    memmove(s->terms + i + more, s->terms + i, (s->n_terms - i) * sizeof *s->terms);
    s->terms[i] = (struct term_run){index, term};
    if (more == 2) {
        s->terms[i + 1] = (struct term_run){index + 1, before};
    }
    s->n_terms += more;
}

/* Merges runs with equal terms and drops empty runs. */
static void terms_settle(struct stream *s)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < s->n_terms; i++) {
        bool empty = i + 1 < s->n_terms && s->terms[i + 1].first_index == s->terms[i].first_index;
        if (!empty && (n != 0 ? s->terms[n - 1].term : 0) != s->terms[i].term) {
            s->terms[n++] = s->terms[i];
        }
    }
    s->n_terms = n;
}

static void terms_trim(struct stream *s, uint64_t first)
{
    uint32_t old = 0;
    while (old + 1 < s->n_terms && s->terms[old + 1].first_index <= first) {
        old++;
    }
    s->n_terms -= old;
    if (old != 0) {
        memmove(s->terms, s->terms + old, s->n_terms * sizeof *s->terms);
    }
}

/* ---- cache ---- */

static void cached_free(struct chassis_journal *j, struct stream *s, struct cached *c)
{
    chassis_list_remove(&c->link);
    s->cache_bytes -= c->length;
    j->cached_bytes -= c->length + sizeof *c;
    s->cache_n--;
    free(c);
    if (s->cache_n == 0) {
        free(s->cache);
        s->cache = NULL;
        s->cache_cap = 0;
    }
}

static struct cached *cache_front(const struct stream *s)
{
    return s->cache[s->cache_head];
}

static void cache_pop_front(struct chassis_journal *j, struct stream *s)
{
    struct cached *c = cache_front(s);
    s->cache_head = (s->cache_head + 1) & (s->cache_cap - 1);
    cached_free(j, s, c);
}

static void cache_pop_back(struct chassis_journal *j, struct stream *s)
{
    cached_free(j, s, s->cache[(s->cache_head + s->cache_n - 1) & (s->cache_cap - 1)]);
}

struct cached *journal_cached(const struct stream *s, uint64_t index)
{
    if (index > s->last || s->last - index >= s->cache_n) {
        return NULL;
    }
    uint32_t i = s->cache_n - 1 - (uint32_t)(s->last - index);
    return s->cache[(s->cache_head + i) & (s->cache_cap - 1)];
}

static void cache_grow(struct stream *s)
{
    uint32_t cap = s->cache_cap != 0 ? s->cache_cap * 2 : 8;
    struct cached **ring = chassis_base_alloc(cap * sizeof(struct cached *));
    for (uint32_t i = 0; i < s->cache_n; i++) {
        ring[i] = s->cache[(s->cache_head + i) & (s->cache_cap - 1)];
    }
    free(s->cache);
    s->cache = ring;
    s->cache_cap = cap;
    s->cache_head = 0;
}

static void cache_add(struct chassis_journal *j, struct stream *s, const struct record_header *h,
                      struct chassis_view payload)
{
    if (s->cache_n == s->cache_cap) {
        cache_grow(s);
    }
    struct cached *c = chassis_base_alloc(sizeof *c + payload.len);
    c->stream = s;
    c->sequence = h->sequence;
    c->index = h->index;
    c->term = h->term;
    c->time_ns = h->time_ns;
    c->type = h->type;
    c->length = (uint32_t)payload.len;
    if (payload.len != 0) {
        memcpy(c->bytes, payload.data, payload.len);
    }
    chassis_list_append(&j->cached, &c->link);
    s->cache[(s->cache_head + s->cache_n) & (s->cache_cap - 1)] = c;
    s->cache_n++;
    s->cache_bytes += c->length;
    j->cached_bytes += c->length + sizeof *c;
    /* Unwritten records must stay: they can be read only from the cache. */
    size_t most = j->cache_bytes_per_stream * (journal_is_log(j, h->stream) ? LOG_CACHE_SHARES : 1);
    while (s->cache_bytes > most && cache_front(s)->sequence <= j->written_sequence) {
        cache_pop_front(j, s);
    }
    journal_cache_evict(j);
}

void journal_cache_evict(struct chassis_journal *j)
{
    while (j->cached_bytes > CACHE_TOTAL) {
        struct cached *oldest = chassis_list_entry(j->cached.next, struct cached, link);
        if (oldest->sequence > j->written_sequence) {
            return;
        }
        CHASSIS_ASSERT(cache_front(oldest->stream) == oldest);
        cache_pop_front(j, oldest->stream);
    }
}

/* ---- changes ---- */

/* Forget the records from `index` on. */
static void cut_end(struct chassis_journal *j, struct stream *s, uint64_t index, uint64_t sequence)
{
    journal_entries_cut(j, s, index);
    while (s->cache_n != 0 && s->last >= index) {
        cache_pop_back(j, s);
        s->last--;
    }
    while (s->n_terms != 0 && s->terms[s->n_terms - 1].first_index >= index) {
        s->n_terms--;
    }
    if (s->rewrite_sequence == 0 || index < s->rewrite_index) {
        s->rewrite_index = index;
    }
    s->rewrite_sequence = sequence;
    journal_scans_cut(j, s->by_id.hash, index, index);
    s->last = index - 1;
    s->next_read = 0;
    s->written = s->written < index ? s->written : index - 1;
    s->durable = s->durable < index ? s->durable : index - 1;
}

void journal_stream_cut(struct chassis_journal *j, struct stream *s, uint64_t index)
{
    if (index == 1) {
        journal_scans_cut(j, s->by_id.hash, 0, 1);
        journal_stream_forget(j, s);
        return;
    }
    if (index <= s->last) {
        cut_end(j, s, index, j->last_sequence + 1);
        s->first = s->first < index ? s->first : index;
        s->last_term = term_of(s, s->last);
        rehome(j, s);
    }
    s->was_cut = true;
}

void journal_stream_add(struct chassis_journal *j, struct stream *s, const struct record_header *h,
                        struct position at, const struct chassis_view *payload)
{
    bool replaces = h->index <= s->last;
    if (replaces) {
        cut_end(j, s, h->index, h->sequence);
    }
    if (s->n_entries == 0) {
        s->first = h->index; /* empty, new, or what came before it was trimmed */
    }
    if (h->index > s->last + 1 && s->n_entries != 0) {
        journal_entries_hole(j, s, s->last + 1); /* at open: copies come later in the log */
        replaces = true;
    }
    journal_entries_add(j, s, h, at, replaces || s->was_cut);
    s->was_cut = false;
    s->known = true;
    if (term_of(s, h->index) != h->term) {
        terms_add(s, h->index, h->term);
    }
    s->last = h->index;
    s->last_term = h->term;
    s->state_segment = at.segment;
    if (payload != NULL) {
        cache_add(j, s, h, *payload);
    }
    rehome(j, s);
}

void journal_stream_reset(struct chassis_journal *j, struct stream *s,
                          const struct record_header *h, uint32_t segment)
{
    while (s->cache_n != 0) {
        cache_pop_back(j, s);
    }
    journal_entries_cut(j, s, 0);
    s->n_terms = 0;
    s->known = true;
    s->last = h->index;
    s->first = h->index + 1;
    s->last_term = h->term;
    s->written = s->durable = h->index;
    s->rewrite_sequence = h->sequence;
    s->rewrite_index = s->first;
    s->next_read = 0;
    s->state_segment = segment;
    rehome(j, s);
}

void journal_stream_extend(struct chassis_journal *j, struct stream *s, uint64_t first,
                           uint64_t last)
{
    uint64_t unwritten = s->last + 1; /* these are only in the cache, so they count as missing */
    while (last > s->written && journal_cached(s, unwritten - 1) != NULL &&
           journal_cached(s, unwritten - 1)->sequence > j->written_sequence) {
        unwritten--;
    }
    if (unwritten <= s->last && unwritten <= last) {
        cut_end(j, s, unwritten, j->last_sequence + 1);
    }
    if (last > s->last) {
        while (s->cache_n != 0) {
            cache_pop_back(j, s);
        }
        journal_entries_hole(j, s, s->last + 1);
        s->last = last;
    }
    s->written = s->written > last ? s->written : last;
    s->durable = s->durable > last ? s->durable : last;
    if (first < s->first) {
        journal_entries_hole(j, s, first);
        s->first = first;
    }
    rehome(j, s);
}

void journal_stream_filled(struct chassis_journal *j, struct stream *s,
                           const struct record_header *h, struct position at)
{
    journal_entries_fill(j, s, h, at);
    terms_set(s, h->index, h->term);
    s->next_read = 0;
    if (h->index == s->last) {
        s->last_term = h->term;
        s->state_segment = at.segment;
    }
}

bool journal_stream_copied(struct chassis_journal *j, struct stream *s,
                           const struct record_header *h, struct position at)
{
    if (j->holes.kept) {
        journal_stream_extend(j, s, h->index, h->index); /* only at open is it outside */
        if (journal_entry(s, h->index)->segment == 0) {
            journal_stream_filled(j, s, h, at);
            return true;
        }
    }
    if (s->n_entries == 0 || h->index > s->last) {
        bool first = !s->known; /* earlier records were trimmed, or follow as copies */
        if (first) {
            journal_stream_add(j, s, h, at, NULL);
            s->known = false;
        }
        return first;
    }
    journal_entries_move(j, s, h, at);
    terms_set(s, h->index, h->term);
    s->next_read = 0;
    if (h->index == s->last) {
        s->state_segment = at.segment;
    }
    return true;
}

void journal_stream_settle(struct chassis_journal *j, struct stream *s)
{
    uint64_t first = j->holes.kept ? s->first : journal_entries_settle(j, s);
    if (s->n_entries != 0) {
        s->first = first;
    }
    terms_settle(s);
    terms_trim(s, s->first);
    s->written = s->durable = s->last;
    s->rewrite_sequence = 0;
}

void journal_stream_trim(struct chassis_journal *j, struct stream *s, uint64_t through)
{
    if (s->has_holes) {
        journal_holes_changed(j); /* a wait may be over */
    }
    s->first = through + 1;
    while (s->cache_n != 0 && cache_front(s)->index <= through) {
        cache_pop_front(j, s);
    }
    if (through == s->last) {
        journal_entries_cut(j, s, 0);
        s->n_terms = 0;
    } else {
        journal_entries_trim(j, s, s->first);
        terms_trim(s, s->first);
    }
    if (s->next_read != 0 && s->next_read < s->first) {
        s->next_read = 0;
    }
    rehome(j, s);
}

void journal_stream_written(struct chassis_journal *j, struct stream *s, uint64_t index,
                            uint64_t sequence)
{
    if (sequence >= s->rewrite_sequence) {
        s->rewrite_sequence = 0;
    } else if (index >= s->rewrite_index) {
        index = s->rewrite_index - 1; /* a later append has replaced the rest */
    }
    if (index > s->written && index <= s->last) {
        s->written = index;
    }
    if (sequence <= j->synced_sequence) {
        s->durable = s->written;
    } else if (!s->is_unsynced) {
        s->is_unsynced = true;
        s->next_unsynced = j->unsynced_streams;
        j->unsynced_streams = s;
    }
}

void journal_streams_synced(struct chassis_journal *j)
{
    while (j->unsynced_streams != NULL) {
        struct stream *s = j->unsynced_streams;
        j->unsynced_streams = s->next_unsynced;
        s->is_unsynced = false;
        s->durable = s->written;
    }
}

struct chassis_journal_stream chassis_journal_stream(struct chassis_journal *j, uint32_t stream)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    const struct stream *s = journal_stream_find(j, stream);
    if (s == NULL) {
        return (struct chassis_journal_stream){0};
    }
    return (struct chassis_journal_stream){
        .first_index = s->first,
        .last_index = s->last,
        .written_index = s->written,
        .durable_index = s->durable,
        .last_term = s->last_term,
        .bytes = s->bytes,
    };
}

static void stream_free(struct chassis_journal *j, struct stream *s)
{
    while (s->cache_n != 0) {
        cache_pop_back(j, s);
    }
    free(s->cache);
    free(s->entries);
    free(s->terms);
    free(s);
}

void journal_stream_forget(struct chassis_journal *j, struct stream *s)
{
    struct stream **link = &j->unsynced_streams;
    while (s->is_unsynced && *link != s) {
        link = &(*link)->next_unsynced;
    }
    if (s->is_unsynced) {
        *link = s->next_unsynced;
    }
    journal_entries_cut(j, s, 0);
    chassis_list_remove(&s->link);
    chassis_table_remove(&j->streams, &s->by_id);
    stream_free(j, s);
}

void chassis_journal_each_stream(struct chassis_journal *j,
                                 void (*each)(uint32_t stream, void *data), void *data)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    for (struct stream *s = NULL; (s = chassis_table_next(&j->streams, s)) != NULL;) {
        each(s->by_id.hash, data);
    }
}

void journal_streams_free(struct chassis_journal *j)
{
    for (struct stream *s = chassis_table_next(&j->streams, NULL), *next; s != NULL; s = next) {
        next = chassis_table_next(&j->streams, s);
        stream_free(j, s);
    }
    chassis_table_fini(&j->streams, NULL);
}
