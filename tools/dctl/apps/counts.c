#include "counts.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/array.h"
#include "base/view.h"

struct reader {
    struct counts *counts;
    struct chassis_arena *arena;
    struct count_reading *sums[COUNT_KINDS];
    struct chassis_view line;
    uint64_t value;
};

static bool is_row(const struct count_row *row, enum count_kind kind, struct chassis_view name)
{
    return row->kind == kind && chassis_view_is(name, row->name != NULL ? row->name : "");
}

const struct count_row *counts_find(const struct counts *counts, enum count_kind kind,
                                    const char *name)
{
    const struct count_row *row = counts != NULL ? counts->rows : NULL;
    while (row != NULL && !is_row(row, kind, chassis_view_str(name != NULL ? name : ""))) {
        row = row->next;
    }
    return row;
}

const struct count_row *counts_row(const struct counts *counts, enum count_kind kind,
                                   const char *name)
{
    static const struct count_row zeros;
    const struct count_row *row = counts_find(counts, kind, name);
    return row != NULL ? row : &zeros;
}

uint64_t counts_traffic(const struct counts *counts)
{
    return count_all(counts_row(counts, COUNT_CALLS, NULL)) +
           count_all(counts_row(counts, COUNT_EVENTS, NULL));
}

void counts_reset(struct counts *counts, enum count_kind kind)
{
    for (struct count_row *row = counts->rows; row != NULL; row = row->next) {
        for (size_t i = 0; row->kind == kind && i < COUNT_OUTCOMES; i++) {
            row->ended[i] = row->burst[i] = row->last[i] = 0;
        }
    }
}

/* ---- reading ---- */

static struct count_reading *reading_of(struct reader *r, enum count_kind kind,
                                        struct chassis_view name)
{
    struct count_row **at = &r->counts->rows;
    while (*at != NULL && !is_row(*at, kind, name)) {
        at = &(*at)->next;
    }
    if (*at == NULL) {
        *at = chassis_arena_zalloc(r->arena, sizeof **at);
        (*at)->kind = kind;
        (*at)->name = name.len != 0 ? chassis_arena_text(r->arena, name) : NULL;
    }
    return &(*at)->reading;
}

static bool has(const struct reader *r, const char *text)
{
    return memmem(r->line.data, r->line.len, text, strlen(text)) != NULL;
}

static bool has_any(const struct reader *r, const char *const *texts, size_t n)
{
    while (n != 0 && !has(r, texts[n - 1])) {
        n--;
    }
    return n != 0;
}

static bool is_metric(const struct reader *r, const char *name)
{
    size_t len = strlen(name);
    return r->line.len > len && memcmp(r->line.data, name, len) == 0 &&
           (r->line.data[len] == '{' || r->line.data[len] == ' ');
}

/* The value that follows `start`, with its escapes. */
static struct chassis_view label(const struct reader *r, const char *start)
{
    const uint8_t *found = memmem(r->line.data, r->line.len, start, strlen(start));
    if (found == NULL) {
        return chassis_view_str("?");
    }
    size_t from = (size_t)(found - r->line.data) + strlen(start), to = from;
    while (to < r->line.len && r->line.data[to] != '"') {
        to += r->line.data[to] == '\\' ? 2 : 1;
    }
    return chassis_view(r->line.data + from, MIN(to, r->line.len) - from);
}

static void read_call(struct reader *r)
{
    static const char *const own[] = {"method=\"/grpc.health.", "method=\"/grpc.reflection.",
                                      "method=\"/draft.process.", "method=\"/draft.cluster."};
    static const char *const errors[] = {"code=\"UNKNOWN\"", "code=\"INTERNAL\"",
                                         "code=\"DATA_LOSS\"", "code=\"UNAVAILABLE\"",
                                         "code=\"DEADLINE_EXCEEDED\""};
    if (has_any(r, own, ARRAY_LEN(own))) {
        return;
    }
    enum count_outcome outcome = COUNT_OK;
    if (!has(r, "code=\"OK\"")) {
        outcome = has_any(r, errors, ARRAY_LEN(errors)) ? COUNT_FAILED : COUNT_REFUSED;
    }
    reading_of(r, COUNT_CALLS, label(r, "method=\""))->counters[outcome] += r->value;
    r->sums[COUNT_CALLS]->counters[outcome] += r->value;
}

static enum count_outcome http_outcome(const struct reader *r)
{
    if (has(r, "status=\"5xx\"")) {
        return COUNT_FAILED;
    }
    return has(r, "status=\"4xx\"") ? COUNT_REFUSED : COUNT_OK;
}

