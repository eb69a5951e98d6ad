#include "catalyst/rpc/convert.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/wire.h"
#include "rpc/relay.h"
#include "rpc/transport.h"

enum { FILTERS_MAX = 64 };

/* ---- streams ---- */

/* The broker's enums are numbered as those of the contract, from 1 to `max`. The default is 1. */
static int choice_of(const char *field, int value, int max, uint32_t *ret_value,
                     struct chassis_error *err)
{
    if (value < 0 || value > max) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field '%s' is %d, which is none of this version's", field, value);
    }
    *ret_value = value != 0 ? (uint32_t)value : 1;
    return 0;
}

static int takes_of(struct chassis_arena *arena, const EV(StreamConfig) * config,
                    struct cat_stream_config *ret_config, struct chassis_error *err)
{
    if (config->n_takes > CAT_SELECTIONS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'takes' has %zu rules, the limit is %d", config->n_takes,
                                 CAT_SELECTIONS_MAX);
    }
    struct cat_selection *takes = chassis_arena_alloc(arena, (config->n_takes + 1) * sizeof *takes);
    for (size_t i = 0; i < config->n_takes; i++) {
        const EV(Selection) *s = config->takes[i];
        takes[i] = (struct cat_selection){chassis_view_str(s->source), chassis_view_str(s->type),
                                          chassis_view_str(s->subject)};
    }
    ret_config->takes = (struct record_list){takes, config->n_takes};
    return 0;
}

int cat_stream_config_of(struct chassis_arena *arena, const EV(StreamConfig) * config,
                         struct cat_stream_config *ret_config, struct chassis_error *err)
{
    if (config == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "field 'config' is not set");
    }
    struct cat_stream_config c = {
        .name = chassis_view_str(config->name),
        .interval_ms = config->interval_ms,
        .age_max_ms = config->age_max_ms,
        .bytes_max = config->bytes_max,
        .events_max = config->events_max,
        .dedupe_ms = config->_dedupe_ms_case != 0 ? config->dedupe_ms : 120000,
        .event_bytes_max = config->event_bytes_max,
        .backend = chassis_view_str(config->backend),
        .description = chassis_view_str(config->description),
    };
    int rc = choice_of("durability", (int)config->durability, CAT_MEMORY, &c.durability, err);
    rc = rc == 0 ? choice_of("when_full", (int)config->when_full, CAT_REFUSE_NEW, &c.when_full, err)
                 : rc;
    rc = rc == 0 ? takes_of(arena, config, &c, err) : rc;
    if (rc == 0) {
        *ret_config = c;
    }
    return rc;
}

static EV(StreamConfig) *
    config_message(struct chassis_arena *arena, const struct cat_stream_config *c)
{
    EV(StreamConfig) *m = chassis_message_new(arena, &draft__events__v1__stream_config__descriptor);
    m->name = chassis_arena_text(arena, c->name);
    m->n_takes = c->takes.n;
    m->takes = chassis_arena_alloc(arena, (c->takes.n + 1) * sizeof *m->takes);
    const struct cat_selection *rules = c->takes.items;
    for (uint32_t i = 0; i < c->takes.n; i++) {
        m->takes[i] = chassis_message_new(arena, &draft__events__v1__selection__descriptor);
        m->takes[i]->source = chassis_arena_text(arena, rules[i].source);
        m->takes[i]->type = chassis_arena_text(arena, rules[i].type);
        m->takes[i]->subject = chassis_arena_text(arena, rules[i].subject);
    }
    m->durability = (EV(Durability))c->durability;
    m->interval_ms = c->interval_ms;
    m->age_max_ms = c->age_max_ms;
    m->bytes_max = c->bytes_max;
    m->events_max = c->events_max;
    m->_dedupe_ms_case = DRAFT__EVENTS__V1__STREAM_CONFIG___DEDUPE_MS_DEDUPE_MS;
    m->dedupe_ms = c->dedupe_ms;
    m->event_bytes_max = c->event_bytes_max;
    m->when_full = (EV(WhenFull))c->when_full;
    m->backend = chassis_arena_text(arena, c->backend);
    m->description = chassis_arena_text(arena, c->description);
    return m;
}

/* A group reads with one reader for all its members. */
static void count_consumers(const struct cat_stream_info *info, struct cat_groups *groups,
                            EV(Stream) * m)
{
    struct cat_stream_groups of = cat_groups_of_stream(groups, info->config.name);
    m->groups = of.groups;
    m->consumers = of.members + (info->readers > of.readers ? info->readers - of.readers : 0);
}

