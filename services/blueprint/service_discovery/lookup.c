#include "lookup.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"

enum { STEP = 1000 /* processes read at one time */ };

/* The first member of struct process and struct term. */
struct bp_lookup_node {
    struct chassis_table_link link; /* first */
    struct chassis_view key;        /* stored after the struct */
};
/* A name, domain, group or RPC service; the first byte of its key says which. */
struct term {
    struct bp_lookup_node node;
    struct chassis_list members;
    size_t n;
};
struct member {
    struct chassis_list link;
    struct term *term;
    struct process *process;
};
struct process {
    struct bp_lookup_node node; /* by pid */
    size_t n;
    struct member members[];
};

/* --- tables ------------------------------------------------------------------------------------ */

static uint32_t hash_of(struct chassis_view key)
{
    return (uint32_t)chassis_fnv1a(key.data, key.len);
}

static struct bp_lookup_node *get(const struct chassis_table *t, struct chassis_view key)
{
    uint32_t hash = hash_of(key);
    struct bp_lookup_node *node = chassis_table_chain(t, hash);
    while (node != NULL && (node->link.hash != hash || !chassis_view_eq(node->key, key))) {
        node = node->link.next;
    }
    return node;
}

/* Adds a node of `size` bytes, followed by a copy of the key. */
static struct bp_lookup_node *add(struct chassis_table *t, struct chassis_view key, size_t size)
{
    struct bp_lookup_node *node = chassis_base_zalloc(size + key.len);
    memcpy((uint8_t *)node + size, key.data, key.len);
    node->key = chassis_view((uint8_t *)node + size, key.len);
    chassis_table_add(t, &node->link, hash_of(key));
    return node;
}

static void drop(struct chassis_table *t, struct bp_lookup_node *node)
{
    chassis_table_remove(t, &node->link);
    free(node);
}

/* --- processes --------------------------------------------------------------------------------- */

static void forget(struct bp_lookup *l, struct process *p)
{
    for (size_t i = 0; i < p->n; i++) {
        struct term *term = p->members[i].term;
        chassis_list_remove(&p->members[i].link);
        if (--term->n == 0) {
            drop(&l->terms, &term->node);
        }
    }
    drop(&l->processes, &p->node);
}

static struct chassis_view term_key(struct replica_key *key, enum bp_sd_filter_type type,
                                    struct chassis_view text)
{
    uint8_t first = (uint8_t)type;
    size_t most = CHASSIS_STORE_KEY_MAX - 1; /* longer texts share the term of their prefix */
    key->len = 0;
    replica_key_append(key, &first, 1);
    replica_key_append(key, text.data, text.len < most ? text.len : most);
    for (size_t i = 1; type == BP_SD_FILTER_DOMAIN && i < key->len; i++) {
        key->data[i] = (uint8_t)tolower(key->data[i]);
    }
    return replica_key_view(key);
}

static void join(struct bp_lookup *l, struct process *p, enum bp_sd_filter_type type,
                 struct chassis_view text)
{
    struct replica_key room;
    struct chassis_view key = term_key(&room, type, text);
    struct term *term = (struct term *)get(&l->terms, key);
    if (term == NULL) {
        term = (struct term *)add(&l->terms, key, sizeof *term);
        chassis_list_init(&term->members);
    }
    struct member *m = &p->members[p->n++];
    *m = (struct member){.term = term, .process = p};
    chassis_list_append(&term->members, &m->link);
    term->n++;
}

static int remember(const struct bp_sd_process *process, void *data)
{
    struct bp_lookup *l = data;
    const struct bp_sd_text *services = process->details.services.items;
    size_t n = process->details.services.n;
    struct process *p = (struct process *)get(&l->processes, process->pid);
    if (p != NULL) {
        forget(l, p);
    }
    const struct chassis_view name = process->name;
    size_t n_domains = 1, probed = process->details.probed_by != 0;
    for (size_t i = 0; i < name.len; i++) {
        n_domains += name.data[i] == '.';
    }
    p = (struct process *)add(&l->processes, process->pid,
                              sizeof *p + (2 + probed + n_domains + n) * sizeof(struct member));
    for (size_t i = 0; i < name.len; i++) {
        if (i == 0 || name.data[i - 1] == '.') {
            join(l, p, BP_SD_FILTER_DOMAIN, chassis_view(name.data + i, name.len - i));
        }
    }
    join(l, p, BP_SD_FILTER_NAME, process->name);
    join(l, p, BP_SD_FILTER_GROUP, process->details.group);
    if (probed != 0) {
        join(l, p, BP_SD_FILTER_PROBED, chassis_view_str(""));
    }
    for (size_t i = 0; i < n; i++) {
        join(l, p, BP_SD_FILTER_SERVICE, services[i].text);
    }
    l->read++;
    return 0;
}

