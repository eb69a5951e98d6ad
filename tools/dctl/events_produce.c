/* dctl events produce: events from options, files or standard input, acknowledged in order. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "connect.h"
#include "event.h"
#include "meter.h"

typedef Draft__Events__V1__PublishRequest publish_request;
typedef Draft__Events__V1__PublishResponse publish_response;

enum { BATCH_MAX = 1000, OUTSTANDING_MAX = 1024, WAIT_MS = 200, ID_MAX = 256 };

/* The main thread owns the batch being filled. The meter's mutex guards the shared fields. */
struct producing {
    struct dctl *d;
    struct dctl_duplex *stream;
    struct chassis_arena arena; /* of the batch */
    cloud_event **events;
    size_t n_events, batch_max;
    char *stream_name;
    uint64_t sent; /* batches */
    bool whole;    /* the input holds whole events, not their data */
    bool broken, given, warned;
    struct dctl_meter meter; /* its mutex guards what follows */
    uint64_t answered;
    uint64_t refused;
    char ids[OUTSTANDING_MAX][ID_MAX]; /* of the last event of each batch under way */
    uint64_t bytes[OUTSTANDING_MAX];
    bool quiet;
};

static void show_refusals(struct producing *p, const publish_response *res)
{
    for (size_t i = 0; i < res->n_refusals; i++) {
        dctl_printf(p->d->err, "dctl: event '%s' was refused: %s\n", res->refusals[i]->id,
                    res->refusals[i]->text);
    }
    p->refused += res->n_refusals;
}

static bool on_answer(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const publish_response *res = message;
    struct producing *p = f->data;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    dctl_meter_begin(&p->meter);
    show_refusals(p, res);
    unsigned slot = (unsigned)(p->answered % OUTSTANDING_MAX);
    if (!p->quiet) {
        struct dctl_node *row = dctl_map(&arena);
        dctl_add_text(&arena, row, "id", p->ids[slot]);
        dctl_add_u64(&arena, row, "sequence", res->last_sequence);
        dctl_add_u64(&arena, row, "accepted", res->accepted);
        dctl_add_u64(&arena, row, "duplicates", res->duplicates);
        dctl_add_u64(&arena, row, "refused", res->n_refusals);
        dctl_print_next(p->d, row);
    }
    p->answered++;
    dctl_meter_end(&p->meter, res->accepted, p->bytes[slot]);
    chassis_arena_fini(&arena);
    dctl_duplex_poke(f->duplex);
    return true;
}

static uint64_t under_way(struct producing *p)
{
    pthread_mutex_lock(&p->meter.mutex);
    uint64_t n = p->sent - p->answered;
    pthread_mutex_unlock(&p->meter.mutex);
    return n;
}

/* Send the batch; waits while too many are under way. False when the stream is over. */
static bool flush(struct producing *p)
{
    publish_request req = DRAFT__EVENTS__V1__PUBLISH_REQUEST__INIT;
    Core__MessageBroker__Actors__V1__CloudEventBatch batch =
        CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT_BATCH__INIT;
    if (p->n_events == 0 || p->broken) {
        return !p->broken;
    }
    while (under_way(p) == OUTSTANDING_MAX && !p->broken) {
        p->broken = !dctl_duplex_wait(p->stream, WAIT_MS);
        dctl_meter_show(&p->meter);
    }
    batch.events = p->events;
    batch.n_events = p->n_events;
    req.stream = p->stream_name;
    req.batch = &batch;
    req.request = p->sent + 1;
    pthread_mutex_lock(&p->meter.mutex);
    unsigned slot = (unsigned)(p->sent++ % OUTSTANDING_MAX);
    snprintf(p->ids[slot], ID_MAX, "%s", p->events[p->n_events - 1]->id);
    p->bytes[slot] = chassis_message_size(&batch.base);
    pthread_mutex_unlock(&p->meter.mutex);
    p->broken = p->broken || !dctl_duplex_send(p->stream, &req);
    dctl_meter_show(&p->meter);
    p->n_events = 0;
    chassis_arena_fini(&p->arena);
    chassis_arena_init(&p->arena, NULL, 0, 0);
    return !p->broken;
}

