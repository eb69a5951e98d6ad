/* Families and members: finding, making, checking names. */
#include "metrics/registry.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/utf8.h"
#include "metrics/series.h"

pthread_mutex_t chassis_metrics_lock = PTHREAD_MUTEX_INITIALIZER;
struct chassis_metrics_family *chassis_metrics_families;
static struct chassis_table all_members;

static const double default_bounds[] = {
    0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025,
    0.05,    0.1,    0.25,    0.5,    1,     2.5,    5,     10,
};

static bool valid_name(const char *name)
{
    if (!((name[0] >= 'a' && name[0] <= 'z') || name[0] == '_')) {
        return false;
    }
    return name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_")] == '\0';
}

static bool ends_with(const char *text, const char *end)
{
    size_t len = strlen(text), end_len = strlen(end);
    return len >= end_len && strcmp(text + len - end_len, end) == 0;
}

/* An invalid name is a bug in the caller. The first test that uses the name finds it. */
static void check_family(const char *name, enum chassis_metrics_kind kind)
{
    CHASSIS_ASSERT(valid_name(name));
    switch (kind) {
    case CHASSIS_METRICS_COUNTER:
        CHASSIS_ASSERT(ends_with(name, "_total"));
        return;
    case CHASSIS_METRICS_HISTOGRAM:
        CHASSIS_ASSERT(!ends_with(name, "_bucket") && !ends_with(name, "_sum"));
        /* fall through */
    case CHASSIS_METRICS_GAUGE:
    case CHASSIS_METRICS_GAUGE_FN:
        CHASSIS_ASSERT(!ends_with(name, "_total") && !ends_with(name, "_count"));
        return;
    case CHASSIS_METRICS_SERIES:
        CHASSIS_ASSERT(!ends_with(name, "_count"));
        return;
    case CHASSIS_METRICS_DOUBLE_FN:
        return;
    }
    CHASSIS_PANIC("unknown kind %d of metric '%s'", (int)kind, name);
}

/* A byte that is not UTF-8 becomes U+FFFD, because Prometheus would refuse the whole page for it. */
void chassis_metrics_escape(const char *text, bool quoted, struct chassis_buf *out)
{
    struct chassis_view all = chassis_view_str(text);
    for (size_t at = 0; at < all.len;) {
        const uint8_t *p = all.data + at;
        size_t n = chassis_utf8_len(p, all.len - at);
        if (n == 0) {
            chassis_utf8_append(0xfffd, out);
        } else if (*p == '\\' || *p == '\n' || (quoted && *p == '"')) {
            chassis_buf_append_byte(out, '\\');
            chassis_buf_append_byte(out, *p == '\n' ? 'n' : *p);
        } else {
            chassis_buf_append(out, p, n);
        }
        at += n != 0 ? n : 1;
    }
}

/* `name="value",…` with '\', '"' and line ends escaped as the format wants it. `value` replaces
 * every value when not NULL. */
static char *labels_render(const struct chassis_label *labels, size_t n, const char *value)
{
    struct chassis_buf out = {0};
    chassis_buf_append_str(&out, "");
    for (size_t i = 0; i < n; i++) {
        CHASSIS_ASSERT(valid_name(labels[i].name) && strncmp(labels[i].name, "__", 2) != 0);
        CHASSIS_ASSERT(strcmp(labels[i].name, "le") != 0);
        for (size_t k = 0; k < i; k++) {
            CHASSIS_ASSERT(strcmp(labels[i].name, labels[k].name) != 0);
        }
        chassis_buf_printf(&out, "%s%s=\"", i != 0 ? "," : "", labels[i].name);
        chassis_metrics_escape(value != NULL ? value : labels[i].value, true, &out);
        chassis_buf_append_str(&out, "\"");
    }
    return (char *)out.data;
}

