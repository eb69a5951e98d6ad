#include "catalyst/rpc/diversion.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/view.h"
#include "catalyst/event/subject.h"
#include "catalyst/rpc/access.h"

#define DIALECT(name) DRAFT__EVENTS__V1__FILTER__DIALECT_##name

enum { STREAMS_MAX = 10, GROUPS_MAX = 100 };

struct cat_diversion {
    struct chassis_list link;
    struct chassis_call *call;
    struct chassis_arena arena;
    struct broker_filters filters;
    struct chassis_buf message; /* the present Diversion, encoded */
    bool is_member, unsent;
};

/* ---- filters against rules ---- */

static struct chassis_view pattern_of(const struct cat_selection *rule, const char *attribute)
{
    if (strcmp(attribute, "type") == 0) {
        return rule->type;
    }
    if (strcmp(attribute, "source") == 0) {
        return rule->source;
    }
    return strcmp(attribute, "subject") == 0 ? rule->subject : chassis_view(NULL, 0);
}

/* False only if no event can match both. */
static bool may_match(const EV(Filter) * f, const struct cat_selection *rule)
{
    bool exact = f->dialect_case == DIALECT(EXACT), any = f->dialect_case == DIALECT(ANY);
    if (any || f->dialect_case == DIALECT(ALL)) {
        for (size_t i = 0; i < f->all->n_filters; i++) {
            if (may_match(f->all->filters[i], rule) == any) {
                return any;
            }
        }
        return !any;
    }
    for (size_t i = 0; (exact || f->dialect_case == DIALECT(PREFIX)) && i < f->exact->n_values;
         i++) {
        struct chassis_view pattern = pattern_of(rule, f->exact->values[i]->key);
        struct chassis_view value = chassis_view_str(f->exact->values[i]->value);
        if (pattern.len != 0 &&
            !(exact ? cat_subject_match(pattern, value) : cat_subject_may_begin(pattern, value))) {
            return false;
        }
    }
    return true;
}

static bool pattern_includes(struct chassis_view wide, struct chassis_view narrow)
{
    return wide.len == 0 || chassis_view_is(wide, ">") || chassis_view_eq(wide, narrow);
}

/* Whether `f` asks for one type that the pattern matches, or for "a." when the pattern is "a.>". */
static bool takes_whole_type(struct chassis_view pattern, const EV(Filter) * f)
{
    bool exact = f->dialect_case == DIALECT(EXACT);
    if ((!exact && f->dialect_case != DIALECT(PREFIX)) || f->exact->n_values != 1 ||
        strcmp(f->exact->values[0]->key, "type") != 0) {
        return false;
    }
    bool open_end = pattern.len != 0 && pattern.data[pattern.len - 1] == '>';
    struct chassis_view type = chassis_view_str(f->exact->values[0]->value);
    return exact ? cat_subject_match(pattern, type)
                 : open_end &&
                       chassis_view_starts_with(type, chassis_view(pattern.data, pattern.len - 1));
}

/* Whether `kept` takes all events of `rule`, or all of the type that the filters ask for. */
static bool keeps(const struct cat_selection *kept, const struct cat_selection *rule,
                  struct broker_filters filters)
{
    if (!pattern_includes(kept->source, rule->source) ||
        !pattern_includes(kept->subject, rule->subject)) {
        return false;
    }
    for (size_t i = 0; i < filters.n; i++) {
        if (takes_whole_type(kept->type, filters.items[i])) {
            return true;
        }
    }
    return pattern_includes(kept->type, rule->type);
}

/* An event goes to every stream whose rule it matches, so "default" can keep it by a rule too. */
static bool diverts(const struct cat_stream_config *stream,
                    const struct cat_stream_config *fallback, struct broker_filters filters)
{
    const struct cat_selection *rules = stream->takes.items, *own = fallback->takes.items;
    for (size_t i = 0; i < stream->takes.n; i++) {
        bool takes = true;
        for (size_t k = 0; takes && k < filters.n; k++) {
            takes = may_match(filters.items[k], &rules[i]);
        }
        for (size_t k = 0; takes && k < fallback->takes.n; k++) {
            takes = !keeps(&own[k], &rules[i], filters);
        }
        if (takes) {
            return true;
        }
    }
    return false;
}

/* A missing stream has no rules. */
static struct cat_stream_config config_of(const struct cat_service *service,
                                          struct chassis_view name)
{
    struct cat_stream_info info;
    return cat_stream_get(service->broker, name, &info, NULL) == 0 ? info.config
                                                                   : (struct cat_stream_config){0};
}

/* ---- consumers ---- */

static struct chassis_list *list_of(struct cat_service *service)
{
    if (service->diversions.next == NULL) {
        chassis_list_init(&service->diversions);
    }
    return &service->diversions;
}

struct search {
    const struct cat_diversion *of;
    struct cat_stream_config fallback;
    struct chassis_buf message;
    unsigned n;
};

