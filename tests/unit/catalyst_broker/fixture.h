/* A broker on a simulated machine, and what tests do with it. */
#ifndef TESTS_CATALYST_BROKER_FIXTURE_H
#define TESTS_CATALYST_BROKER_FIXTURE_H

#include "tests/unit/journal/rig.h"

#include "catalyst/broker/broker.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/event/build.h"

enum { EVENTS_MAX = 512, TEXT_MAX = 48 };

static const struct cat_start earliest = {.kind = CAT_START_EARLIEST};
static const struct cat_start new_ones = {.kind = CAT_START_NEW};

struct fixture {
    struct rig rig;
    struct cat_broker *broker;
    struct cat_broker_options options;
    struct chassis_clock *clock;
    int64_t ahead_ns; /* somebody set the wall clock */
    int rc;
};
extern struct fixture f;

void fixture_begin(uint64_t seed, uint64_t segment_bytes);
int fixture_try_begin(uint64_t seed, uint64_t segment_bytes);
void fixture_end(void);
int fixture_open(void);
/* Close properly, or crash (with loss of power), and open again. */
void fixture_reopen(bool crash);
void fixture_kill(void); /* the process only */
void fixture_run_ms(uint64_t ms);
/* Run `fn` on the loop. */
void fixture_call(void (*fn)(void *data), void *data);
/* Reopens with a backend "far" whose server takes nothing. `ops` say what is read there. */
void fixture_add_far_engine(struct cat_log_ops ops);

/* A publish of up to EVENTS_MAX events, and what became of it. */
struct post {
    struct cat_publish publish;
    char stream[64];
    bool done;
    unsigned turn; /* the how manieth `done` of all */
    /* Not initialized beyond publish.n_events. */
    struct cat_publish_event events[EVENTS_MAX];
    struct chassis_buf bytes[EVENTS_MAX];
    char why[EVENTS_MAX][160]; /* events were refused */
};
struct post *post_new(const char *stream);
void post_free(struct post *post);
uint32_t post_grow(struct post *post); /* one more event, empty; returns its number */
/* One more event; attributes may be NULL. */
void post_add(struct post *post, const char *id, const char *type,
              const struct cat_attribute *attributes, size_t n);
void post_send(struct post *post);
void post_wait(struct post *post);
struct outcome { /* of the first event of a post */
    int status;
    uint64_t sequence;
    bool duplicate;
};
struct outcome post_finish(struct post *post); /* sends, waits and frees */
/* Publish one event and wait. */
struct outcome post_one(const char *stream, const char *id);
uint64_t sequence_of(const char *stream, const char *id); /* it must be accepted */
void post_type(const char *id, const char *type);         /* the same, by the streams' rules */
const char *id_of(unsigned number);                       /* valid until the next call */
/* Publish events "first" … "first + n - 1" as batches of `batch`. */
void publish_many(const char *stream, unsigned first, unsigned n, unsigned batch);

/* A reader that remembers ids. */
struct seen {
    struct cat_reader *reader;
    char stream[64];
    char ids[4096][TEXT_MAX];
    uint64_t sequences[4096];
    int64_t times[4096];
    unsigned n, awaited, room, gaps, pauses;
    uint64_t gap_from, gap_to, next;
    char gap_stream[64];
    int ended;
    struct chassis_error err;
};
struct seen *seen_open(const char *stream, struct cat_start start, unsigned room);
void seen_more(struct seen *seen, unsigned room); /* and wake */
void seen_close(struct seen *seen);
bool seen_wait(struct seen *seen, unsigned n);

/* Wait for a change of a stream. */
struct cat_stream_config named(const char *name);
int stream_create(const struct cat_stream_config *config);
int stream_update(const struct cat_stream_config *config);
int stream_delete(const char *name);
int stream_purge(const char *name, uint64_t keep_from, uint64_t keep_events, uint64_t *ret_purged);
int stream_get(const char *name, struct cat_stream_info *ret_info);
extern struct chassis_error change_err;
struct cat_stream_info info_of(const char *name);
/* Creates a stream and gives its configuration: make_stream(.name = V("s"), .events_max = 3). */
#define make_stream(...) stream_made((struct cat_stream_config){__VA_ARGS__})
struct cat_stream_config stream_made(struct cat_stream_config config);

#endif
