#include "catalyst/groups/codec.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "catalyst/broker/codec.h"
#include "os/timekeeper.h"

enum { STATE_VERSION = 3 };
#define NS_PER_MS   UINT64_C(1000000)
#define WAIT_MS_MAX (UINT64_C(36500) * 86400000) /* a hundred years */

static uint64_t zigzag(int64_t v)
{
    return (uint64_t)v << 1 ^ (v < 0 ? UINT64_MAX : 0);
}
static int64_t unzigzag(uint64_t v)
{
    return (int64_t)(v >> 1 ^ (0 - (v & 1)));
}

/* ---- configuration ---- */

void cat_group_row_encode(const struct cat_group_row *row, struct chassis_buf *out)
{
    cat_row_encode(&cat_group_row_layout, row, out);
}

int cat_group_row_decode(struct chassis_view bytes, struct cat_group_lists *lists,
                         struct cat_group_row *ret_row, struct chassis_error *err)
{
    struct cat_group_row row;
    int rc = cat_row_decode(&cat_group_row_layout, bytes, lists, sizeof *lists, &row, err);
    if (rc != 0) {
        return rc;
    }
    const struct cat_group_config *c = &row.config; /* the model asserts these */
    if (c->stream.len == 0 || c->name.len == 0 || c->deliveries_max == 0 || c->in_flight_max == 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the row of a group is malformed");
    }
    *ret_row = row;
    return 0;
}

void cat_group_key(uint32_t stream, struct chassis_view name, struct chassis_buf *out)
{
    uint8_t number[4];
    chassis_put_be32(number, stream);
    chassis_buf_append(out, number, sizeof number);
    chassis_buf_append_view(out, name);
}

/* ---- state ---- */

static uint32_t read_u32(struct chassis_reader *reader, uint64_t max)
{
    uint64_t value = chassis_read_varint(reader);
    reader->bad = reader->bad || value > max;
    return (uint32_t)value;
}

struct encode_entries {
    struct chassis_buf *out;
    uint64_t last;
    int64_t wall_ms;
    bool keys;
};

static void encode_entry(void *data, const struct cat_state_item *item)
{
    struct encode_entries *e = data;
    uint64_t wait_ms = (item->wait_ns + NS_PER_MS - 1) / NS_PER_MS;
    chassis_buf_append_varint(e->out, item->sequence - e->last);
    chassis_buf_append_varint(e->out, (uint64_t)item->attempts << 6 |
                                          (uint64_t)item->by_wall_clock << 5 |
                                          (uint64_t)(item->letter != 0) << 4 |
                                          (uint64_t)item->cause << 1 | (wait_ms != 0));
    if (wait_ms != 0) {
        chassis_buf_append_varint(e->out, wait_ms);
    }
    if (item->letter != 0) {
        chassis_buf_append_varint(e->out, item->letter);
    }
    if (item->attempts != 0) {
        chassis_buf_append_varint(e->out, zigzag(e->wall_ms - item->first_ms));
    }
    if (e->keys) {
        chassis_buf_append_le32(e->out, item->key);
    }
    e->last = item->sequence;
}

void cat_state_row_encode(const struct cat_state *consumer, const struct cat_ranges *replayed,
                          uint64_t now_ns, int64_t wall_ms, struct chassis_buf *out)
{
    bool keys = consumer->rules.ordered && consumer->n_entries != 0;
    chassis_buf_append_byte(out, STATE_VERSION);
    chassis_buf_append_varint(out, consumer->next);
    chassis_buf_append_varint(out, (uint64_t)wall_ms);
    chassis_buf_append_byte(out, keys);
    uint64_t paused_ns = consumer->paused_ns > now_ns ? consumer->paused_ns - now_ns : 0;
    chassis_buf_append_varint(out, (paused_ns + NS_PER_MS - 1) / NS_PER_MS);
    chassis_buf_append_varint(out, replayed->n);
    uint64_t last = 0;
    for (size_t i = 0; i < replayed->n; i++) {
        chassis_buf_append_varint(out, replayed->items[i].from - last);
        chassis_buf_append_varint(out, replayed->items[i].to - replayed->items[i].from);
        last = replayed->items[i].to;
    }
    chassis_buf_append_varint(out, consumer->n_entries);
    struct encode_entries e = {out, 0, wall_ms, keys};
    cat_state_each(consumer, now_ns, encode_entry, &e);
}