EV(Stream) * cat_stream_message(struct chassis_arena *arena, const struct cat_stream_info *info,
                                struct cat_groups *groups)
{
    EV(Stream) *m = chassis_message_new(arena, &draft__events__v1__stream__descriptor);
    m->config = config_message(arena, &info->config);
    m->created_time_ns = (uint64_t)info->created_ns;
    m->first_sequence = info->log.first;
    m->last_sequence = info->log.last;
    m->first_time_ns = (uint64_t)info->log.first_time_ns;
    m->last_time_ns = (uint64_t)info->log.last_time_ns;
    m->events = info->events;
    m->bytes = info->log.bytes;
    m->rate = info->rate;
    if ((uint32_t)info->durability != info->config.durability) {
        m->durability_in_force = (EV(Durability))info->durability;
    }
    if (groups != NULL) {
        count_consumers(info, groups, m);
    }
    return m;
}

/* ---- filters and limits ---- */

static int spec_of(struct chassis_arena *arena, const EV(Filter) * filter, unsigned depth,
                   struct cat_filter_spec *ret_spec, struct chassis_error *err);

static int list_of(struct chassis_arena *arena, EV(Filter) *const *filters, size_t n,
                   unsigned depth, struct cat_filter_spec *ret_spec, struct chassis_error *err)
{
    if (n > FILTERS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'filters' has %zu filters in one list, the limit is %d", n,
                                 FILTERS_MAX);
    }
    struct cat_filter_spec *specs = chassis_arena_zalloc(arena, (n + 1) * sizeof *specs);
    if (specs == NULL) {
        return chassis_error_code(err, CHASSIS_RESOURCE_EXHAUSTED, "memory of the call");
    }
    for (size_t i = 0; i < n; i++) {
        int rc = spec_of(arena, filters[i], depth + 1, &specs[i], err);
        if (rc != 0) {
            return rc;
        }
    }
    ret_spec->children = specs;
    ret_spec->child_count = n;
    return 0;
}

static int pairs_of(struct chassis_arena *arena, const EV(Filter__Attributes) * attributes,
                    struct cat_filter_spec *ret_spec, struct chassis_error *err)
{
    size_t n = attributes->n_values;
    struct cat_filter_pair *pairs = chassis_arena_alloc(arena, (n + 1) * sizeof *pairs);
    if (pairs == NULL) {
        return chassis_error_code(err, CHASSIS_RESOURCE_EXHAUSTED, "memory of the call");
    }
    for (size_t i = 0; i < n; i++) {
        pairs[i].attribute = chassis_view_str(attributes->values[i]->key);
        pairs[i].value = chassis_view_str(attributes->values[i]->value);
    }
    ret_spec->pairs = pairs;
    ret_spec->pair_count = n;
    return 0;
}

static int spec_of(struct chassis_arena *arena, const EV(Filter) * filter, unsigned depth,
                   struct cat_filter_spec *ret_spec, struct chassis_error *err)
{
    if (depth > CAT_FILTER_DEPTH_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'filters' has filters %u deep, the limit is %d", depth,
                                 CAT_FILTER_DEPTH_MAX);
    }
    ret_spec->dialect = (enum cat_dialect)filter->dialect_case;
    switch (filter->dialect_case) {
    case DRAFT__EVENTS__V1__FILTER__DIALECT_EXACT:
        return pairs_of(arena, filter->exact, ret_spec, err);
    case DRAFT__EVENTS__V1__FILTER__DIALECT_PREFIX:
        return pairs_of(arena, filter->prefix, ret_spec, err);
    case DRAFT__EVENTS__V1__FILTER__DIALECT_SUFFIX:
        return pairs_of(arena, filter->suffix, ret_spec, err);
    case DRAFT__EVENTS__V1__FILTER__DIALECT_ALL:
        return list_of(arena, filter->all->filters, filter->all->n_filters, depth, ret_spec, err);
    case DRAFT__EVENTS__V1__FILTER__DIALECT_ANY:
        return list_of(arena, filter->any->filters, filter->any->n_filters, depth, ret_spec, err);
    case DRAFT__EVENTS__V1__FILTER__DIALECT_NOT:
        return list_of(arena, &filter->not_, 1, depth, ret_spec, err);
    case DRAFT__EVENTS__V1__FILTER__DIALECT_SQL:
        ret_spec->sql = chassis_view_str(filter->sql);
        return 0;
    case DRAFT__EVENTS__V1__FILTER__DIALECT__NOT_SET:
    default:
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'filters' has a filter of no known dialect");
    }
}

