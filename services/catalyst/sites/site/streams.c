/* Gives the site's streams the settings of its class, once on each link. While the link is up, it
 * also makes room in those with discard-confirmed. */
#include "catalyst/sites/site/streams.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/view.h"
#include "catalyst/broker/codec.h"
#include "catalyst/sites/site/internal.h"
#include "runtime/size_defaults.h"

enum { SOON_MS = 100, RETRY_MS = 10000, QUICK_ROUNDS = 50, DISK_TENTHS = 5, BYTES_MIN = 1024 };

struct cat_class_streams {
    struct cat_own_site *site;
    struct chassis_arena arena;
    struct chassis_timer timer, room;
    SITE(StreamSettings) * list[CAT_LINK_ROUTES_MAX];
    unsigned n, rounds;
    struct chassis_error failure, lowered;
};

bool cat_stream_settings_discard_confirmed(const SITE(StreamSettings) * settings)
{
    return strcmp(settings->when_full, "discard-confirmed") == 0;
}

int cat_stream_settings_apply(const SITE(StreamSettings) * settings,
                              struct cat_selection rules[CAT_SELECTIONS_MAX],
                              struct cat_stream_config *config, struct chassis_error *err)
{
    if (settings->bytes_max != 0 && settings->bytes_max < BYTES_MIN) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a limit of %" PRIu64
                                 " bytes holds hardly an event: give at least 1KiB",
                                 settings->bytes_max);
    }
    for (size_t i = 0; i < MIN(settings->n_takes, CAT_SELECTIONS_MAX); i++) {
        const SITE(SubjectRule) *rule = settings->takes[i];
        rules[i] =
            (struct cat_selection){chassis_view_str(rule->source), chassis_view_str(rule->type),
                                   chassis_view_str(rule->subject)};
    }
    if (settings->n_takes != 0) {
        config->takes = (struct record_list){rules, settings->n_takes};
    }
    config->age_max_ms =
        settings->_age_max_ms_case != 0 ? settings->age_max_ms : config->age_max_ms;
    config->bytes_max = settings->_bytes_max_case != 0 ? settings->bytes_max : config->bytes_max;
    config->events_max =
        settings->_events_max_case != 0 ? settings->events_max : config->events_max;
    if (strcmp(settings->when_full, "discard-old") == 0) {
        config->when_full = CAT_DISCARD_OLD;
    } else if (strcmp(settings->when_full, "refuse-new") == 0 ||
               cat_stream_settings_discard_confirmed(settings)) {
        config->when_full = CAT_REFUSE_NEW;
    } else if (settings->when_full[0] != '\0') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "when_full is discard-old, discard-confirmed or refuse-new");
    }
    return cat_stream_validate(config, err);
}

/* The limits share half of the disk. The largest are lowered first, to one common size. */
static void fit_limits(struct cat_class_streams *all)
{
    uint64_t tenth = chassis_runtime_fit(all->site->options.directory).tenth, share = 0;
    if (tenth == UINT64_MAX) {
        return;
    }
    for (unsigned round = 0; round < all->n; round++) {
        uint64_t room = DISK_TENTHS * tenth, n_larger = 0;
        for (unsigned i = 0; i < all->n; i++) {
            n_larger += all->list[i]->bytes_max > share;
            room -= all->list[i]->bytes_max <= share ? all->list[i]->bytes_max : 0;
        }
        share = n_larger != 0 ? room / n_larger : share;
    }
    for (unsigned i = 0; i < all->n; i++) {
        if (all->list[i]->bytes_max > share) {
            all->list[i]->bytes_max = share;
            chassis_error_set(&all->lowered, CHASSIS_NO_SPACE,
                              "the limit of stream '%s' is lowered to %" PRIu64
                              " KiB to fit the disk",
                              all->list[i]->stream, share >> 10);
        }
    }
}

static bool is_same(const struct cat_stream_config *a, const struct cat_stream_config *b)
{
    struct chassis_buf x = {0}, y = {0};
    cat_row_encode(&cat_stream_config_layout, a, &x);
    cat_row_encode(&cat_stream_config_layout, b, &y);
    bool same = chassis_view_eq(chassis_buf_view(&x), chassis_buf_view(&y));
    chassis_buf_fini(&x);
    chassis_buf_fini(&y);
    return same;
}

static void on_updated(void *site, int status, const struct chassis_error *err)
{
    struct cat_own_site *s = site;
    if (status != 0 && s->class_streams != NULL) {
        s->class_streams->failure = *err;
    }
    cat_own_site_release(s);
}