static struct count_reading *reading_of_handler(struct reader *r)
{
    return reading_of(r, has(r, "kind=\"method\"") ? COUNT_CALLS : COUNT_EVENTS,
                      label(r, "handler=\""));
}

/* A chassis before 0.7.0 counts events only as a whole, and shows no unfinished work. */
static void read_line(struct reader *r)
{
    if (is_metric(r, "draft_rpc_server_handled_total")) {
        read_call(r);
    } else if (is_metric(r, "draft_rpc_server_seconds_count")) {
        reading_of(r, COUNT_CALLS, label(r, "method=\""))->timed = r->value;
    } else if (is_metric(r, "draft_rpc_server_seconds_bucket") && has(r, "le=\"5\"")) {
        reading_of(r, COUNT_CALLS, label(r, "method=\""))->quick = r->value;
    } else if (is_metric(r, "chassis_handler_unfinished")) {
        reading_of_handler(r)->unfinished = r->value;
    } else if (is_metric(r, "chassis_handler_unfinished_seconds")) {
        reading_of_handler(r)->oldest_s = r->value;
    } else if (is_metric(r, "chassis_http_requests_total")) {
        r->sums[COUNT_HTTP]->counters[http_outcome(r)] += r->value;
    } else if (is_metric(r, "chassis_broker_handled_total")) {
        enum count_outcome outcome = has(r, "result=\"ok\"") ? COUNT_OK : COUNT_FAILED;
        reading_of(r, COUNT_EVENTS, label(r, "subscription=\""))->counters[outcome] += r->value;
    } else if (is_metric(r, "chassis_broker_received_total")) {
        r->sums[COUNT_EVENTS]->counters[COUNT_OK] += r->value;
    } else if (is_metric(r, "chassis_broker_handler_failures_total")) {
        r->sums[COUNT_EVENTS]->counters[COUNT_FAILED] += r->value;
    } else if (is_metric(r, "chassis_registry_registered")) {
        r->counts->registered = r->value != 0;
    } else if (is_metric(r, "chassis_routing_pending")) {
        r->counts->routes_pending = r->value != 0;
    }
}

/* A single counter may fall a little: an event counts as a success until its handler has failed. */
static void add_reading(struct count_row *row)
{
    uint64_t before = 0, now = 0;
    for (size_t i = 0; i < COUNT_OUTCOMES; i++) {
        before += row->counters[i];
        now += row->reading.counters[i];
    }
    for (size_t i = 0; i < COUNT_OUTCOMES; i++) {
        uint64_t from = now >= before ? row->counters[i] : 0, to = row->reading.counters[i];
        uint64_t added = to - MIN(from, to);
        row->ended[i] += to - MIN(from, row->ended[i] + to);
        row->burst[i] = MAX(row->burst[i], row->last[i] + added);
        row->last[i] = added;
        row->counters[i] = to;
    }
    row->idle_readings = row->last[COUNT_OK] != 0 ? 0 : row->idle_readings + 1;
    row->longest_s = MAX(row->longest_s, row->reading.oldest_s);
}

void counts_read(struct counts *counts, struct chassis_arena *arena, const char *metrics)
{
    struct reader r = {.counts = counts, .arena = arena};
    for (enum count_kind kind = 0; kind < COUNT_KINDS; kind++) {
        r.sums[kind] = reading_of(&r, kind, chassis_view_str(""));
    }
    for (struct count_row *row = counts->rows; row != NULL; row = row->next) {
        row->reading = (struct count_reading){0};
    }
    counts->registered = false;
    for (const char *p = metrics; *p != '\0'; p += *p == '\n') {
        r.line = chassis_view(p, strcspn(p, "\n"));
        const char *space = memrchr(p, ' ', r.line.len);
        r.value = space != NULL ? strtoull(space + 1, NULL, 10) : 0;
        read_line(&r);
        p += r.line.len;
    }
    uint64_t *events = r.sums[COUNT_EVENTS]->counters, *http = r.sums[COUNT_HTTP]->counters;
    events[COUNT_OK] -= MIN(events[COUNT_FAILED], events[COUNT_OK]);
    for (size_t i = 0; i < COUNT_OUTCOMES; i++) {
        http[i] -= MIN(counts->own_requests[i], http[i]);
    }
    for (struct count_row *row = counts->rows; row != NULL; row = row->next) {
        add_reading(row);
    }
}