/* Adds one event. With --type the input is its data, otherwise the whole event. */
static int add_event(struct producing *p, struct chassis_view input, struct chassis_error *err)
{
    cloud_event *e;
    int rc = p->whole ? dctl_event_parse(p->d, &p->arena, input, &e, err)
                      : dctl_event_of_data(p->d, &p->arena, input, &e, err);
    if (rc != 0) {
        return rc;
    }
    p->events[p->n_events++] = e;
    if (p->n_events == p->batch_max && !flush(p)) {
        return CHASSIS_UNAVAILABLE; /* the stream's status has the reason */
    }
    return 0;
}

/* Every JSON value of a text that holds whole events; a list is a batch of them. */
static int add_all(struct producing *p, struct chassis_view text, struct chassis_error *err)
{
    size_t n = 0;
    int rc = 0;
    for (struct chassis_view value; rc == 0 && (value = dctl_json_next(&text)).len != 0; n++) {
        if (value.data[0] == '[' && value.len >= 2) {
            struct chassis_view list = chassis_view(value.data + 1, value.len - 2);
            while (rc == 0 && (value = dctl_json_next(&list)).len != 0) {
                rc = chassis_view_is(value, ",") ? 0 : add_event(p, value, err);
            }
        } else if (add_event(p, value, err) != 0) {
            return chassis_error_wrap(err, "event %zu", n + 1);
        }
    }
    return n != 0 ? rc : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "no event");
}

static int produce_argument(struct producing *p, const char *argument, struct chassis_error *err)
{
    struct chassis_view text;
    int rc = p->whole ? dctl_read_text(p->d, argument, &text, err)
                      : dctl_read_input(p->d, argument, &text, err);
    if (rc != 0) {
        return rc;
    }
    if (text.len == 0 && argument[0] != '\0') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%s' is empty; -d '' publishes an event without data", argument);
    }
    return p->whole ? add_all(p, text, err) : add_event(p, text, err);
}

/* White space is data only if the user has named a content type that is not JSON. */
static bool is_blank(const struct producing *p, struct chassis_view line)
{
    const char *type = dctl_string(p->d, "content-type");
    bool is_data = !p->whole && type != NULL && strstr(type, "json") == NULL;
    size_t at = 0;
    while (!is_data && at < line.len && memchr(" \t\r", line.data[at], 3) != NULL) {
        at++;
    }
    return at == line.len;
}

/* Lines are sent as they are read, so it is not known whether JSON follows. */
static void warn_of_comment(struct producing *p, struct chassis_view line, uint64_t number)
{
    char start[128];
    if (p->whole || p->warned || dctl_flag(p->d, "content-type")) {
        return;
    }
    snprintf(start, sizeof start, "%.*s", CHASSIS_VIEW_ARG(line));
    p->warned = dctl_is_wrapping(start);
    if (p->warned) {
        dctl_printf(p->d->err,
                    "dctl: line %llu looks like a comment or a Markdown fence, but is published as "
                    "an event of text/plain; --content-type says that this is meant\n",
                    (unsigned long long)number);
    }
}

/* Each line of a piece of the input. */
static int add_lines(struct producing *p, struct chassis_buf *text, uint64_t *number,
                     struct chassis_error *err)
{
    int rc = 0;
    if (chassis_utf8_valid(chassis_buf_view(text))) {
        chassis_text_unify_lines(text);
    }
    for (size_t at = 0; rc == 0 && at < text->len;) {
        const uint8_t *line = text->data + at, *end = memchr(line, '\n', text->len - at);
        size_t len = end != NULL ? (size_t)(end - line) : text->len - at;
        at += len + 1;
        ++*number;
        if (!is_blank(p, chassis_view(line, len))) {
            rc = add_event(p, chassis_view(line, len), err);
            p->given = true;
            if (rc == 0) {
                warn_of_comment(p, chassis_view(line, len), *number);
            }
        }
    }
    return rc;
}

/* True if the first line is UTF-16. Data may be binary, so data needs a byte order mark. */
static bool is_wide(const struct producing *p, const struct chassis_buf *line)
{
    return line->len > 1 &&
           ((chassis_text_is_marked(chassis_buf_view(line)) && line->data[0] != 0xef) ||
            (p->whole && (line->data[0] == 0 || line->data[1] == 0)));
}

/* Sends each line of standard input as it is read. UTF-16 is read to its end first, because its
 * line ends are not single bytes. */