static struct chassis_metrics_family *family_get(const char *name, const char *help,
                                                 enum chassis_metrics_kind kind)
{
    struct chassis_metrics_family **place = &chassis_metrics_families;
    while (*place != NULL && strcmp((*place)->name, name) < 0) {
        place = &(*place)->next;
    }
    if (*place != NULL && strcmp((*place)->name, name) == 0) {
        CHASSIS_ASSERT((*place)->kind == kind); /* one name, two types */
        return *place;
    }
    check_family(name, kind);
    CHASSIS_ASSERT(help != NULL && help[0] != '\0');
    struct chassis_metrics_family *family = chassis_base_zalloc(sizeof *family);
    family->name = chassis_base_strdup(name);
    family->help = chassis_base_strdup(help);
    family->kind = kind;
    family->next = *place;
    *place = family;
    return family;
}

static uint32_t hash_of(const struct chassis_metrics_family *family, const char *labels)
{
    return (uint32_t)(chassis_fnv1a(family->name, strlen(family->name)) ^
                      chassis_fnv1a(labels, strlen(labels)));
}

static struct chassis_metrics_member *member_find(const struct chassis_metrics_family *family,
                                                  const char *labels)
{
    struct chassis_metrics_member *m = chassis_table_chain(&all_members, hash_of(family, labels));
    while (m != NULL && (m->family != family || strcmp(m->labels, labels) != 0)) {
        m = m->link.next;
    }
    return m;
}

/* Finds or creates the member with these labels. Beyond the limit, new labels are
 * counted under the value "other". An unbounded family would exhaust the memory of the service and
 * of Prometheus. */
static struct chassis_metrics_member *member_get(struct chassis_metrics_family *family,
                                                 const struct chassis_label *labels, size_t n)
{
    char *text = labels_render(labels, n, NULL);
    struct chassis_metrics_member *m = member_find(family, text);
    if (m == NULL && n != 0 && family->n_members >= CHASSIS_METRICS_PER_FAMILY_MAX) {
        free(text);
        text = labels_render(labels, n, "other");
        m = member_find(family, text);
    }
    if (m != NULL) {
        free(text);
        return m;
    }
    m = chassis_base_zalloc(sizeof *m);
    m->family = family;
    m->labels = text;
    chassis_table_add(&all_members, &m->link, hash_of(family, text));
    *(family->last != NULL ? &family->last->next : &family->members) = m;
    family->last = m;
    family->n_members++;
    return m;
}

static void *line_alloc(size_t len)
{
    void *p = NULL;
    if (posix_memalign(&p, 64, len) != 0) {
        CHASSIS_PANIC("out of memory allocating %zu bytes", len);
    }
    memset(p, 0, len);
    return p;
}

struct chassis_counter *chassis_counter(const char *name, const char *help,
                                        const struct chassis_label *labels, size_t n_labels)
{
    pthread_mutex_lock(&chassis_metrics_lock);
    struct chassis_metrics_member *m =
        member_get(family_get(name, help, CHASSIS_METRICS_COUNTER), labels, n_labels);
    if (m->is.counter == NULL) {
        m->is.counter = line_alloc(sizeof *m->is.counter);
    }
    struct chassis_counter *counter = m->is.counter;
    pthread_mutex_unlock(&chassis_metrics_lock);
    return counter;
}

struct chassis_gauge *chassis_gauge(const char *name, const char *help,
                                    const struct chassis_label *labels, size_t n_labels)
{
    pthread_mutex_lock(&chassis_metrics_lock);
    struct chassis_metrics_member *m =
        member_get(family_get(name, help, CHASSIS_METRICS_GAUGE), labels, n_labels);
    if (m->is.gauge == NULL) {
        m->is.gauge = line_alloc(sizeof *m->is.gauge);
    }
    struct chassis_gauge *gauge = m->is.gauge;
    pthread_mutex_unlock(&chassis_metrics_lock);
    return gauge;
}

