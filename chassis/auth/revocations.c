#include "auth/revocations.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>

#include <chassis/log.h>
#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/view.h"
#include "base/wire.h"

enum { LIST_GENERATION = 1, LIST_ENTRIES };
enum field { BY_NAME = 1, BY_SERIAL, BY_ISSUER, GENERATION, TIME, SPARED_SERIAL };

struct entry {
    enum field by;
    struct chassis_view key, spared_serial;
    uint64_t generation;
    int64_t time_s;
    bool logged; /* that it covers an intermediate */
};

struct revocations {
    struct chassis_buf encoded; /* the entries point into it */
    uint64_t generation;
    size_t n;
    struct entry *entries; /* sorted; each key occurs once */
};

struct revocation_watch {
    struct chassis_list link;
    struct certificate_id id;
    int fd;
    struct chassis_buf intermediates; /* serial numbers, each with its NUL */
};

static struct {
    pthread_mutex_t lock;
    struct revocations *list;    /* NULL = none */
    struct chassis_list watches; /* struct revocation_watch */
    atomic_uint_least64_t generation;
} process = {.lock = PTHREAD_MUTEX_INITIALIZER, .watches = {&process.watches, &process.watches}};

/* ---- the list ---- */

static int compare(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;
    return a->by != b->by ? (int)a->by - (int)b->by : chassis_view_cmp(a->key, b->key);
}

static bool read_entry(struct chassis_view encoded, struct entry *e)
{
    struct chassis_reader reader = chassis_reader(encoded);
    for (struct wire_field f; wire_read(&reader, &f);) {
        if (f.number <= BY_ISSUER && f.bytes.len != 0) {
            e->by = (enum field)f.number;
            e->key = f.bytes;
        } else if (f.number == GENERATION) {
            e->generation = f.value;
        } else if (f.number == TIME) {
            e->time_s = (int64_t)f.value;
        } else if (f.number == SPARED_SERIAL) {
            e->spared_serial = f.bytes;
        }
    }
    return !reader.bad;
}

struct revocations *revocations_parse(struct chassis_view encoded)
{
    size_t n = 0;
    struct chassis_reader reader = chassis_reader(encoded);
    for (struct wire_field f; wire_read(&reader, &f);) {
        n += f.number == LIST_ENTRIES;
    }
    if (reader.bad) {
        return NULL;
    }
    struct revocations *list = chassis_base_zalloc(sizeof *list);
    list->entries = chassis_base_zalloc((n + 1) * sizeof *list->entries);
    chassis_buf_append_view(&list->encoded, encoded);
    reader = chassis_reader(chassis_buf_view(&list->encoded));
    for (struct wire_field f; wire_read(&reader, &f);) {
        if (f.number == LIST_GENERATION) {
            list->generation = f.value;
        } else if (f.number == LIST_ENTRIES && !read_entry(f.bytes, &list->entries[list->n++])) {
            revocations_free(list);
            return NULL;
        }
    }
    qsort(list->entries, list->n, sizeof *list->entries, compare);
    return list;
}

void revocations_free(struct revocations *list)
{
    if (list != NULL) {
        chassis_buf_fini(&list->encoded);
        free(list->entries);
        free(list);
    }
}

static struct entry *find(const struct revocations *list, enum field by, const char *key)
{
    struct entry wanted = {.by = by, .key = chassis_view_str(key)};
    return bsearch(&wanted, list->entries, list->n, sizeof wanted, compare);
}

/* A name covers what was signed before its entry. Other authorities know no generations, so for
 * their certificates the date decides. */
static bool covers_name(const struct revocations *list, const char *name,
                        const struct certificate_id *id)
{
    const struct entry *e = find(list, BY_NAME, name);
    if (e == NULL || chassis_view_is(e->spared_serial, id->serial)) {
        return false;
    }
    return id->has_generation ? id->generation < e->generation : id->begins_s <= e->time_s;
}

bool revocations_cover(const struct revocations *list, const struct certificate_id *id)
{
    return find(list, BY_SERIAL, id->serial) != NULL || find(list, BY_ISSUER, id->issuer) != NULL ||
           covers_name(list, id->holder, id) || covers_name(list, id->machine, id);
}

/* ---- the process ---- */

/* Under the lock. */
static bool refuses(const struct certificate_id *id)
{
    return process.list != NULL && revocations_cover(process.list, id);
}