static int produce_lines(struct producing *p, struct chassis_error *err)
{
    char *line = NULL;
    size_t cap = 0;
    uint64_t number = 0;
    ssize_t len;
    int rc = 0;
    while (rc == 0 && (len = getline(&line, &cap, stdin)) >= 0) {
        struct chassis_buf text = {0};
        chassis_buf_append(&text, line, (size_t)len);
        bool wide = number == 0 && is_wide(p, &text);
        rc = wide ? dctl_read_stream(stdin, &text) : 0;
        if (rc == 0 && (wide || (number == 0 && chassis_text_is_marked(chassis_buf_view(&text))))) {
            rc = chassis_text_decode("standard input", &text, err);
        }
        rc = rc == 0 ? add_lines(p, &text, &number, err) : rc;
        chassis_buf_fini(&text);
        dctl_meter_show(&p->meter);
    }
    free(line);
    if (rc == 0 && !p->given) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT,
            "no event: standard input is empty; --type TYPE -d '' publishes one "
            "without data");
    }
    return rc == 0 || err->code == 0
               ? rc
               : chassis_error_wrap(err, "line %llu%s", (unsigned long long)number,
                                    p->whole ? " (each holds one event; -d - reads all at once)"
                                             : "");
}

/* Everything that was asked for, --count times. */
static int produce_all(struct producing *p, int argc, char **argv, struct chassis_error *err)
{
    const char *data;
    uint64_t times = dctl_number(p->d, "count", 1);
    bool given = argc != 0 || dctl_flag(p->d, "data");
    if (!given && (!dctl_flag(p->d, "count") || !isatty(STDIN_FILENO))) {
        return produce_lines(p, err);
    }
    int rc = 0;
    for (uint64_t i = 0; rc == 0 && i < times; i++) {
        if (!given) {
            rc = add_event(p, chassis_view(NULL, 0), err);
        }
        for (int k = 0; rc == 0 && k < argc; k++) {
            rc = produce_argument(p, argv[k], err);
        }
        for (unsigned k = 0; rc == 0 && (data = dctl_repeated(p->d, "data", k)) != NULL; k++) {
            rc = produce_argument(p, data, err);
        }
    }
    return rc;
}

static int finish(struct producing *p, int rc, struct chassis_error *err)
{
    if (rc == 0) {
        flush(p);
    }
    while (!p->broken && under_way(p) != 0) {
        p->broken = !dctl_duplex_wait(p->stream, WAIT_MS);
        dctl_meter_show(&p->meter);
    }
    struct chassis_error status = {0};
    int ended = dctl_duplex_close(p->stream, false, &status);
    uint64_t lost = under_way(p);
    dctl_meter_fini(&p->meter);
    bool local = rc != 0 && err->code != 0;
    if (local) {
        return rc;
    }
    /* A node that stops may end the stream with an error after its last answer. */
    bool all_answered = rc == 0 && p->n_events == 0 && p->sent != 0 && lost == 0;
    if (!all_answered && (ended != 0 || lost != 0)) {
        chassis_error_set(err, ended != 0 ? ended : CHASSIS_UNAVAILABLE, "%s",
                          ended != 0 ? chassis_error_text(&status) : "the server ended the stream");
        return chassis_error_wrap(err, "%llu batches were not acknowledged",
                                  (unsigned long long)lost);
    }
    return 0;
}

/* The stream is not opened again, so of several nodes it goes to the first that answers.
 * A refusal is an answer too. If none answers in time, the client chooses. */
static int choose_node(struct dctl *d, struct chassis_error *err)
{
    Draft__Events__V1__GetStreamRequest req = DRAFT__EVENTS__V1__GET_STREAM_REQUEST__INIT;
    Draft__Events__V1__GetStreamResponse *res;
    const struct chassis_call_options brief = {.timeout_ms = DCTL_ATTEMPT_MS};
    const char *all = d->target;
    for (const char *at = all; *at != '\0'; at += *at == ',') {
        size_t len = strcspn(at, ",");
        char *one = chassis_arena_zalloc(&d->arena, len + 1);
        memcpy(one, at, len);
        at += len;
        if (dctl_client_at(d, one, err) != 0) {
            return err->code;
        }
        int rc = DCTL_CALL(d, events_stream_service_get, &brief, &req, &res, err);
        chassis_error_clear(err);
        if (rc != CHASSIS_UNAVAILABLE && rc != CHASSIS_DEADLINE_EXCEEDED) {
            return 0;
        }
    }
    return dctl_client_at(d, all, err);
}

