/* The settings that a class has for its streams. */
#include "catalyst/sites/centre/internal.h"
#include "catalyst/sites/link/settings.h"

struct saving {
    struct cat_centre *centre;
    char class_name[CAT_SITE_NAME_MAX + 1];
    cat_done_cb done;
    void *data;
};

static bool has_stream(const struct cat_site_class *class, const char *stream)
{
    return class != NULL && (cat_link_routes_have(&class->routes, stream, true) ||
                             cat_link_routes_have(&class->routes, stream, false));
}

struct cat_centre_change *
cat_centre_commit_class(struct cat_centre *c, const struct cat_change *row,
                        const struct cat_site_class *old, const struct cat_site_class *wanted,
                        cat_done_cb done, void *data, struct chassis_error *err)
{
    struct cat_change rows[1 + CAT_LINK_ROUTES_MAX] = {*row};
    struct cat_route_key keys[CAT_LINK_ROUTES_MAX];
    size_t n = 1;
    for (uint32_t i = 0; old != NULL && i < old->routes.n; i++) {
        const char *stream = old->routes.list[i].stream;
        if (!has_stream(wanted, stream)) {
            rows[n++] =
                (struct cat_change){.kind = CAT_ROW_SITE_ROUTES,
                                    .key = cat_route_key(old->routes.class_name, stream, &keys[i])};
        }
    }
    return cat_centre_commit(c, rows, n, done, data, err);
}

static void on_saved(void *data, int status, const struct chassis_error *err)
{
    struct saving *saving = data;
    struct cat_centre *c = saving->centre;
    const struct cat_site_class *class = cat_centre_class(c, saving->class_name, NULL);
    for (size_t i = 0; c->closed == NULL && c->links != NULL && i < c->n_sites; i++) {
        if (c->sites[i]->class == class) {
            cat_links_disconnect(c->links, c->sites[i]->identity.name,
                                 "the streams of its class have changed");
        }
    }
    saving->done(saving->data, status, err);
    free(saving);
}

int cat_centre_set_stream(struct cat_centre *c, const char *class_name, const char *stream,
                          struct chassis_view settings, cat_done_cb done, void *data,
                          struct chassis_error *err)
{
    const struct cat_site_class *class = cat_centre_class(c, class_name, err);
    struct chassis_buf bytes = {0};
    struct cat_route_key key;
    if (class == NULL) {
        return err->code;
    }
    if (!has_stream(class, stream)) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "class '%s' has no stream '%.128s'",
                                 class_name, stream);
    }
    if (settings.len > CAT_ROUTE_SETTINGS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the settings have %zu bytes, at most %d: use fewer rules",
                                 settings.len, CAT_ROUTE_SETTINGS_MAX);
    }
    struct saving *saving = chassis_base_alloc(sizeof *saving);
    *saving = (struct saving){.centre = c, .done = done, .data = data};
    memcpy(saving->class_name, class->routes.class_name, sizeof saving->class_name);
    cat_row_encode(&cat_route_settings_layout, &(struct cat_route_settings){settings}, &bytes);
    const struct cat_change row = {CAT_ROW_SITE_ROUTES, cat_route_key(class_name, stream, &key),
                                   chassis_buf_view(&bytes)};
    bool accepted = cat_centre_commit(c, &row, 1, on_saved, saving, err) != NULL;
    chassis_buf_fini(&bytes);
    if (!accepted) {
        free(saving);
        return err->code;
    }
    return 0;
}
