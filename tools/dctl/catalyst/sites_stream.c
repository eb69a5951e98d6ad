/* The streams of a class: dctl sites class stream, and warnings about their backends. */
#include <stdio.h>
#include <string.h>

#include "catalyst/sites.h"
#include "catalyst/streams.h"

#define IS_SET(field) DRAFT__SITE__V1__STREAM_SETTINGS___##field##_##field

bool sites_has_stream_options(const struct dctl *d)
{
    return dctl_flag(d, "take") || dctl_flag(d, "max-age") || dctl_flag(d, "max-bytes") ||
           dctl_flag(d, "max-events") || dctl_flag(d, "when-full") || dctl_flag(d, "reset");
}

static int apply_options(struct dctl *d, SITE(StreamSettings) * s)
{
    Draft__Events__V1__StreamConfig given = DRAFT__EVENTS__V1__STREAM_CONFIG__INIT;
    if (streams_take_rules(d, &given) != 0) {
        return DCTL_USAGE;
    }
    if (given.n_takes != 0) {
        s->n_takes = given.n_takes;
        s->takes = chassis_arena_alloc(&d->arena, s->n_takes * sizeof(void *));
    }
    for (size_t i = 0; i < given.n_takes; i++) {
        SITE(SubjectRule) *rule = s->takes[i] = chassis_arena_alloc(&d->arena, sizeof *rule);
        *rule = (SITE(SubjectRule))SITE_INIT(SUBJECT_RULE);
        rule->source = given.takes[i]->source;
        rule->type = given.takes[i]->type;
        rule->subject = given.takes[i]->subject;
    }
    if (dctl_flag(d, "max-age")) {
        s->_age_max_ms_case = IS_SET(AGE_MAX_MS);
        s->age_max_ms = dctl_duration_ms(d, "max-age", 0);
    }
    if (dctl_flag(d, "max-bytes")) {
        s->_bytes_max_case = IS_SET(BYTES_MAX);
        s->bytes_max = dctl_size(d, "max-bytes", 0);
    }
    if (dctl_flag(d, "max-events")) {
        s->_events_max_case = IS_SET(EVENTS_MAX);
        s->events_max = dctl_number(d, "max-events", 0);
    }
    s->when_full = dctl_field_or(d, "when-full", s->when_full);
    return 0;
}

int sites_set_stream(struct dctl *d, const SITE(SiteClass) * class, char *stream,
                     struct chassis_error *err)
{
    SITE(SetClassStreamRequest) req = SITE_INIT(SET_CLASS_STREAM_REQUEST);
    SITE(StreamSettings) settings = SITE_INIT(STREAM_SETTINGS);
    SITE(SetClassStreamResponse) * res;
    settings.stream = stream;
    for (size_t i = 0; i < class->n_streams && !dctl_flag(d, "reset"); i++) {
        if (strcmp(class->streams[i]->stream, stream) == 0) {
            settings = *class->streams[i];
        }
    }
    if (apply_options(d, &settings) != 0) {
        return DCTL_USAGE;
    }
    req.name = class->name;
    req.settings = &settings;
    if (sites_has_stream_options(d) && DCTL_READ(d, sites_set_class_stream, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    if (strcmp(settings.when_full, "refuse-new") == 0 && settings.age_max_ms == 0) {
        fprintf(stderr,
                "dctl: warning: once '%s' is full at a site, it refuses events until it is purged "
                "there: "
                "give --max-age, or --when-full discard-confirmed if it goes up\n",
                stream);
    }
    return dctl_print_message(d, &settings);
}

/* ---- backends ---- */

static bool is_journal(const char *backend)
{
    return backend[0] == '\0' || strcmp(backend, "journal") == 0;
}

/* The streams that go up, then those that go down. */
static char *stream_at(const SITE(SiteClass) * class, size_t i)
{
    return i < class->n_up ? class->up[i] : class->down[i - class->n_up];
}

static void warn_of_backend(struct dctl *d, const char *class, const char *stream,
                            const char *backend)
{
    dctl_printf(d->err,
                "dctl: warning: the sites of class '%s' cannot copy '%s', because its backend is "
                "'%s': give the class a stream with the backend 'journal'\n",
                class, stream, backend);
}

void sites_warn_of_class(struct dctl *d, const SITE(SiteClass) * class)
{
    for (size_t i = 0; i < class->n_up + class->n_down; i++) {
        Draft__Events__V1__GetStreamRequest req = DRAFT__EVENTS__V1__GET_STREAM_REQUEST__INIT;
        Draft__Events__V1__GetStreamResponse *res;
        struct chassis_error ignored = {0};
        req.name = stream_at(class, i);
        if (DCTL_READ(d, events_stream_service_get, &req, &res, &ignored) == 0 &&
            res->stream != NULL && res->stream->config != NULL &&
            !is_journal(res->stream->config->backend)) {
            warn_of_backend(d, class->name, req.name, res->stream->config->backend);
        }
    }
}

void sites_warn_of_stream(struct dctl *d, const char *stream, const char *backend)
{
    SITE(ListClassesRequest) req = SITE_INIT(LIST_CLASSES_REQUEST);
    SITE(ListClassesResponse) * res;
    struct chassis_error ignored = {0};
    if (is_journal(backend) || DCTL_WRITE(d, sites_list_classes, &req, &res, &ignored) != 0) {
        return;
    }
    for (size_t k = 0; k < res->n_classes; k++) {
        const SITE(SiteClass) *class = res->classes[k];
        for (size_t i = 0; i < class->n_up + class->n_down; i++) {
            if (strcmp(stream_at(class, i), stream) == 0) {
                warn_of_backend(d, class->name, stream, backend);
            }
        }
    }
}
