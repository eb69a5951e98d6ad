/* Epochs tell apart events that had the same sequence (docs/internals/replicated-streams.md).
 *
 * A stream begins an epoch at its first append after each start. Its row lists the epochs, each
 * with its first sequence. An id is the time in milliseconds, then random bits, so ids rise.
 * A stream without that row has one epoch, made of its time of creation.
 */
#include <stdlib.h>

#include "base/prng.h"
#include "catalyst/broker/codec.h"
#include "catalyst/broker/internal.h"

enum { EPOCHS_MAX = 1024, RANDOM_BITS = 20 };

#define CAT_EPOCH(FIELD, RECORD, LIST, LOCAL)                                                      \
    FIELD(id, U64, 1, 0)                                                                           \
    FIELD(first, U64, 1, 0)
RECORD_DEFINE(cat_epoch, 0, "an epoch", CAT_EPOCH);

#define CAT_EPOCHS_ROW(FIELD, RECORD, LIST, LOCAL) LIST(epochs, cat_epoch, 1, EPOCHS_MAX)
RECORD_DEFINE(cat_epochs_row, 0, "the row of a stream's epochs", CAT_EPOCHS_ROW);

static uint64_t id_of(uint64_t time_ms, uint64_t random)
{
    return time_ms << RANDOM_BITS | (random & ((1u << RANDOM_BITS) - 1));
}

static struct cat_epoch epoch_at(const struct stream *s, uint32_t i)
{
    if (s->epochs != NULL) {
        return s->epochs[i];
    }
    uint64_t created_ns = (uint64_t)s->created_ns;
    return (struct cat_epoch){id_of(created_ns / CHASSIS_NS_PER_MS, created_ns), 1};
}

static void adopt(struct stream *s, const struct cat_epoch *epochs, size_t n)
{
    s->epochs = chassis_base_realloc(s->epochs, n * sizeof *epochs);
    memcpy(s->epochs, epochs, n * sizeof *epochs);
    s->n_epochs = (uint16_t)n;
}

int cat_epochs_load(struct stream *s, struct chassis_error *err)
{
    struct cat_number_key key = cat_number_key(s->number);
    struct chassis_view bytes;
    free(s->epochs);
    s->epochs = NULL;
    s->n_epochs = 1;
    if (cat_catalog_get(s->broker->catalog, CAT_ROW_EPOCHS, chassis_view(&key, sizeof key),
                        &bytes) != 0) {
        return 0;
    }
    _Alignas(16) struct cat_epoch room[EPOCHS_MAX];
    struct cat_epochs_row row;
    int rc = cat_row_decode(&cat_epochs_row_layout, bytes, room, sizeof room, &row, err);
    if (rc == 0 && row.epochs.n != 0) {
        adopt(s, row.epochs.items, row.epochs.n);
    }
    return rc;
}

static uint64_t new_id(struct stream *s)
{
    uint64_t random, newest_ms = epoch_at(s, s->n_epochs - 1).id >> RANDOM_BITS;
    uint64_t now_ms = (uint64_t)cat_clock_wall(&s->broker->clock) / CHASSIS_NS_PER_MS;
    chassis_base_random_bytes(&random, sizeof random);
    return id_of(now_ms > newest_ms ? now_ms : newest_ms + 1, random);
}

static void begin(struct stream *s)
{
    struct cat_epoch epochs[EPOCHS_MAX];
    uint32_t from = 0, to = s->n_epochs;
    while (to != 0 && epoch_at(s, to - 1).first > s->last) {
        to--; /* it has no events */
    }
    while (to - from >= EPOCHS_MAX || (from + 1 < to && epoch_at(s, from + 1).first < s->first)) {
        from++; /* retention has passed it */
    }
    size_t n = to - from;
    for (uint32_t i = from; i < to; i++) {
        epochs[i - from] = epoch_at(s, i);
    }
    epochs[n++] = (struct cat_epoch){new_id(s), s->last + 1};
    adopt(s, epochs, n);
}

/* The row precedes the epoch's events in the journal, so no crash keeps them without it. Only
 * another engine takes events while the catalog refuses. If the row then never follows, their
 * readers get a needless gap after the next start. */
void cat_epoch_prepare(struct stream *s)
{
    struct cat_broker *b = s->broker;
    if (s->epoch_state == EPOCH_OF_LAST_START) {
        begin(s);
    }
    struct chassis_buf row = {0};
    struct cat_number_key key = cat_number_key(s->number);
    cat_row_encode(&cat_epochs_row_layout, &(struct cat_epochs_row){{s->epochs, s->n_epochs}},
                   &row);
    struct cat_change change = {CAT_ROW_EPOCHS, chassis_view(&key, sizeof key),
                                chassis_buf_view(&row)};
    int rc = cat_broker_put(b, &change, NULL);
    chassis_buf_fini(&row);
    s->epoch_state = rc == 0 ? EPOCH_COMMITTED : EPOCH_BEGUN;
}

uint64_t cat_epoch_of(const struct stream *s, uint64_t sequence)
{
    uint32_t i = s->n_epochs - 1;
    while (i != 0 && epoch_at(s, i).first > sequence) {
        i--;
    }
    return epoch_at(s, i).id;
}

uint64_t cat_epochs_resume(const struct stream *s, uint64_t next, uint64_t epoch)
{
    uint32_t later = 0; /* the first epoch that began after `epoch` */
    while (later < s->n_epochs && epoch_at(s, later).id <= epoch) {
        later++;
    }
    uint64_t end = s->readable + 1;
    end = later < s->n_epochs && epoch_at(s, later).first < end ? epoch_at(s, later).first : end;
    if (end < next) {
        return end;
    }
    bool known = later == 0 /* too old to be listed */ || epoch_at(s, later - 1).id == epoch;
    return known ? next : 1; /* else it is unknown which events the two histories share */
}

uint64_t cat_stream_epoch(struct cat_broker *b, struct chassis_view stream, uint64_t sequence)
{
    const struct stream *s = cat_model_open_stream(b, stream);
    return s != NULL && sequence <= s->readable ? cat_epoch_of(s, sequence) : 0;
}

bool cat_stream_epoch_at(struct cat_broker *b, struct chassis_view stream, uint32_t index,
                         struct cat_epoch_range *ret_range)
{
    const struct stream *s = cat_model_open_stream(b, stream);
    if (s == NULL || index >= s->n_epochs) {
        return false;
    }
    bool newest = index + 1 == s->n_epochs;
    uint64_t last = newest ? s->readable : epoch_at(s, index + 1).first - 1;
    *ret_range =
        (struct cat_epoch_range){.id = epoch_at(s, index).id,
                                 .first = epoch_at(s, index).first,
                                 .last = last < s->readable ? last : s->readable,
                                 .current = newest && s->epoch_state != EPOCH_OF_LAST_START};
    return true;
}

uint64_t cat_stream_resume(struct cat_broker *b, struct chassis_view stream, struct cat_start start)
{
    const struct stream *s = cat_model_open_stream(b, stream);
    return s != NULL && start.epoch != 0 ? cat_epochs_resume(s, start.sequence, start.epoch)
                                         : start.sequence;
}
