/* What the lone node and the cluster share: the truth, and the streams. */
#include <stdarg.h>

#include "world.h"

enum { SHORT_EVENTS_MAX = 200 };

struct world w;
const char *const stream_names[STREAMS] = {"plain", "short", "keyed", "late"};

void wrong(const char *format, ...)
{
    va_list args;
    if (!w.failed) {
        w.failed = true;
        va_start(args, format);
        vsnprintf(w.why, sizeof w.why, format, args);
        va_end(args);
    }
}

struct chassis_prng *prng(void)
{
    return chassis_sim_prng(w.sim);
}

bool chance(double probability)
{
    return chassis_prng_chance(prng(), probability);
}

void world_call(void (*fn)(void *data), void *data)
{
    chassis_sim_call(w.loop, fn, data);
}

struct event_id id_of(struct chassis_view text)
{
    struct event_id id = {0};
    char copy[32];
    snprintf(copy, sizeof copy, "%.*s", CHASSIS_VIEW_ARG(text));
    if (sscanf(copy, "%" SCNu32 ":%" SCNu32, &id.producer, &id.number) != 2) {
        wrong("an event has the id '%s'", copy);
    }
    return id;
}

void learn(unsigned stream, uint64_t sequence, struct event_id id)
{
    if (sequence == 0 || sequence >= SEQUENCES) {
        wrong("stream %s: sequence %" PRIu64, stream_names[stream], sequence);
        return;
    }
    struct event_id *truth = &w.truth[stream][sequence];
    if (truth->number != 0 && (truth->number != id.number || truth->producer != id.producer)) {
        wrong("stream %s, sequence %" PRIu64 ": was %u:%u, now %u:%u", stream_names[stream],
              sequence, truth->producer, truth->number, id.producer, id.number);
    }
    *truth = id;
    w.last_seen[stream] = sequence > w.last_seen[stream] ? sequence : w.last_seen[stream];
}

void report_add(struct report *total, const struct report *report)
{
    const uint64_t *from = (const uint64_t *)report;
    uint64_t *to = (uint64_t *)total;
    for (size_t i = 0; i < sizeof *report / sizeof *from; i++) {
        to[i] += from[i];
    }
}

int no_filter(struct chassis_view encoded, struct cat_filter **ret_filter,
              struct chassis_error *err)
{
    *ret_filter = NULL;
    return 0;
}

static void on_created(void *data, int status, const struct chassis_error *err)
{
    /* With a full disk it is made later: clients meet NOT_FOUND until then. */
}

void create_streams(void *data)
{
    for (unsigned i = 0; i < STREAMS; i++) {
        struct cat_stream_config config = {.name = chassis_view_str(stream_names[i]),
                                           .durability = w.injected == INJECT_EARLY_ACK ? CAT_MEMORY
                                                                                        : CAT_FSYNC,
                                           .dedupe_ms = 600000,
                                           .age_max_ms = 1800000, /* longer than any run */
                                           .events_max = i == 1 ? SHORT_EVENTS_MAX : 0};
        cat_stream_create(w.broker, &config, on_created, NULL);
    }
}
