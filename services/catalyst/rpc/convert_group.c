/* Consumer groups as messages. */
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/start.h"
#include "config/redact.h"

enum { FILTER_ARENA_MAX = 4 << 20 };

/* The stored form of filters: a GroupConfig with nothing else. */
struct chassis_view cat_filters_encoded(struct chassis_arena *arena, struct broker_filters filters)
{
    EV(GroupConfig) only = EV_INIT(GROUP_CONFIG);
    struct chassis_buf out = {0};
    if (filters.n == 0) {
        return chassis_view(NULL, 0);
    }
    only.n_filters = filters.n;
    only.filters = filters.items;
    draft__events__v1__group_config__encode(&only, &out);
    struct chassis_view kept = chassis_arena_copy(arena, chassis_buf_view(&out));
    chassis_buf_fini(&out);
    return kept;
}

struct broker_filters cat_filters_decoded(struct chassis_arena *arena, struct chassis_view encoded)
{
    EV(GroupConfig) * stored;
    if (encoded.len == 0 ||
        draft__events__v1__group_config__decode(encoded, arena, &stored, NULL) != 0) {
        return (struct broker_filters){0};
    }
    return (struct broker_filters){stored->filters, stored->n_filters};
}

int cat_group_filter_of(struct chassis_view encoded, struct cat_filter **ret_filter,
                        struct chassis_error *err)
{
    struct chassis_arena arena;
    EV(GroupConfig) * config;
    chassis_arena_init(&arena, NULL, 0, FILTER_ARENA_MAX);
    int rc = draft__events__v1__group_config__decode(encoded, &arena, &config, err);
    rc = rc == 0 ? cat_filter_of(&arena, config->filters, config->n_filters, ret_filter, err) : rc;
    chassis_arena_fini(&arena);
    return rc;
}

static void push_of(const EV(Push) * push, struct cat_push_config *ret_push)
{
    if (push != NULL) {
        *ret_push = (struct cat_push_config){.url = chassis_view_str(push->url),
                                             .token_secret = chassis_view_str(push->token_secret),
                                             .structured = push->structured,
                                             .timeout_ms = push->timeout_ms,
                                             .concurrency = push->concurrency,
                                             .per_minute = push->requests_per_minute};
    }
}

int cat_group_config_of(struct chassis_arena *arena, const EV(GroupConfig) * config,
                        struct cat_group_config *ret_config, struct chassis_error *err)
{
    if (config == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "field 'config' is not set");
    }
    if (config->n_backoff_ms > CAT_BACKOFF_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'backoff_ms' has %zu waits, the limit is %d",
                                 config->n_backoff_ms, CAT_BACKOFF_MAX);
    }
    struct cat_group_config c = {
        .stream = cat_stream_or_default(config->stream),
        .name = chassis_view_str(config->name),
        .description = chassis_view_str(config->description),
        .ack_wait_ms = config->ack_wait_ms,
        .deliveries_max = config->deliveries_max,
        .in_flight_max = config->in_flight_max,
        .backoff_ms = {config->backoff_ms, config->n_backoff_ms},
        .ordered_by_key = config->ordered_by_key,
        .dead_letter_stream = chassis_view_str(config->dead_letter_stream),
    };
    push_of(config->push, &c.push);
    int rc = cat_start_of(config->start, &c.start, err);
    if (rc == 0) {
        c.filter =
            cat_filters_encoded(arena, (struct broker_filters){config->filters, config->n_filters});
        *ret_config = c;
    }
    return rc;
}

static EV(Push) *
    push_message(struct chassis_arena *arena, const struct cat_push_config *push, bool shows_url)
{
    if (push->url.len == 0) {
        return NULL;
    }
    EV(Push) *m = chassis_message_new(arena, &draft__events__v1__push__descriptor);
    struct chassis_buf url = {0};
    if (shows_url) {
        chassis_config_redact(push->url, &url);
    } else {
        config_redact_to_origin(push->url, &url);
    }
    m->url = chassis_arena_text(arena, chassis_buf_view(&url));
    chassis_buf_fini(&url);
    m->structured = push->structured;
    m->token_secret = chassis_arena_text(arena, push->token_secret);
    m->timeout_ms = push->timeout_ms;
    m->concurrency = push->concurrency;
    m->requests_per_minute = push->per_minute;
    return m;
}