/* Under the lock. An entry names no issuer, so it may have been meant for another certificate. */
static bool refuses_intermediate(const char *serial)
{
    struct entry *e = find(process.list, BY_SERIAL, serial);
    if (e != NULL && !e->logged) {
        e->logged = true;
        chassis_log_warn(
            chassis_log_module("certificates"),
            "an intermediate authority has a revoked serial number, so all its clients "
            "are refused; if another certificate was meant, sign the authority again "
            "with a new number",
            chassis_f_str("serial", serial));
    }
    return e != NULL;
}

/* Under the lock. */
static bool refuses_chain(const struct certificate_id *id, struct chassis_view intermediates)
{
    for (size_t at = 0; process.list != NULL && at < intermediates.len;) {
        const char *serial = (const char *)intermediates.data + at;
        if (refuses_intermediate(serial)) {
            return true;
        }
        at += strlen(serial) + 1;
    }
    return refuses(id);
}

/* The owner of each socket then reads its end, as if the other side had gone. */
static unsigned shut_down_revoked(void)
{
    unsigned n = 0;
    chassis_list_foreach (it, &process.watches) {
        struct revocation_watch *w = chassis_list_entry(it, struct revocation_watch, link);
        if (w->fd >= 0 && refuses_chain(&w->id, chassis_buf_view(&w->intermediates))) {
            (void)shutdown(w->fd, SHUT_RDWR);
            w->fd = -1;
            n++;
        }
    }
    return n;
}

int revocations_use(struct chassis_view encoded, struct chassis_error *err)
{
    struct revocations *list = revocations_parse(encoded);
    if (list == NULL) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "the list of revocations is malformed");
    }
    uint64_t generation = list->generation, n = list->n;
    if (generation == 0) {
        revocations_free(list);
        list = NULL;
    }
    pthread_mutex_lock(&process.lock);
    struct revocations *former = process.list;
    process.list = list;
    unsigned closed = shut_down_revoked();
    uint64_t before = atomic_exchange(&process.generation, generation);
    pthread_mutex_unlock(&process.lock);
    revocations_free(former);
    if (generation == before) {
        return 0;
    }
    chassis_gauge_set(chassis_gauge("chassis_revocations_generation",
                                    "Of the list of revoked certificates in use.", NULL, 0),
                      (int64_t)generation);
    chassis_log_at(chassis_log_module("certificates"),
                   generation > before ? CHASSIS_LOG_INFO : CHASSIS_LOG_WARN,
                   generation > before ? "a list of revocations is in use"
                                       : "Blueprint has an older list of revocations: the later "
                                         "ones are undone",
                   chassis_f_u64("generation", generation), chassis_f_u64("entries", n),
                   chassis_f_u64("closed_connections", closed));
    return 0;
}

uint64_t revocations_generation(void)
{
    return process.generation;
}

bool revocations_refuse(const struct certificate_id *id)
{
    pthread_mutex_lock(&process.lock);
    bool refused = refuses(id);
    pthread_mutex_unlock(&process.lock);
    return refused;
}

bool revocation_add_intermediate(struct chassis_buf *intermediates, const struct certificate_id *id)
{
    if (strcmp(id->issuer, id->subject) == 0) {
        return false;
    }
    chassis_buf_append(intermediates, id->serial, strlen(id->serial) + 1);
    return true;
}

struct revocation_watch *revocation_watch_start(const struct certificate_id *id,
                                                struct chassis_view intermediates, int fd)
{
    struct revocation_watch *w = NULL;
    pthread_mutex_lock(&process.lock);
    if (!refuses_chain(id, intermediates)) {
        w = chassis_base_alloc(sizeof *w);
        *w = (struct revocation_watch){.id = *id, .fd = fd};
        chassis_buf_append_view(&w->intermediates, intermediates);
        chassis_list_append(&process.watches, &w->link);
    }
    pthread_mutex_unlock(&process.lock);
    if (w == NULL) {
        chassis_counter_add(chassis_counter("chassis_revoked_connections_total",
                                            "New connections with a revoked certificate.", NULL, 0),
                            1);
    }
    return w;
}

void revocation_watch_stop(struct revocation_watch *watch)
{
    if (watch != NULL) {
        pthread_mutex_lock(&process.lock);
        chassis_list_remove(&watch->link);
        pthread_mutex_unlock(&process.lock);
        chassis_buf_fini(&watch->intermediates);
        free(watch);
    }
}