static int search_stream(void *data, const struct cat_stream_info *info)
{
    struct search *s = data;
    if (diverts(&info->config, &s->fallback, s->of->filters)) {
        bool shown = cat_could_look(s->of->call, info->config.name);
        wire_append_bytes(&s->message, 1, shown ? info->config.name : chassis_view_str("(hidden)"));
        s->n++;
    }
    return s->n == STREAMS_MAX;
}

static void refresh(struct cat_diversion *d)
{
    const struct cat_service *service = cat_service_of(d->call);
    struct chassis_view none = {NULL, 0};
    struct search s = {.of = d, .fallback = config_of(service, cat_stream_or_default(""))};
    cat_stream_list(service->broker, none, none, search_stream, &s);
    d->unsent |= !chassis_view_eq(chassis_buf_view(&s.message), chassis_buf_view(&d->message));
    chassis_buf_fini(&d->message);
    d->message = s.message;
    cat_diversion_send(d);
}

void cat_diversion_send(struct cat_diversion *d)
{
    struct chassis_buf out = {0};
    if (d == NULL || !d->unsent) {
        return;
    }
    wire_append_bytes(&out, d->is_member ? 6 : 5, chassis_buf_view(&d->message));
    d->unsent =
        chassis_call_send_bytes(d->call, chassis_buf_view(&out)) == CHASSIS_RESOURCE_EXHAUSTED;
    chassis_buf_fini(&out);
}

struct cat_diversion *cat_diversion_watch(struct chassis_call *call, struct chassis_view stream,
                                          struct broker_filters filters)
{
    if (!chassis_view_eq(stream, cat_stream_or_default(""))) {
        return NULL;
    }
    struct cat_diversion *d = chassis_base_zalloc(sizeof *d);
    d->call = call;
    d->is_member = chassis_call_method(call) == &events_group_service_join_method;
    chassis_arena_init(&d->arena, NULL, 0, 0);
    d->filters = cat_filters_decoded(&d->arena, cat_filters_encoded(&d->arena, filters));
    chassis_list_append(list_of(cat_service_of(call)), &d->link);
    refresh(d);
    return d;
}

void cat_diversion_free(struct cat_diversion *d)
{
    if (d != NULL) {
        chassis_list_remove(&d->link);
        chassis_arena_fini(&d->arena);
        chassis_buf_fini(&d->message);
        free(d);
    }
}

void cat_diversions_update(struct cat_service *service, struct chassis_view stream)
{
    if (service->closed) {
        return;
    }
    struct cat_stream_config changed = config_of(service, stream);
    struct cat_stream_config fallback = config_of(service, cat_stream_or_default(""));
    bool is_fallback = chassis_view_eq(stream, fallback.name);
    chassis_list_foreach (link, list_of(service)) {
        struct cat_diversion *d = chassis_list_entry(link, struct cat_diversion, link);
        if (is_fallback || d->message.len != 0 || diverts(&changed, &fallback, d->filters)) {
            refresh(d);
        }
    }
}

/* ---- whoever sets a rule ---- */

struct bypassing {
    struct chassis_arena *arena;
    const struct cat_stream_config *stream;
    struct cat_stream_config fallback;
    EV(Bypassed) * message;
};

static int note_group(void *data, const struct cat_group_info *info)
{
    struct bypassing *b = data;
    struct chassis_arena scratch;
    chassis_arena_init(&scratch, NULL, 0, 0);
    if (diverts(b->stream, &b->fallback, cat_filters_decoded(&scratch, info->config.filter))) {
        b->message->groups[b->message->n_groups++] =
            chassis_arena_text(b->arena, info->config.name);
    }
    chassis_arena_fini(&scratch);
    return b->message->n_groups == GROUPS_MAX;
}

EV(Bypassed) * cat_bypassed_by(struct chassis_call *call, const struct cat_stream_config *stream)
{
    struct cat_service *service = cat_service_of(call);
    struct chassis_view none = {NULL, 0};
    if (stream->takes.n == 0 || service->closed) {
        return NULL;
    }
    struct bypassing b = {.arena = chassis_call_answer_arena(call),
                          .stream = stream,
                          .fallback = config_of(service, cat_stream_or_default(""))};
    b.message = chassis_message_new(b.arena, &draft__events__v1__bypassed__descriptor);
    b.message->groups = chassis_arena_alloc(b.arena, GROUPS_MAX * sizeof(char *));
    cat_group_list(service->groups, cat_stream_or_default(""), none, none, note_group, &b);
    chassis_list_foreach (link, list_of(service)) {
        const struct cat_diversion *d = chassis_list_entry(link, struct cat_diversion, link);
        b.message->subscriptions += !d->is_member && diverts(stream, &b.fallback, d->filters);
    }
    return b.message->n_groups != 0 || b.message->subscriptions != 0 ? b.message : NULL;
}
