/* Which streams have put their dead letters into which others. That outlives the groups, as the dead
 * letters do, and decides who may read them.
 *
 * "STREAM.….dead" names its origin. Any other pair is a row with the key "DEAD/ORIGIN". Memory has it
 * at once. If the catalog refuses, the next dead letter or the next start tries again.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/view.h"
#include "catalyst/broker/codec.h"
#include "catalyst/groups/internal.h"

struct cat_origin {
    struct chassis_view key, dead, stream; /* into `bytes` */
    bool saved;
    uint64_t search; /* the last one that has followed it */
    uint8_t bytes[];
};

struct writing {
    struct cat_work work;
    struct cat_groups *all;
    struct cat_commit commit;
};

enum { SUFFIX_LEN = sizeof ".dead" - 1 };

/* ---- names ---- */

static bool has_suffix(struct chassis_view name)
{
    return name.len > SUFFIX_LEN &&
           memcmp(name.data + name.len - SUFFIX_LEN, ".dead", SUFFIX_LEN) == 0;
}

static bool names_origin(struct chassis_view dead, struct chassis_view stream)
{
    return has_suffix(dead) && dead.len > stream.len && chassis_view_starts_with(dead, stream) &&
           dead.data[stream.len] == '.';
}

static size_t lower_bound(const struct cat_groups *all, struct chassis_view dead,
                          struct chassis_view stream)
{
    size_t low = 0, high = all->n_origins;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        int order = chassis_view_cmp(all->origins[mid]->dead, dead);
        if ((order != 0 ? order : chassis_view_cmp(all->origins[mid]->stream, stream)) < 0) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

static bool is_of(const struct cat_groups *all, size_t i, struct chassis_view dead)
{
    return i < all->n_origins && chassis_view_eq(all->origins[i]->dead, dead);
}

static struct cat_origin *find_or_add(struct cat_groups *all, struct chassis_view dead,
                                      struct chassis_view stream)
{
    size_t i = lower_bound(all, dead, stream), len = dead.len + 1 + stream.len;
    if (is_of(all, i, dead) && chassis_view_eq(all->origins[i]->stream, stream)) {
        return all->origins[i];
    }
    struct cat_origin *o = chassis_base_zalloc(sizeof *o + len);
    memcpy(o->bytes, dead.data, dead.len);
    o->bytes[dead.len] = '/';
    memcpy(o->bytes + dead.len + 1, stream.data, stream.len);
    o->key = chassis_view(o->bytes, len);
    o->dead = chassis_view(o->bytes, dead.len);
    o->stream = chassis_view(o->bytes + dead.len + 1, stream.len);
    all->origins = array_grow(all->origins, &all->origins_cap, all->n_origins + 1, sizeof o);
    memmove(&all->origins[i + 1], &all->origins[i], (all->n_origins++ - i) * sizeof o);
    return all->origins[i] = o;
}

/* ---- rows ---- */

static void writing_abandon(struct cat_work *work)
{
    struct writing *w = chassis_container_of(work, struct writing, work);
    chassis_buf_fini(&w->commit.payload);
    free(w);
}

static void written(struct cat_commit *commit)
{
    struct writing *w = chassis_container_of(commit, struct writing, commit);
    cat_work_end(&w->work, w->all);
    free(w);
}

/* A value without data deletes the row. False if the catalog refuses. */
static bool write_row(struct cat_groups *all, const struct cat_origin *o, struct chassis_view value)
{
    struct chassis_error err = {0};
    struct writing *w = chassis_base_zalloc(sizeof *w);
    w->all = all;
    w->commit.done = written;
    cat_catalog_set_urgent(all->catalog, true); /* a group can be deleted on a full disk */
    int rc = cat_catalog_commit(all->catalog, &(struct cat_change){CAT_ROW_ORIGIN, o->key, value},
                                1, &w->commit, &err);
    cat_catalog_set_urgent(all->catalog, false);
    if (rc == 0) {
        cat_work_begin(&w->work, all, NULL, writing_abandon);
    } else {
        free(w);
    }
    return rc == 0;
}

int cat_origin_admit(struct cat_groups *all, const struct cat_group_config *config,
                     struct chassis_error *err)
{
    const struct cat_groups_options *o = &all->options;
    struct chassis_buf name = {0};
    cat_dead_letter_stream(config, &name);
    struct chassis_view dead = chassis_buf_view(&name);
    bool chosen = !names_origin(dead, config->stream);
    int rc = chosen && o->check_dead_letters != NULL
                 ? o->check_dead_letters(o->check_data, config->stream, dead, err)
                 : 0;
    if (chosen && rc == 0) {
        find_or_add(all, dead, config->stream);
    }
    chassis_buf_fini(&name);
    return rc;
}

void cat_origin_note(struct cat_group *g)
{
    struct chassis_buf dead = {0};
    cat_dead_letter_stream(&g->config, &dead);
    if (!names_origin(chassis_buf_view(&dead), g->config.stream)) {
        const struct cat_number_row row = cat_number_row(0);
        struct cat_origin *o = find_or_add(g->all, chassis_buf_view(&dead), g->config.stream);
        o->saved = o->saved || write_row(g->all, o, chassis_view(&row, sizeof row));
    }
    chassis_buf_fini(&dead);
}

static int load_row(void *all, struct chassis_view key, struct chassis_view value)
{
    const uint8_t *slash = memchr(key.data, '/', key.len);
    if (slash != NULL) {
        size_t len = (size_t)(slash - key.data);
        find_or_add(all, chassis_view(key.data, len), chassis_view(slash + 1, key.len - len - 1))
            ->saved = true;
    }
    return 0;
}

void cat_origins_load(struct cat_groups *all)
{
    cat_catalog_each(all->catalog, CAT_ROW_ORIGIN, load_row, all);
}

void cat_origins_free(struct cat_groups *all)
{
    for (size_t i = 0; i < all->n_origins; i++) {
        free(all->origins[i]);
    }
    free(all->origins);
}

/* ---- forgetting ---- */

struct heirs {
    struct chassis_view stream;
    bool found;
};

static int is_heir(void *data, const struct cat_stream_info *info)
{
    struct heirs *h = data;
    h->found = names_origin(info->config.name, h->stream);
    return h->found;
}

/* Whether dead letters of this stream may be in another one. */
static bool has_heirs(struct cat_groups *all, struct chassis_view stream)
{
    struct heirs h = {.stream = stream};
    cat_stream_list(all->options.broker, stream, chassis_view(NULL, 0), is_heir, &h);
    for (size_t i = 0; i < all->n_origins && !h.found; i++) {
        const struct cat_origin *o = all->origins[i];
        h.found = chassis_view_eq(o->stream, stream) || names_origin(o->stream, stream);
    }
    return h.found;
}

static bool is_configured(const struct cat_groups *all, const struct cat_origin *o)
{
    struct chassis_buf dead = {0};
    bool found = false;
    for (size_t i = cat_groups_after(all, o->stream, chassis_view(NULL, 0), chassis_view(NULL, 0));
         !found && i < all->n && chassis_view_eq(all->sorted[i]->config.stream, o->stream); i++) {
        chassis_buf_clear(&dead);
        cat_dead_letter_stream(&all->sorted[i]->config, &dead);
        found = chassis_view_eq(chassis_buf_view(&dead), o->dead);
    }
    chassis_buf_fini(&dead);
    return found;
}

/* Of a stream that is not there. True if the next origin is at `i` now. */
static bool forget(struct cat_groups *all, size_t i)
{
    struct cat_origin *o = all->origins[i];
    if (is_configured(all, o) || has_heirs(all, o->dead) ||
        !write_row(all, o, chassis_view(NULL, 0))) {
        return false;
    }
    memmove(&all->origins[i], &all->origins[i + 1], (--all->n_origins - i) * sizeof o);
    free(o);
    return true;
}

void cat_origins_forget(struct cat_groups *all, struct chassis_view dead)
{
    for (size_t i = lower_bound(all, dead, chassis_view(NULL, 0)); is_of(all, i, dead);) {
        i += !forget(all, i);
    }
}

void cat_origins_sweep(struct cat_groups *all)
{
    struct cat_stream_info info;
    for (size_t i = 0; i < all->n_origins;) {
        int rc = cat_stream_get(all->options.broker, all->origins[i]->dead, &info, NULL);
        i += rc != CHASSIS_NOT_FOUND || !forget(all, i);
    }
}

/* ---- searching ---- */

static void add_origins(struct cat_groups *all, struct chassis_view dead, struct chassis_buf *queue)
{
    for (size_t i = lower_bound(all, dead, chassis_view(NULL, 0)); is_of(all, i, dead); i++) {
        struct cat_origin *o = all->origins[i];
        if (o->search != all->searches) {
            o->search = all->searches;
            chassis_buf_append(queue, &o->stream, sizeof o->stream);
        }
    }
}

bool cat_dead_letters_come_from(struct cat_groups *all, struct chassis_view stream,
                                bool (*is_wanted)(const void *data, struct chassis_view origin),
                                const void *data)
{
    struct chassis_buf queue = {0}; /* of views */
    bool found = false;
    all->searches++;
    for (size_t at = 0; !found; at += sizeof stream) {
        add_origins(all, stream, &queue);
        for (size_t len = 1; has_suffix(stream) && len < stream.len; len++) {
            if (stream.data[len] == '.') {
                add_origins(all, chassis_view(stream.data, len), &queue);
            }
        }
        if (at == queue.len) {
            break;
        }
        memcpy(&stream, queue.data + at, sizeof stream);
        found = is_wanted(data, stream);
    }
    chassis_buf_fini(&queue);
    return found;
}
