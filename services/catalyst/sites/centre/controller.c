/* Changes of classes and sites, who may have a link, opening and closing. */
#include "base/prng.h"
#include "catalyst/broker/codec.h"
#include "catalyst/sites/centre/internal.h"

enum { DEDUPE_MS = 120000 }; /* as of any new stream */

static void disconnect(struct cat_centre *c, const struct cat_site *site, const char *why)
{
    if (c->links != NULL) {
        cat_links_disconnect(c->links, site->identity.name, why);
    }
}

static void apply_silence(struct cat_centre *c, const struct cat_site *site)
{
    if (c->links != NULL) {
        cat_links_set_silence(c->links, site->identity.name, site->class->silence_ms);
    }
}

static int check_backlogs(struct cat_centre *c, struct chassis_error *err)
{
    return c->links != NULL ? cat_links_check_backlogs(c->links, err) : 0;
}

static void change_routes(struct cat_centre *c, const struct cat_site *site,
                          const struct cat_site_class *to)
{
    if (c->links != NULL) {
        cat_links_change_routes(c->links, site->identity.name, &to->routes);
    }
}

/* ---- classes ---- */

static bool add_kinds(const struct cat_site_class *class, const char **kinds, size_t *n)
{
    for (size_t i = 0; i < class->n_kinds; i++) {
        size_t k = 0;
        while (k < *n && strcmp(kinds[k], class->kinds[i]) != 0) {
            k++;
        }
        if (k == CAT_FEED_KINDS_MAX) {
            return false;
        }
        kinds[k] = class->kinds[i];
        *n += k == *n;
    }
    return true;
}

static void follow_kinds(struct cat_centre *c)
{
    const char *kinds[CAT_FEED_KINDS_MAX];
    size_t n = 0;
    for (size_t i = 0; i < c->n_classes; i++) {
        add_kinds(c->classes[i], kinds, &n);
    }
    if (c->feed != NULL) {
        cat_feed_follow(c->feed, kinds, n);
    }
}

static int check_class(const struct cat_centre *c, const struct cat_site_class *wanted,
                       const struct cat_site_class *present, struct chassis_error *err)
{
    const char *kinds[CAT_FEED_KINDS_MAX];
    size_t n_kinds = 0;
    if (present == NULL && c->n_classes == CAT_SITE_CLASSES_MAX) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "there are %zu classes, the most: remove some", c->n_classes);
    }
    add_kinds(wanted, kinds, &n_kinds);
    for (size_t i = 0; i < c->n_classes; i++) {
        if (c->classes[i] == present) {
            continue;
        }
        if (!add_kinds(c->classes[i], kinds, &n_kinds)) {
            return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                     "all classes together have at most %d kinds",
                                     CAT_FEED_KINDS_MAX);
        }
        int rc = cat_site_class_check_against(wanted, c->classes[i], err);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

/* So consumers can join, and commands can be published, before the first site connects. After a
 * failure the first link tries again. */
static void create_streams(struct cat_centre *c, const struct cat_site_class *class,
                           struct cat_centre_change *change)
{
    for (uint32_t i = 0; i < class->routes.n; i++) {
        const struct cat_link_route *route = &class->routes.list[i];
        const struct cat_stream_config config = {
            .name = chassis_view_str(route->stream),
            .durability = CAT_FSYNC,
            .dedupe_ms = DEDUPE_MS,
            .description = chassis_view_str(route->up ? "events from sites" : "events for sites")};
        struct cat_stream_info info;
        if (cat_stream_get(c->options.broker, config.name, &info, NULL) == CHASSIS_NOT_FOUND) {
            cat_stream_create(c->options.broker, &config, cat_centre_change_add_part(change),
                              change);
        }
    }
}

static void replace_class(struct cat_centre *c, struct cat_site_class *class,
                          const struct cat_site_class *wanted)
{
    bool same_routes = cat_site_class_same_routes(class, wanted);
    uint32_t n_sites = class->n_sites;
    for (size_t i = 0; !same_routes && i < c->n_sites; i++) {
        if (c->sites[i]->class == class) {
            change_routes(c, c->sites[i], wanted);
        }
    }
    *class = *wanted;
    class->n_sites = n_sites;
    for (size_t i = 0; i < c->n_sites; i++) {
        if (c->sites[i]->class != class) {
            continue;
        }
        c->sites[i]->wanted = c->sites[i]->wanted_version = 0;
        apply_silence(c, c->sites[i]);
        if (!same_routes) {
            disconnect(c, c->sites[i], "the streams of its class have changed");
        }
    }
}