static void clear(struct bp_lookup *l)
{
    chassis_table_fini(&l->processes, free);
    chassis_table_fini(&l->terms, free);
}

/* --- following the store ----------------------------------------------------------------------- */

/* Applies the transitions after `tail`. */
static int follow(struct bp_lookup *l, struct chassis_cursor *cursor, struct chassis_error *err)
{
    struct replica_key key;
    struct chassis_view k, v;
    replica_key_position(&key, (struct replica_position){l->tail.revision, l->tail.sub + 1});
    int r = chassis_cursor_seek(cursor, replica_key_view(&key), &k, &v);
    while (r == 0) {
        struct bp_sd_transition t;
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        r = replica_store_decode(&bp_transitions, k, v, &arena, &t, err);
        if (r == 0) {
            remember(&t.process, l);
            if (t.type == BP_SD_EVENT_LEFT) {
                forget(l, (struct process *)get(&l->processes, t.process.pid));
            }
            l->tail = replica_position_of(k);
        }
        chassis_arena_fini(&arena);
        r = r == 0 ? chassis_cursor_next(cursor, &k, &v) : r;
    }
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

/* The positions of the oldest and the newest transition; zero = none. */
static int ends(struct chassis_cursor *cursor, struct replica_position *ret_oldest,
                struct replica_position *ret_newest)
{
    struct chassis_view k, v;
    *ret_oldest = *ret_newest = (struct replica_position){0, 0};
    int r = chassis_cursor_last(cursor, &k, &v);
    if (r == 0) {
        *ret_newest = replica_position_of(k);
        r = chassis_cursor_seek(cursor, chassis_view("\0", 1), &k, &v);
        *ret_oldest = r == 0 ? replica_position_of(k) : *ret_newest;
    }
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

/* Updates the index and returns whether it now equals the state of `txn`. The index is rebuilt if
 * transitions that it needs were dropped. A transaction older than the index gives false. */
static bool catch_up(struct bp_lookup *l, struct chassis_txn *txn)
{
    struct chassis_cursor *cursor;
    struct replica_position oldest, newest;
    if (!l->complete || chassis_cursor_open(txn, BP_TABLE_TRANSITIONS, &cursor) != 0) {
        return false;
    }
    bool same = ends(cursor, &oldest, &newest) == 0 && !replica_position_before(newest, l->tail);
    if (same && replica_position_before(l->tail, oldest) &&
        chassis_txn_count(txn, BP_TABLE_TRANSITIONS) >= BP_SD_TRANSITIONS_MAX) {
        l->begun = l->complete = same = false;
    }
    same = same && follow(l, cursor, NULL) == 0;
    chassis_cursor_close(cursor);
    return same;
}

struct piece {
    struct bp_lookup *lookup;
    unsigned n;
};

static int each_of_piece(const struct bp_sd_process *process, void *data)
{
    struct piece *piece = data;
    struct bp_lookup *l = piece->lookup;
    remember(process, l);
    l->walked.len = 0;
    replica_key_append(&l->walked, process->pid.data, process->pid.len);
    return ++piece->n == STEP ? 1 : 0;
}

/* Reads the next chunk of processes. Later changes are among the transitions after `tail`. */
static int walk(struct bp_lookup *l, struct chassis_txn *txn)
{
    struct piece piece = {l, 0};
    struct chassis_arena arena;
    if (!l->begun) {
        struct chassis_cursor *cursor;
        struct replica_position oldest;
        int r = chassis_cursor_open(txn, BP_TABLE_TRANSITIONS, &cursor);
        if (r != 0) {
            return r;
        }
        r = ends(cursor, &oldest, &l->tail);
        chassis_cursor_close(cursor);
        if (r != 0) {
            return r;
        }
        clear(l);
        l->walked.len = 0;
        l->begun = true;
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    int r = bp_sd_each(txn, replica_key_view(&l->walked), &arena, each_of_piece, &piece, NULL);
    chassis_arena_fini(&arena);
    l->complete = r == 0;
    return r;
}

bool bp_lookup_step(struct bp_lookup *l, struct chassis_txn *txn)
{
    pthread_mutex_lock(&l->lock);
    bool more = !catch_up(l, txn) && !l->complete && walk(l, txn) > 0;
    pthread_mutex_unlock(&l->lock);
    return more;
}

bool bp_lookup_position(struct bp_lookup *l, struct replica_position *ret_position)
{
    pthread_mutex_lock(&l->lock);
    bool complete = l->complete;
    *ret_position = l->tail;
    pthread_mutex_unlock(&l->lock);
    return complete;
}

/* --- queries --- */

static int by_bytes(const void *a, const void *b)
{
    return chassis_view_cmp(((const struct bp_sd_text *)a)->text,
                            ((const struct bp_sd_text *)b)->text);
}

/* The matching pids greater than `after`, sorted. */
static struct record_list pids_of(const struct bp_lookup *l, const struct bp_sd_filter *filter,
                                  struct chassis_view after, struct chassis_arena *arena)
{
    struct replica_key key;
    const struct term *term =
        (const struct term *)get(&l->terms, term_key(&key, filter->type, filter->text));
    if (term == NULL) {
        return (struct record_list){NULL, 0};
    }
    struct bp_sd_text *pids = chassis_arena_alloc(arena, term->n * sizeof *pids);
    size_t n = 0;
    chassis_list_foreach (link, &term->members) {
        const struct process *p = chassis_list_entry(link, struct member, link)->process;
        if (chassis_view_cmp(p->node.key, after) > 0) {
            pids[n++].text = chassis_arena_copy(arena, p->node.key);
        }
    }
    qsort(pids, n, sizeof *pids, by_bytes);
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) { /* a process may list a service twice */
        if (kept == 0 || !chassis_view_eq(pids[kept - 1].text, pids[i].text)) {
            pids[kept++] = pids[i];
        }
    }
    return (struct record_list){pids, kept};
}

struct scan {
    const struct bp_sd_filter *filter;
    int (*each)(const struct bp_sd_process *process, void *data);
    void *data;
};

static int each_of_all(const struct bp_sd_process *process, void *data)
{
    struct scan *scan = data;
    return bp_sd_matches(scan->filter, process) ? scan->each(process, scan->data) : 0;
}

int bp_lookup_each(struct bp_lookup *l, struct chassis_txn *txn, const struct bp_sd_filter *filter,
                   struct chassis_view after, struct chassis_arena *arena,
                   int (*each)(const struct bp_sd_process *process, void *data), void *data,
                   struct chassis_error *err)
{
    struct scan scan = {filter, each, data};
    struct record_list list = {NULL, 0};
    struct bp_sd_text id = {filter->text};
    bool found = filter->type == BP_SD_FILTER_ID;
    if (found) {
        list = (struct record_list){&id, 1};
    } else if (filter->type != BP_SD_FILTER_ALL) {
        pthread_mutex_lock(&l->lock);
        found = catch_up(l, txn);
        if (found) {
            list = pids_of(l, filter, after, arena);
        }
        pthread_mutex_unlock(&l->lock);
    }
    if (!found) {
        return bp_sd_each(txn, after, arena, each_of_all, &scan, err);
    }
    const struct bp_sd_text *pids = list.items;
    int r = 0;
    for (size_t i = 0; i < list.n && r == 0; i++) {
        struct bp_sd_process process;
        r = bp_sd_get(txn, pids[i].text, arena, &process, err);
        r = r == 0 ? each_of_all(&process, &scan) : r;
        if (r == CHASSIS_NOT_FOUND && filter->type == BP_SD_FILTER_ID) {
            r = 0;
        }
    }
    return r;
}

void bp_lookup_init(struct bp_lookup *lookup)
{
    memset(lookup, 0, sizeof *lookup);
    pthread_mutex_init(&lookup->lock, NULL);
}

void bp_lookup_fini(struct bp_lookup *lookup)
{
    clear(lookup);
    pthread_mutex_destroy(&lookup->lock);
}