int cat_filter_of(struct chassis_arena *arena, EV(Filter) *const *filters, size_t n,
                  struct cat_filter **ret_filter, struct chassis_error *err)
{
    struct cat_filter_spec all = {0};
    int rc = list_of(arena, filters, n, 0, &all, err);
    if (rc == 0 && cat_filter_compile_list(all.children, n, ret_filter, err) != 0) {
        rc = chassis_error_wrap(err, "field 'filters'");
    }
    return rc;
}

int cat_limit_of(const char *field, uint64_t value, uint64_t preset, uint64_t max,
                 uint32_t *ret_value, struct chassis_error *err)
{
    if (value > max) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field '%s' is %llu, the limit is %llu", field,
                                 (unsigned long long)value, (unsigned long long)max);
    }
    *ret_value = (uint32_t)(value != 0 ? value : preset);
    return 0;
}

/* ---- hand-written encoding ---- */

static uint8_t *write_varint(uint8_t *p, uint64_t value)
{
    for (; value >= 0x80; value >>= 7) {
        *p++ = (uint8_t)(value | 0x80);
    }
    *p++ = (uint8_t)value;
    return p;
}

/* A time in nanoseconds takes nine bytes from 1972 on. Its first eight are made without a loop. */
static uint8_t *write_time(uint8_t *p, uint64_t ns)
{
    if (wire_varint_size(ns) != 9) {
        return write_varint(p, ns);
    }
    uint64_t bits = (ns & 0x000000000fffffff) | (ns & 0x00fffffff0000000) << 4;
    bits = (bits & 0x00003fff00003fff) | (bits & 0x0fffc0000fffc000) << 2;
    bits = (bits & 0x007f007f007f007f) | (bits & 0x3f803f803f803f80) << 1;
    chassis_put_le64(p, bits | 0x8080808080808080);
    p[8] = (uint8_t)(ns >> 56);
    return p + 9;
}

void cat_put_delivery(struct chassis_buf *out, const struct cat_log_event *stored, uint32_t attempt,
                      uint64_t epoch)
{
    uint64_t time = (uint64_t)stored->time_ns;
    size_t len = 1 + wire_varint_size(stored->sequence) + 1 + wire_varint_size(time) + 1 +
                 wire_varint_size(stored->bytes.len) + stored->bytes.len +
                 (attempt != 0 ? 1 + wire_varint_size(attempt) : 0) + (epoch != 0 ? 9 : 0);
    chassis_buf_reserve(out, len + 12);
    uint8_t *p = out->data + out->len;
    *p++ = 1 << 3 | 2;
    p = write_varint(p, len);
    *p++ = 1 << 3;
    p = write_varint(p, stored->sequence);
    *p++ = 2 << 3;
    p = write_time(p, time);
    *p++ = 3 << 3 | 2;
    p = write_varint(p, stored->bytes.len);
    memcpy(p, stored->bytes.data, stored->bytes.len);
    p += stored->bytes.len;
    if (attempt != 0) {
        *p++ = 4 << 3;
        p = write_varint(p, attempt);
    }
    if (epoch != 0) {
        *p++ = 5 << 3 | 1;
        chassis_put_le64(p, epoch);
        p += 8;
    }
    out->len = (size_t)(p - out->data);
}

void cat_put_fixed64(struct chassis_buf *out, uint32_t field, uint64_t value)
{
    if (value != 0) {
        wire_append_tag(out, field, WIRE_FIXED64);
        chassis_buf_append_le64(out, value);
    }
}

void cat_put_gap(struct chassis_buf *out, uint32_t field, uint64_t from, uint64_t to)
{
    size_t len =
        (from != 0 ? 1 + wire_varint_size(from) : 0) + (to != 0 ? 1 + wire_varint_size(to) : 0);
    wire_append_tag(out, field, WIRE_BYTES);
    chassis_buf_append_varint(out, len);
    wire_append_nonzero(out, 1, from);
    wire_append_nonzero(out, 2, to);
}

size_t cat_batch_bytes(const struct chassis_call *call)
{
    enum { RELAYED_BYTES = 32 << 10 }; /* the leader cannot see the follower's memory */
    size_t most = rpc_relay_is_relayed(call) ? RELAYED_BYTES : CAT_MESSAGE_BYTES;
    size_t queue = chassis_call_queue_max(call);
    return queue < most ? queue : most;
}