static EV(PushStatus) * push_status(struct chassis_arena *arena, const struct cat_push_info *info)
{
    if (info == NULL) {
        return NULL;
    }
    EV(PushStatus) *m = chassis_message_new(arena, &draft__events__v1__push_status__descriptor);
    m->state = (EV(PushState))info->state;
    m->reason = chassis_arena_strdup(arena, info->reason);
    m->requests_per_minute = info->per_minute;
    m->next_time_ns = (uint64_t)info->next_ns;
    return m;
}

static EV(GroupConfig) *
    config_message(struct chassis_arena *arena, const struct cat_group_config *c, bool shows_url)
{
    EV(GroupConfig) *m = chassis_message_new(arena, &draft__events__v1__group_config__descriptor);
    struct broker_filters filters = cat_filters_decoded(arena, c->filter);
    m->name = chassis_arena_text(arena, c->name);
    m->stream = chassis_arena_text(arena, c->stream);
    m->start = cat_start_message(arena, &c->start);
    m->n_filters = filters.n;
    m->filters = filters.items;
    m->ack_wait_ms = c->ack_wait_ms;
    m->deliveries_max = c->deliveries_max;
    m->in_flight_max = c->in_flight_max;
    m->n_backoff_ms = c->backoff_ms.n;
    m->backoff_ms = chassis_arena_alloc(arena, (c->backoff_ms.n + 1) * sizeof *m->backoff_ms);
    if (m->n_backoff_ms != 0) {
        memcpy(m->backoff_ms, c->backoff_ms.items, m->n_backoff_ms * sizeof *m->backoff_ms);
    }
    m->ordered_by_key = c->ordered_by_key;
    m->dead_letter_stream = chassis_arena_text(arena, c->dead_letter_stream);
    m->push = push_message(arena, &c->push, shows_url);
    m->description = chassis_arena_text(arena, c->description);
    return m;
}

static EV(LeaseWait) * lease_wait(struct chassis_arena *arena, const struct cat_lease_wait *wait)
{
    if (wait->missing_members == 0 && wait->keys == 0) {
        return NULL;
    }
    EV(LeaseWait) *m = chassis_message_new(arena, &draft__events__v1__lease_wait__descriptor);
    m->missing_members = wait->missing_members;
    m->keys = wait->keys;
    m->until_time_ns = (uint64_t)wait->until_ms * CHASSIS_NS_PER_MS;
    return m;
}

EV(Group) * cat_group_message(struct chassis_arena *arena, const struct cat_group_info *info,
                              bool shows_url)
{
    EV(Group) *m = chassis_message_new(arena, &draft__events__v1__group__descriptor);
    m->config = config_message(arena, &info->config, shows_url);
    m->created_time_ns = (uint64_t)info->created_ns;
    m->ack_floor = info->ack_floor;
    m->next_sequence = info->next_sequence;
    m->in_flight = info->in_flight;
    m->waiting = info->waiting;
    m->lag = info->lag;
    m->delivered = info->delivered;
    m->redelivered = info->redelivered;
    m->dead_lettered = info->dead_lettered;
    m->push = push_status(arena, info->push);
    m->lease_wait = lease_wait(arena, &info->lease_wait);
    m->lost = info->lost;
    m->oldest_time_ns = (uint64_t)info->oldest_ns;
    m->lost_time_ns = (uint64_t)info->lost_ms * CHASSIS_NS_PER_MS;
    m->n_members = info->n_members;
    m->members = chassis_arena_alloc(arena, (info->n_members + 1) * sizeof(void *));
    for (uint32_t i = 0; i < info->n_members; i++) {
        EV(Member) *member = chassis_message_new(arena, &draft__events__v1__member__descriptor);
        member->name = chassis_arena_text(arena, info->members[i].name);
        member->address = m->config->push != NULL
                              ? m->config->push->url /* as much of it as the caller may see */
                              : chassis_arena_text(arena, info->members[i].address);
        member->joined_time_ns = (uint64_t)info->members[i].joined_ns;
        member->in_flight = info->members[i].in_flight;
        m->members[i] = member;
    }
    return m;
}