int cat_centre_set_class(struct cat_centre *c, const struct cat_site_class *wanted,
                         cat_done_cb done, void *data, struct chassis_error *err)
{
    struct cat_site_class *class = cat_centre_class(c, wanted->routes.class_name, NULL);
    struct chassis_buf bytes = {0};
    if (check_class(c, wanted, class, err) != 0 || (class != NULL && check_backlogs(c, err) != 0)) {
        return err->code;
    }
    cat_site_class_encode(wanted, &bytes);
    const struct cat_change row = {CAT_ROW_SITE_CLASS, chassis_view_str(wanted->routes.class_name),
                                   chassis_buf_view(&bytes)};
    struct cat_centre_change *change =
        cat_centre_commit_class(c, &row, class, wanted, done, data, err);
    chassis_buf_fini(&bytes);
    if (change == NULL) {
        return err->code;
    }
    if (class != NULL) {
        replace_class(c, class, wanted);
    } else {
        cat_centre_new_class(c, wanted);
    }
    create_streams(c, wanted, change);
    follow_kinds(c);
    cat_centre_copy_records(c);
    return 0;
}

int cat_centre_remove_class(struct cat_centre *c, const char *name, cat_done_cb done, void *data,
                            struct chassis_error *err)
{
    struct cat_site_class *class = cat_centre_class(c, name, err);
    if (class == NULL) { /* an earlier removal may not be stored yet */
        return cat_catalog_explain_wait(cat_broker_catalog(c->options.broker), err);
    }
    if (class->n_sites != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "class '%s' has sites (%u): move or remove them first", name,
                                 class->n_sites);
    }
    const struct cat_change row = {.kind = CAT_ROW_SITE_CLASS, .key = chassis_view_str(name)};
    if (cat_centre_commit_class(c, &row, class, NULL, done, data, err) == NULL) {
        return err->code;
    }
    cat_centre_free_class(c, class);
    follow_kinds(c);
    return 0;
}

/* ---- sites ---- */

/* A change of a site that exists may take rights from it, so a full disk must not refuse it. */
static int commit_site(struct cat_centre *c, const char *name, const struct cat_site_row *row,
                       cat_done_cb done, void *data, struct chassis_error *err)
{
    struct cat_catalog *catalog = cat_broker_catalog(c->options.broker);
    struct chassis_buf bytes = {0};
    cat_row_encode(&cat_site_row_layout, row, &bytes);
    const struct cat_change change = {CAT_ROW_SITE, chassis_view_str(name),
                                      chassis_buf_view(&bytes)};
    cat_catalog_set_urgent(catalog, cat_centre_site(c, name, NULL) != NULL);
    bool accepted = cat_centre_commit(c, &change, 1, done, data, err) != NULL;
    cat_catalog_set_urgent(catalog, false);
    chassis_buf_fini(&bytes);
    return accepted ? 0 : err->code;
}

static void put_into(struct cat_centre *c, struct cat_site *site, struct cat_site_class *class)
{
    change_routes(c, site, class);
    site->class->n_sites--;
    site->class = class;
    class->n_sites++;
    site->wanted = site->wanted_version = 0;
    if (c->links != NULL) {
        cat_links_skip_class(c->links, site->identity.name);
    }
}

static struct cat_site_class *class_of_added(struct cat_centre *c, const struct cat_site *site,
                                             const char *class_name, struct chassis_error *err)
{
    if (site == NULL && c->n_sites == CAT_SITES_MAX) {
        chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                          "there are %zu sites, the most: remove some", c->n_sites);
        return NULL;
    }
    if (site == NULL && class_name[0] == '\0') {
        chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a new site needs a class");
        return NULL;
    }
    return class_name[0] != '\0' ? cat_centre_class(c, class_name, err) : site->class;
}