static int cmd_produce(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    uint64_t batch_max = dctl_number(d, "batch", 1);
    if (batch_max == 0 || batch_max > BATCH_MAX) {
        return dctl_usage(d, "--batch is 1 to %d", BATCH_MAX);
    }
    if (dctl_flag(d, "id") && dctl_number(d, "count", 1) != 1) {
        return dctl_usage(d, "--id is of one event, and --count makes several");
    }
    if (!dctl_connect(d, &events_event_service_publish_stream_method, err) ||
        (dctl_n_endpoints(d) > 1 && choose_node(d, err) != 0)) {
        return err->code;
    }
    struct producing *p = chassis_arena_zalloc(&d->arena, sizeof *p);
    p->d = d;
    p->batch_max = (size_t)batch_max;
    p->events = chassis_arena_alloc(&d->arena, (size_t)batch_max * sizeof *p->events);
    p->stream_name = dctl_field(d, "stream");
    p->whole = !dctl_flag(d, "type");
    p->quiet = dctl_flag(d, "quiet");
    chassis_arena_init(&p->arena, NULL, 0, 0);
    dctl_meter_init(&p->meter, d, "produced");
    dctl_print_begin(d, "ID:36,SEQUENCE:10,ACCEPTED:8,DUPLICATES:10,REFUSED");
    struct dctl_follower follower = {.message = on_answer, .d = d, .data = p};
    struct chassis_call_options options = dctl_call_options(d, 0);
    int rc =
        dctl_duplex_open(d, &events_event_service_publish_stream_method, &options, &follower, err);
    if (rc != 0) {
        return rc;
    }
    p->stream = follower.duplex;
    rc = produce_all(p, argc, argv, err);
    rc = finish(p, rc, err);
    chassis_arena_fini(&p->arena);
    if (rc != 0) {
        int code = dctl_fail(d, err);
        return rc == CHASSIS_INVALID_ARGUMENT || rc == CHASSIS_MALFORMED ? DCTL_USAGE : code;
    }
    return p->refused != 0 ? DCTL_FAILED : DCTL_OK;
}

/* clang-format off */
static const struct dctl_option produce_options[] = {
    {"type", 't', DCTL_STRING, "TYPE",
     "Type of the events; the input is then their data instead of whole events.", NULL, false},
    {"source", 0, DCTL_STRING, "SOURCE", "Source, where the input names none (/dctl).", NULL,
     false},
    {"subject", 0, DCTL_STRING, "SUBJECT", "Subject, where the input names none.", NULL, false},
    {"id", 0, DCTL_STRING, "ID", "Id of the event (a UUID each).", NULL, false},
    {"extension", 'x', DCTL_STRING, "NAME=VALUE", "A further attribute.", NULL, true},
    {"content-type", 0, DCTL_STRING, "TYPE",
     "Of the data (application/json if it is JSON, else text/plain).", NULL, false},
    {"data", 'd', DCTL_STRING, "JSON", "As the argument; @FILE, or - for standard input.", NULL,
     true},
    {"stream", 's', DCTL_STRING, "NAME", "The stream (wherever the rules of streams say).",
     NULL, false},
    {"count", 'n', DCTL_NUMBER, "COUNT", "Send what was given this many times.", NULL, false},
    {"batch", 0, DCTL_NUMBER, "COUNT", "Events sent and acknowledged together, 1 to 1000 (1).",
     NULL, false},
    DCTL_QUIET_OPTION,
    {0},
};

const struct dctl_command dctl_events_produce_commands[] = {
    {"events produce", "[EVENT]", "Publish events; each is acknowledged when it is durable.",
     "EVENT is a CloudEvent as JSON (or a list of them), or with --type the data of one; @FILE\n"
     "reads a file. Without any, standard input is read line by line.\n"
     "dctl events produce --type order.placed --source /shop '{\"amount\":5}'\n"
     "dctl events consume orders -o json --from earliest --until-end |"
     " dctl events produce --stream copy", 0, 1,
     produce_options, cmd_produce},
    {0},
};
/* clang-format on */
