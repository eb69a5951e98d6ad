/* dctl events produce: events from options, files or standard input, acknowledged in order. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "events_send.h"

enum { BATCH_MAX = 1000, READ_BYTES = 65536 };

struct producing {
    struct dctl *d;
    struct dctl_outbox outbox;
    struct chassis_error failure; /* of the outbox: nothing more can be sent */
    struct chassis_arena arena;   /* of the batch */
    cloud_event **events;
    size_t n_events, batch_max;
    char *stream_name;
    bool whole; /* the input holds whole events, not their data */
    bool given, warned;
};

static int send_batch(struct producing *p)
{
    int rc = dctl_outbox_add(&p->outbox, p->stream_name, p->events, p->n_events, &p->failure);
    p->n_events = 0;
    chassis_arena_fini(&p->arena);
    chassis_arena_init(&p->arena, NULL, 0, 0);
    return rc;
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
    return p->n_events == p->batch_max ? send_batch(p) : 0;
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
        } else if ((rc = add_event(p, value, err)) != 0 && err->code != 0) {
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

/* Standard input. It is read without stdio, so that the outbox can work while no line comes. */
struct input {
    struct chassis_buf bytes;
    size_t taken, searched; /* of `bytes`: by lines so far, and in vain for the next line's end */
    bool ended;
};

static int read_more(struct producing *p, struct input *in, struct chassis_error *err)
{
    struct chassis_buf *b = &in->bytes;
    if (dctl_outbox_await_input(&p->outbox, fileno(stdin), &p->failure) != 0) {
        return p->failure.code;
    }
    if (in->taken != 0) {
        memmove(b->data, b->data + in->taken, b->len - in->taken);
        b->len -= in->taken;
        in->searched -= in->taken;
        in->taken = 0;
    }
    chassis_buf_reserve(b, READ_BYTES);
    ssize_t n = read(fileno(stdin), b->data + b->len, READ_BYTES);
    if (n < 0 && errno != EINTR) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "cannot read standard input: %s",
                                 strerror(errno));
    }
    b->len += n > 0 ? (size_t)n : 0;
    in->ended = n == 0;
    return 0;
}

/* Appends the next line with its end, or with `to_end` all the rest. Nothing at the end. */
static int read_line(struct producing *p, struct input *in, bool to_end, struct chassis_buf *out,
                     struct chassis_error *err)
{
    struct chassis_buf *b = &in->bytes;
    for (;;) {
        const uint8_t *end = to_end || in->searched == b->len
                                 ? NULL
                                 : memchr(b->data + in->searched, '\n', b->len - in->searched);
        in->searched = end != NULL ? (size_t)(end - b->data) + 1 : b->len;
        if (end != NULL || in->ended) {
            chassis_buf_append(out, b->data + in->taken, in->searched - in->taken);
            in->taken = in->searched;
            return 0;
        }
        if (b->len - in->taken > DCTL_INPUT_MAX) {
            return chassis_error_set(err, CHASSIS_TOO_LARGE, "more than %d bytes", DCTL_INPUT_MAX);
        }
        int rc = read_more(p, in, err);
        if (rc != 0) {
            return rc;
        }
    }
}

/* UTF-16 is read to its end, because its line ends are not single bytes. */
static int decode_start(struct producing *p, struct input *in, struct chassis_buf *line,
                        struct chassis_error *err)
{
    bool wide = is_wide(p, line);
    int rc = wide ? read_line(p, in, true, line, err) : 0;
    if (rc != 0 || !(wide || chassis_text_is_marked(chassis_buf_view(line)))) {
        return rc;
    }
    return chassis_text_decode("standard input", line, err);
}

/* Sends each line of standard input as it is read. */
static int produce_lines(struct producing *p, struct chassis_error *err)
{
    struct input in = {0};
    uint64_t number = 0;
    int rc = 0;
    while (rc == 0 && !(in.ended && in.taken == in.bytes.len)) {
        struct chassis_buf text = {0};
        rc = read_line(p, &in, false, &text, err);
        if (rc == 0 && number == 0) {
            rc = decode_start(p, &in, &text, err);
        }
        if (rc == 0) {
            rc = add_lines(p, &text, &number, err);
        }
        chassis_buf_fini(&text);
    }
    chassis_buf_fini(&in.bytes);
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

/* The events before a mistake in the input are still sent, unless they share its batch. */
static int finish(struct producing *p, int rc, struct chassis_error *err)
{
    if (rc == 0 && p->n_events != 0) {
        send_batch(p);
    }
    if (p->failure.code == 0) {
        dctl_outbox_flush(&p->outbox, &p->failure);
    }
    dctl_outbox_fini(&p->outbox);
    if (p->failure.code != 0 && (rc == 0 || err->code == 0)) {
        return chassis_error_set(err, p->failure.code, "%s", p->failure.text);
    }
    return rc;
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
    if (!dctl_connect(d, &events_event_service_publish_stream_method, err)) {
        return err->code;
    }
    struct producing *p = chassis_arena_zalloc(&d->arena, sizeof *p);
    p->d = d;
    p->batch_max = (size_t)batch_max;
    p->events = chassis_arena_alloc(&d->arena, (size_t)batch_max * sizeof *p->events);
    p->stream_name = dctl_field(d, "stream");
    p->whole = !dctl_flag(d, "type");
    chassis_arena_init(&p->arena, NULL, 0, 0);
    dctl_outbox_init(&p->outbox, d);
    dctl_print_begin(d, "ID:36,SEQUENCE:10,ACCEPTED:8,DUPLICATES:10,REFUSED");
    int rc = finish(p, produce_all(p, argc, argv, err), err);
    chassis_arena_fini(&p->arena);
    if (rc != 0) {
        int code = dctl_fail(d, err);
        return rc == CHASSIS_INVALID_ARGUMENT || rc == CHASSIS_MALFORMED ? DCTL_USAGE : code;
    }
    return p->outbox.refused != 0 ? DCTL_FAILED : DCTL_OK;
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
     "reads a file. Without any, standard input is read line by line. After a broken\n"
     "connection, unanswered events are sent again with their ids, for 30 s or until --timeout.\n"
     "dctl events produce --type order.placed --source /shop '{\"amount\":5}'\n"
     "dctl events consume orders -o json --from earliest --until-end |"
     " dctl events produce --stream copy", 0, 1,
     produce_options, cmd_produce},
    {0},
};
/* clang-format on */