int cat_centre_admit(struct cat_centre *c, const struct cat_site_identity *identity,
                     const char *class_name, cat_done_cb done, void *data,
                     struct chassis_error *err)
{
    const char *name = identity->name;
    struct cat_site *site = cat_centre_site(c, name, NULL);
    struct cat_site_class *class = class_of_added(c, site, class_name, err);
    if (class == NULL || (site != NULL && site->class != class && check_backlogs(c, err) != 0)) {
        return err->code;
    }
    const struct cat_site_row row = {chassis_view_str(class->routes.class_name), identity->id,
                                     cat_centre_now_ms(c)};
    if (commit_site(c, name, &row, done, data, err) != 0) {
        return err->code;
    }
    chassis_log_info(c->options.log, site != NULL ? "site has a new key" : "site added",
                     chassis_f_str("site", name), chassis_f_str("class", class->routes.class_name));
    if (site == NULL && c->links != NULL) {
        cat_links_reset_counts(c->links, name);
    }
    bool enters = site == NULL || site->class != class;
    site = site != NULL ? site : cat_centre_new_site(c, name, class);
    if (enters) {
        put_into(c, site, class);
    }
    if (c->links != NULL) {
        cat_links_skip_settled(c->links, name);
    }
    site->identity.id = row.key_id;
    site->facts.added_ms = row.added_ms;
    site->facts.twice_ms = 0;
    disconnect(c, site, "the site has got a new key");
    cat_centre_watch(c);
    return 0;
}

int cat_centre_add(struct cat_centre *c, const char *name, const char *class_name, cat_done_cb done,
                   void *data, struct chassis_error *err)
{
    struct cat_site_identity identity = {0};
    if (cat_site_name_check("name", name, err) != 0) {
        return err->code;
    }
    strcpy(identity.name, name);
    chassis_base_random_bytes(&identity.id, sizeof identity.id);
    return cat_centre_admit(c, &identity, class_name, done, data, err);
}

int cat_centre_move(struct cat_centre *c, const char *name, const char *class_name,
                    cat_done_cb done, void *data, struct chassis_error *err)
{
    struct cat_site *site = cat_centre_site(c, name, err);
    struct cat_site_class *class = site != NULL ? cat_centre_class(c, class_name, err) : NULL;
    if (class == NULL || check_backlogs(c, err) != 0) {
        return err->code;
    }
    const struct cat_site_row row = {chassis_view_str(class_name), site->identity.id,
                                     site->facts.added_ms};
    if (commit_site(c, name, &row, done, data, err) != 0) {
        return err->code;
    }
    if (class != site->class) {
        put_into(c, site, class);
        disconnect(c, site, "the site has got another class");
    }
    return 0;
}

int cat_centre_remove(struct cat_centre *c, const char *name, cat_done_cb done, void *data,
                      struct chassis_error *err)
{
    struct cat_site *site = cat_centre_site(c, name, err);
    const struct cat_change rows[] = {{.kind = CAT_ROW_SITE, .key = chassis_view_str(name)},
                                      {.kind = CAT_ROW_SITE_STATE, .key = chassis_view_str(name)}};
    if (site == NULL) { /* as for a class */
        return cat_catalog_explain_wait(cat_broker_catalog(c->options.broker), err);
    }
    if (cat_centre_commit(c, rows, ARRAY_LEN(rows), done, data, err) == NULL) {
        return err->code;
    }
    chassis_log_info(c->options.log, "site removed", chassis_f_str("site", name));
    disconnect(c, site, "the site was removed");
    cat_site_fail_calls(site, "it was removed");
    cat_centre_free_site(c, site);
    return 0;
}

/* ---- links ---- */

static int admit(void *data, const char *text, char ret_site[CAT_LINK_NAME_MAX + 1],
                 struct chassis_error *err)
{
    struct cat_site_identity identity = {0};
    if (!cat_site_identity_parse(text, &identity)) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "the identity is not NAME/ID");
    }
    if (!cat_centre_is_valid(data, &identity)) {
        cat_centre_note_refused(data, &identity);
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "this key is void: the site was removed or added again, "
                                 "or the centre was restored");
    }
    memcpy(ret_site, identity.name, sizeof identity.name);
    return 0;
}

static void routes_of(void *data, const char *name, struct cat_link_routes *ret_routes)
{
    const struct cat_site *site = cat_centre_site(data, name, NULL);
    if (site != NULL) {
        *ret_routes = site->class->routes;
    }
}

