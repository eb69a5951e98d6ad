/* The rows of classes and sites.
 *
 * The state of a site is saved when something in it matters, at most every five minutes; and every
 * hour while the site is connected. So 10,000 sites that report each minute cause few writes.
 */
#include "catalyst/broker/codec.h"
#include "catalyst/sites/centre/internal.h"

#define CHANGED_NS (300 * CHASSIS_NS_PER_S)
#define SEEN_NS    (3600 * CHASSIS_NS_PER_S)

enum { TICK_BYTES = 64 << 10, CLOSE_BYTES = 512 << 10 };

struct cat_centre_change {
    struct cat_commit commit;
    struct cat_centre *centre;
    unsigned parts;
    cat_done_cb done;
    void *data;
};

/* Only the commit decides the outcome. */
static void on_part(void *data, int status, const struct chassis_error *ignored)
{
    struct cat_centre_change *change = data;
    struct chassis_error err = {0};
    if (--change->parts != 0) {
        return;
    }
    if (change->done != NULL) {
        int rc = change->commit.status != 0 ? cat_commit_error(&change->commit, &err) : 0;
        change->done(change->data, rc, rc != 0 ? &err : NULL);
    }
    cat_centre_release(change->centre);
    free(change);
}

static void on_committed(struct cat_commit *commit)
{
    on_part(chassis_container_of(commit, struct cat_centre_change, commit), 0, NULL);
}

static void on_blocked(struct cat_commit *commit, const struct chassis_error *err)
{
    struct cat_centre_change *change =
        chassis_container_of(commit, struct cat_centre_change, commit);
    cat_done_cb done = change->done;
    change->done = NULL;
    if (done != NULL) {
        done(change->data, err->code, err);
    }
}

struct cat_centre_change *cat_centre_commit(struct cat_centre *c, const struct cat_change *rows,
                                            size_t n, cat_done_cb done, void *data,
                                            struct chassis_error *err)
{
    struct cat_centre_change *change = chassis_base_alloc(sizeof *change);
    *change =
        (struct cat_centre_change){{.done = on_committed, .blocked = on_blocked}, c, 1, done, data};
    if (cat_catalog_commit(cat_broker_catalog(c->options.broker), rows, n, &change->commit, err) !=
        0) {
        free(change);
        return NULL;
    }
    c->holds++;
    return change;
}

cat_done_cb cat_centre_change_add_part(struct cat_centre_change *change)
{
    change->parts++;
    return on_part;
}

/* ---- states ---- */

static bool is_due(const struct cat_centre *c, const struct cat_site *site, uint64_t now_ns)
{
    if (c->closed != NULL) {
        return site->unsaved || site->facts.connected;
    }
    if (site->unsaved) {
        return site->saved_ns == 0 || now_ns - site->saved_ns >= CHANGED_NS;
    }
    return site->facts.connected &&
           now_ns - (site->saved_ns != 0 ? site->saved_ns : c->opened_ns) >= SEEN_NS;
}

void cat_centre_save_states(struct cat_centre *c, size_t first, size_t n)
{
    uint64_t now_ns = chassis_now_ns(c->options.loop);
    size_t room = c->closed != NULL ? CLOSE_BYTES : TICK_BYTES, n_rows = 0, end = first;
    struct cat_change *rows = chassis_base_alloc((n + 1) * sizeof *rows);
    struct chassis_buf values = {0};
    for (; end < first + n && values.len < room; end++) {
        const struct cat_site *site = c->sites[end];
        size_t before = values.len;
        if (is_due(c, site, now_ns)) {
            cat_row_encode(&cat_site_state_layout, &site->facts.state, &values);
            rows[n_rows++] = (struct cat_change){CAT_ROW_SITE_STATE,
                                                 chassis_view_str(site->identity.name),
                                                 {.len = values.len - before}};
        }
    }
    for (size_t i = 0, at = 0; i < n_rows; at += rows[i++].value.len) {
        rows[i].value.data = values.data + at;
    }
    bool saved = n_rows != 0 && cat_centre_commit(c, rows, n_rows, NULL, NULL, NULL) != NULL;
    for (size_t i = first; saved && i < end; i++) {
        if (is_due(c, c->sites[i], now_ns)) {
            c->sites[i]->unsaved = false;
            c->sites[i]->saved_ns = now_ns;
        }
    }
    chassis_buf_fini(&values);
    free(rows);
}

/* ---- loading ---- */

struct loading {
    struct cat_centre *centre;
    struct chassis_error *err;
    int rc;
};

static int load_class(void *data, struct chassis_view key, struct chassis_view row)
{
    struct loading *l = data;
    struct cat_site_class class;
    char name[CAT_SITE_NAME_MAX + 1];
    snprintf(name, sizeof name, "%.*s", CHASSIS_VIEW_ARG(key));
    l->rc = cat_site_class_decode(name, row, &class, l->err);
    if (l->rc != 0) {
        chassis_error_wrap(l->err, "class of sites '%s'", name);
        return l->rc;
    }
    cat_centre_new_class(l->centre, &class);
    return 0;
}

static int load_state(struct cat_centre *c, struct cat_site *site, struct chassis_error *err)
{
    struct chassis_view row;
    struct cat_site_state state;
    if (cat_catalog_get(cat_broker_catalog(c->options.broker), CAT_ROW_SITE_STATE,
                        chassis_view_str(site->identity.name), &row) != 0) {
        return 0;
    }
    int rc = cat_row_decode(&cat_site_state_layout, row, NULL, 0, &state, err);
    if (rc != 0) {
        return rc;
    }
    site->facts.state = state;
    site->facts.state.report = chassis_view(NULL, 0);
    cat_site_take_report(site, state.report);
    site->unsaved = false;
    return 0;
}

static int read_site(struct cat_centre *c, const char *name, struct chassis_view bytes,
                     struct chassis_error *err)
{
    struct cat_site_row row;
    char class_name[CAT_SITE_NAME_MAX + 1];
    int rc = cat_row_decode(&cat_site_row_layout, bytes, NULL, 0, &row, err);
    if (rc != 0) {
        return rc;
    }
    snprintf(class_name, sizeof class_name, "%.*s", CHASSIS_VIEW_ARG(row.class_name));
    struct cat_site_class *class = cat_centre_class(c, class_name, NULL);
    if (class == NULL) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "its class '%s' is missing", class_name);
    }
    struct cat_site *site = cat_centre_new_site(c, name, class);
    site->identity.id = row.key_id;
    site->facts.added_ms = row.added_ms;
    return load_state(c, site, err);
}

static int load_site(void *data, struct chassis_view key, struct chassis_view row)
{
    struct loading *l = data;
    char name[CAT_SITE_NAME_MAX + 1];
    snprintf(name, sizeof name, "%.*s", CHASSIS_VIEW_ARG(key));
    l->rc = read_site(l->centre, name, row, l->err);
    if (l->rc != 0) {
        chassis_error_wrap(l->err, "site '%s'", name);
    }
    return l->rc;
}

int cat_centre_load(struct cat_centre *c, struct chassis_error *err)
{
    struct cat_catalog *catalog = cat_broker_catalog(c->options.broker);
    struct loading l = {c, err, 0};
    cat_catalog_each(catalog, CAT_ROW_SITE_CLASS, load_class, &l);
    if (l.rc == 0 && c->n_classes != 0) {
        cat_catalog_each(catalog, CAT_ROW_SITE, load_site, &l);
    }
    return l.rc;
}