static void decode_ranges(struct chassis_reader *reader, struct cat_ranges *replayed)
{
    uint32_t n = read_u32(reader, CAT_RANGES_MAX);
    uint64_t last = 0;
    for (uint32_t i = 0; i < n && !reader->bad; i++) {
        uint64_t gap = chassis_read_varint(reader), more = chassis_read_varint(reader);
        if (reader->bad || gap < (i == 0 ? 1 : 2) || gap > INT64_MAX - last ||
            more > INT64_MAX - last - gap) {
            reader->bad = true;
            return;
        }
        cat_ranges_add(replayed, last + gap, last + gap + more);
        last += gap + more;
    }
}

struct decode_entries {
    struct chassis_reader *reader;
    uint8_t version;
    bool keys;
    int64_t saved_ms, wall_ms;
};

/* The remainder of a wait that had `wait_ms` left when the row was saved. */
static uint64_t wait_left_ns(uint64_t wait_ms, int64_t saved_ms, int64_t wall_ms)
{
    bool was_set = saved_ms >= CHASSIS_TIME_SET_NS / (int64_t)NS_PER_MS;
    uint64_t passed_ms = was_set && wall_ms > saved_ms ? (uint64_t)(wall_ms - saved_ms) : 0;
    uint64_t left_ms = wait_ms > passed_ms ? wait_ms - passed_ms : 0;
    return (left_ms < WAIT_MS_MAX ? left_ms : WAIT_MS_MAX) * NS_PER_MS;
}

/* False: the row is malformed. */
static bool decode_entry(const struct decode_entries *d, struct cat_state_item *item)
{
    struct chassis_reader *reader = d->reader;
    uint64_t gap = chassis_read_varint(reader), packed = chassis_read_varint(reader);
    uint64_t attempts = packed >> (d->version + 3);
    bool came_back = d->version != 1 && (packed >> 4 & 1) != 0;
    uint64_t wait_ms = packed & 1 ? chassis_read_varint(reader) : 0;
    uint64_t letter = came_back ? chassis_read_varint(reader) : 0;
    int64_t since_ms = attempts != 0 ? unzigzag(chassis_read_varint(reader)) : 0;
    uint64_t sequence = item->sequence + gap;
    *item = (struct cat_state_item){
        .sequence = sequence,
        .attempts = (uint16_t)attempts,
        .cause = (uint8_t)(packed >> 1 & 7),
        .first_ms = attempts != 0 ? (int64_t)((uint64_t)d->saved_ms - (uint64_t)since_ms) : 0,
        .letter = letter,
        .key = d->keys ? chassis_read_le32(reader) : 0,
        .by_wall_clock = d->version >= 3 && (packed >> 5 & 1) != 0,
    };
    item->wait_ns = wait_left_ns(wait_ms, d->saved_ms, d->wall_ms);
    return !reader->bad && gap != 0 && sequence >= gap && attempts <= UINT16_MAX &&
           item->cause < CAT_CAUSES && came_back == (letter != 0);
}

int cat_state_row_decode(struct chassis_view bytes, uint64_t now_ns, int64_t wall_ms,
                         struct cat_state *consumer, struct cat_ranges *replayed,
                         struct chassis_error *err)
{
    CHASSIS_ASSERT(consumer->n_entries == 0 && replayed->n == 0);
    struct chassis_reader reader = chassis_reader(bytes);
    uint8_t version = 0;
    int rc = cat_row_version(&reader, "the state of a group", STATE_VERSION, &version, err);
    if (rc < 0) {
        return rc;
    }
    consumer->next = chassis_read_varint(&reader);
    int64_t saved_ms = (int64_t)chassis_read_varint(&reader);
    uint8_t keys = chassis_read_byte(&reader);
    uint64_t paused_ms = version >= 3 ? chassis_read_varint(&reader) : 0;
    reader.bad = reader.bad || version == 0 || consumer->next == 0 || saved_ms < 0 || keys > 1;
    uint64_t paused_ns = wait_left_ns(paused_ms, saved_ms, wall_ms);
    consumer->paused_ns = paused_ns != 0 ? now_ns + paused_ns : 0;
    decode_ranges(&reader, replayed);
    uint64_t n = chassis_read_varint(&reader);
    struct cat_state_item item = {0};
    const struct decode_entries entries = {&reader, version, keys != 0, saved_ms, wall_ms};
    for (uint64_t i = 0; i < n && !reader.bad; i++) {
        if (!decode_entry(&entries, &item) || item.sequence >= consumer->next) {
            reader.bad = true;
            break;
        }
        if (item.cause == CAT_CAUSE_NONE) {
            item.attempts = cat_state_excused(consumer, item.attempts);
        }
        cat_state_restore(consumer, &item, now_ns);
    }
    if (reader.bad || chassis_reader_left(&reader) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the state of a group is malformed");
    }
    return 0;
}