static void on_up(void *data, const char *name)
{
    struct cat_site *site = cat_centre_site(data, name, NULL);
    if (site == NULL) {
        return;
    }
    struct cat_site_state *state = &site->facts.state;
    site->unsaved |= state->seen_ms == 0 || state->silent;
    site->facts.connected = true;
    state->seen_ms = cat_centre_now_ms(data);
    state->silent = false;
    apply_silence(data, site);
}

static void on_down(void *data, const char *name, const char *why)
{
    struct cat_centre *c = data;
    struct cat_site *site = cat_centre_site(c, name, NULL);
    if (site == NULL || !site->facts.connected) {
        return;
    }
    cat_centre_note_seen(c, site);
    site->facts.connected = false;
    site->unsaved = true;
    cat_site_copying_reset(c, site);
    cat_site_fail_calls(site, "its link has ended");
}

static void on_message(void *data, const char *name, enum cat_link_kind kind,
                       struct chassis_view bytes)
{
    struct cat_centre *c = data;
    struct cat_site *site = c->closed == NULL ? cat_centre_site(c, name, NULL) : NULL;
    if (site != NULL && kind == CAT_LINK_REPORT) {
        cat_site_take_notice(c, site, bytes);
    } else if (site != NULL && kind == CAT_LINK_ANSWER) {
        cat_site_take_answer(site, bytes);
    }
}

static void on_twice(void *data, const char *name, const char *address)
{
    struct cat_site *site = cat_centre_site(data, name, NULL);
    if (site != NULL) {
        site->facts.twice_ms = cat_centre_now_ms(data);
        cat_site_set_text(&site->facts.twice_address, address[0] != '\0' ? address : "elsewhere");
    }
}

/* ---- opening and closing ---- */

static void centre_free(struct cat_centre *c)
{
    while (c->n_sites != 0) {
        cat_centre_free_site(c, c->sites[c->n_sites - 1]);
    }
    while (c->n_classes != 0) {
        cat_centre_free_class(c, c->classes[c->n_classes - 1]);
    }
    free(c->sites);
    free(c->refused);
    free(c->classes);
    free(c);
}

static int open_links(struct cat_centre *c, struct chassis_error *err)
{
    static const struct cat_links_ops ops = {.admit = admit,
                                             .routes = routes_of,
                                             .up = on_up,
                                             .down = on_down,
                                             .message = on_message,
                                             .twice = on_twice};
    const struct cat_links_options options = {.centre = true,
                                              .broker = c->options.broker,
                                              .loop = c->options.loop,
                                              .log = c->options.log,
                                              .ops = &ops,
                                              .data = c,
                                              .memory_max = c->options.memory_max};
    return c->options.listens ? cat_links_open(&options, &c->links, err) : 0;
}

int cat_centre_open(const struct cat_centre_options *options, struct cat_centre **ret_centre,
                    struct chassis_error *err)
{
    struct cat_centre *c = chassis_base_zalloc(sizeof *c);
    c->options = *options;
    c->opened_ns = chassis_now_ns(options->loop);
    if (cat_centre_load(c, err) != 0 || open_links(c, err) != 0) {
        centre_free(c);
        return err->code;
    }
    if (options->blueprint != NULL) {
        c->feed = cat_feed_new(&(struct cat_feed_options){
            options->blueprint, options->loop, options->log, cat_centre_copy_records, c});
    }
    follow_kinds(c);
    cat_centre_watch(c);
    *ret_centre = c;
    return 0;
}

static void on_released(struct chassis_task *task)
{
    struct cat_centre *c = chassis_container_of(task, struct cat_centre, task);
    void (*closed)(void *) = c->closed;
    void *data = c->closed_data;
    centre_free(c);
    closed(data);
}

static void on_links_closed(void *data)
{
    cat_centre_release(data);
}

void cat_centre_close(struct cat_centre *c, void (*closed)(void *data), void *data)
{
    c->closed = closed;
    c->closed_data = data;
    c->task.run = on_released;
    c->holds++;
    cat_centre_unwatch(c);
    chassis_cancel(c->options.loop, &c->copy);
    cat_feed_free(c->feed);
    c->feed = NULL;
    for (size_t i = 0; i < c->n_sites; i++) {
        cat_site_fail_calls(c->sites[i], "the centre stops, or its leader changes");
    }
    cat_centre_save_states(c, 0, c->n_sites);
    if (c->links != NULL) {
        cat_links_close(c->links, on_links_closed, c);
    } else {
        cat_centre_release(c);
    }
}