static void family_bounds(struct chassis_metrics_family *family, const double *bounds, size_t n)
{
    if (family->bounds != NULL) { /* all members of a family have the same buckets */
        CHASSIS_ASSERT(family->n_bounds == n &&
                       memcmp(family->bounds, bounds, n * sizeof *bounds) == 0);
        return;
    }
    CHASSIS_ASSERT(n > 0);
    for (size_t i = 0; i < n; i++) {
        CHASSIS_ASSERT(isfinite(bounds[i]) && (i == 0 || bounds[i] > bounds[i - 1]));
    }
    family->bounds = chassis_base_alloc(n * sizeof *bounds);
    memcpy(family->bounds, bounds, n * sizeof *bounds);
    family->n_bounds = n;
}

struct chassis_histogram *chassis_histogram(const char *name, const char *help,
                                            const double *bounds, size_t n_bounds,
                                            const struct chassis_label *labels, size_t n_labels)
{
    if (bounds == NULL) {
        bounds = default_bounds;
        n_bounds = sizeof default_bounds / sizeof default_bounds[0];
    }
    pthread_mutex_lock(&chassis_metrics_lock);
    struct chassis_metrics_family *family = family_get(name, help, CHASSIS_METRICS_HISTOGRAM);
    family_bounds(family, bounds, n_bounds);
    struct chassis_metrics_member *m = member_get(family, labels, n_labels);
    if (m->is.histogram == NULL) {
        struct chassis_histogram *h = line_alloc(sizeof *h + (n_bounds + 1) * sizeof h->buckets[0]);
        h->bounds = family->bounds;
        h->n_bounds = n_bounds;
        m->is.histogram = h;
    }
    struct chassis_histogram *histogram = m->is.histogram;
    pthread_mutex_unlock(&chassis_metrics_lock);
    return histogram;
}

void chassis_gauge_fn(const char *name, const char *help, const struct chassis_label *labels,
                      size_t n_labels, int64_t (*read)(void *data), void *data)
{
    pthread_mutex_lock(&chassis_metrics_lock);
    struct chassis_metrics_member *m =
        member_get(family_get(name, help, CHASSIS_METRICS_GAUGE_FN), labels, n_labels);
    m->is.fn.read = read;
    m->is.fn.data = data;
    pthread_mutex_unlock(&chassis_metrics_lock);
}

void chassis_metrics_double_fn(const char *name, const char *help, double (*read)(void))
{
    pthread_mutex_lock(&chassis_metrics_lock);
    struct chassis_metrics_member *m =
        member_get(family_get(name, help, CHASSIS_METRICS_DOUBLE_FN), NULL, 0);
    m->is.fn.read_double = read;
    pthread_mutex_unlock(&chassis_metrics_lock);
}

static void put_line(struct chassis_series *set, char *labels, int64_t value)
{
    chassis_buf_printf(&set->lines, "%s{%s} %lld\n", set->name, labels, (long long)value);
    free(labels);
}

void chassis_series_add(struct chassis_series *set, const struct chassis_label *labels,
                        size_t n_labels, int64_t value)
{
    if (set->n < CHASSIS_SERIES_MAX) {
        set->n++;
        put_line(set, labels_render(labels, n_labels, NULL), value);
    } else if (set->other_labels == NULL) {
        set->other_labels = labels_render(labels, n_labels, "(other)");
        set->other = value;
    } else if (!set->greatest) {
        set->other += value;
    } else if (value > set->other) {
        set->other = value;
    }
}

void chassis_series_publish(struct chassis_series *set)
{
    if (set->other_labels != NULL) {
        put_line(set, set->other_labels, set->other);
    }
    pthread_mutex_lock(&chassis_metrics_lock);
    struct chassis_metrics_family *family =
        family_get(set->name, set->help, CHASSIS_METRICS_SERIES);
    chassis_buf_fini(&family->lines);
    family->lines = chassis_buf_move(&set->lines);
    pthread_mutex_unlock(&chassis_metrics_lock);
    set->n = 0;
    set->other_labels = NULL;
}