/* True if the stream has the settings already. The link may still be creating it. */
static bool update(struct cat_class_streams *all, const SITE(StreamSettings) * settings)
{
    struct cat_own_site *s = all->site;
    struct cat_selection rules[CAT_SELECTIONS_MAX];
    struct cat_stream_info info;
    if (cat_stream_get(s->options.broker, chassis_view_str(settings->stream), &info,
                       &all->failure) != 0) {
        return false;
    }
    struct cat_stream_config config = info.config;
    if (cat_stream_settings_apply(settings, rules, &config, &all->failure) != 0) {
        return false;
    }
    if (is_same(&config, &info.config)) {
        return true;
    }
    s->holds++;
    cat_stream_update(s->options.broker, &config, on_updated, s);
    return false;
}

static void on_timer(struct chassis_timer *timer)
{
    struct cat_class_streams *all = chassis_container_of(timer, struct cat_class_streams, timer);
    bool done = true;
    if (all->rounds++ == 0) {
        fit_limits(all);
    }
    chassis_error_clear(&all->failure);
    for (unsigned i = 0; i < all->n; i++) {
        done &= update(all, all->list[i]);
    }
    if (!done) {
        chassis_post_after(all->site->loop, timer,
                           (all->rounds < QUICK_ROUNDS ? SOON_MS : RETRY_MS) * CHASSIS_NS_PER_MS);
    }
}

static bool discards_confirmed(const struct cat_class_streams *all, struct chassis_view stream)
{
    for (unsigned i = 0; i < all->n; i++) {
        if (chassis_view_is(stream, all->list[i]->stream)) {
            return cat_stream_settings_discard_confirmed(all->list[i]);
        }
    }
    return false;
}

/* A full stream gets no further confirmation, and a consumer group may catch up after the last. */
static void make_room(struct chassis_timer *timer)
{
    struct cat_class_streams *all = chassis_container_of(timer, struct cat_class_streams, room);
    struct cat_own_site *s = all->site;
    struct cat_link_status link;
    struct cat_stream_info info;
    bool needed = false;
    cat_links_status(s->links, CAT_LINK_CENTRE, &link);
    for (uint32_t i = 0; i < link.n_streams; i++) {
        struct chassis_view name = chassis_view_str(link.streams[i].route.stream);
        if (!link.streams[i].route.up || !discards_confirmed(all, name)) {
            continue;
        }
        needed = true;
        if (cat_stream_get(s->options.broker, name, &info, NULL) == 0) {
            cat_own_site_make_room(s, &info,
                                   info.log.readable - cat_links_unsettled(s->links, name), true);
        }
    }
    if (needed) {
        chassis_post_after(s->loop, timer, RETRY_MS * CHASSIS_NS_PER_MS);
    }
}

void cat_class_streams_confirmed(void *site, const struct cat_stream_info *stream,
                                 uint64_t confirmed)
{
    struct cat_own_site *s = site;
    if (s->class_streams != NULL && discards_confirmed(s->class_streams, stream->config.name)) {
        cat_own_site_make_room(s, stream, confirmed, false);
    } else {
        cat_own_site_trim(s, stream, confirmed);
    }
}

void cat_class_streams_add(void *site, struct chassis_view stream, struct chassis_view settings)
{
    struct cat_own_site *s = site;
    struct cat_class_streams *all = s->class_streams;
    void *message = NULL;
    if (all == NULL) {
        all = s->class_streams = chassis_base_alloc(sizeof *all);
        *all = (struct cat_class_streams){.site = s, .timer.run = on_timer, .room.run = make_room};
        chassis_arena_init(&all->arena, NULL, 0, 0);
        chassis_post_after(s->loop, &all->timer, 0);
        chassis_post_after(s->loop, &all->room, RETRY_MS * CHASSIS_NS_PER_MS);
    }
    if (all->n < CAT_LINK_ROUTES_MAX &&
        chassis_decode(&draft__site__v1__stream_settings__descriptor, settings, &all->arena,
                       &message, NULL) == 0) {
        all->list[all->n] = message;
        all->list[all->n++]->stream = chassis_arena_text(&all->arena, stream);
    }
}

const char *cat_own_site_settings_problem(const struct cat_own_site *s)
{
    const struct cat_class_streams *all = s->class_streams;
    if (all != NULL && all->failure.code != 0 && all->rounds >= QUICK_ROUNDS) {
        return all->failure.text;
    }
    return all != NULL && all->lowered.code != 0 ? all->lowered.text : NULL;
}

void cat_class_streams_stop(struct cat_own_site *s)
{
    if (s->class_streams != NULL) {
        chassis_cancel(s->loop, &s->class_streams->timer);
        chassis_cancel(s->loop, &s->class_streams->room);
        chassis_arena_fini(&s->class_streams->arena);
        free(s->class_streams);
        s->class_streams = NULL;
    }
}
