/* dctl sources push, and files of changes. */
#include <stdlib.h>

#include "base/json_text.h"
#include "queries.h"

enum { REQUEST_CHANGES = 1000, REQUEST_BYTES = 256 << 10, PUSH_TIMEOUT_MS = 600000 };
enum { PUSH_TRIES = 5 }; /* in a row, without an answer */

/* Properties travel as doubles, so two large ids could become one. `json` is a valid change. */
static int check_integers(struct chassis_view json, struct chassis_error *err)
{
    unsigned depth = 0; /* 1: the timestamp, which is no double */
    bool quoted = false;
    for (size_t i = 0, start = 0; i < json.len; i++) {
        uint8_t c = json.data[i];
        uint64_t number;
        if (quoted) {
            i += c == '\\';
            quoted = c != '"';
        } else if (strchr("{}[]:,\"- \t\r\n", c) != NULL) {
            struct chassis_view word = chassis_view(json.data + start, i - start);
            bool integer = strspn((const char *)word.data, "0123456789") == word.len;
            if (depth > 1 && integer && text_parse_u64(word, UINT64_MAX, &number) &&
                number > UINT64_C(1) << 53) {
                return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                         "%.*s is beyond 2^53 and could be rounded: write it as "
                                         "text, or push it by REST",
                                         CHASSIS_VIEW_ARG(word));
            }
            depth += c == '{';
            depth -= c == '}';
            quoted = c == '"';
            start = i + 1;
        }
    }
    return 0;
}

/* Names the line where change `number` begins. Both count from 1. */
static int wrap_line(const struct dctl_changes *changes, uint64_t number, struct chassis_error *err)
{
    struct chassis_view rest = changes->text, one = rest;
    size_t line = 1;
    for (uint64_t i = 0; i < number; i++) {
        one = dctl_json_next(&rest);
    }
    for (const uint8_t *p = changes->text.data; p != one.data; p++) {
        line += *p == '\n';
    }
    return changes->input[0] == '@' ? chassis_error_wrap(err, "%s:%zu", changes->input + 1, line)
                                    : chassis_error_wrap(err, "line %zu", line);
}

void dctl_queries_locate(const struct dctl_changes *changes, uint64_t applied,
                         struct chassis_error *err)
{
    struct chassis_error given = *err;
    char *rest = strstr(given.text, "change ");
    if (rest == NULL || (rest != given.text && rest != given.text + strcspn(given.text, ":") + 2)) {
        return;
    }
    uint64_t number = strtoull(rest + strlen("change "), &rest, 10);
    if (number != 0 && applied < changes->n && number <= changes->n - applied) {
        chassis_error_set(err, given.code, "%s%s", *rest == ':' ? "" : "the change ",
                          rest + strspn(rest, ": "));
        wrap_line(changes, applied + number, err);
    }
}

int dctl_queries_changes(struct dctl *d, const char *input, struct dctl_changes *ret_changes,
                         struct chassis_error *err)
{
    struct chassis_view text;
    int rc = dctl_read_text(d, input, &text, err);
    if (rc != 0) {
        return rc;
    }
    *ret_changes = (struct dctl_changes){.input = input, .text = text};
    struct chassis_buf all = {0};
    size_t n = 0;
    for (struct chassis_view one = dctl_json_next(&text); rc == 0 && one.len != 0;
         one = dctl_json_next(&text)) {
        ProtobufCMessage *change = NULL;
        rc = chassis_json_parse(&draft__queries__v1__change__descriptor, one, NULL, false,
                                &d->arena, &change, err);
        rc = rc == 0 ? check_integers(one, err) : rc;
        chassis_buf_append(&all, &change, sizeof(void *));
        n++;
    }
    if (rc != 0) {
        wrap_line(ret_changes, n, err);
    } else if (n == 0) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "there is no change");
    } else {
        ret_changes->items = memcpy(chassis_arena_alloc(&d->arena, all.len), all.data, all.len);
        ret_changes->n = n;
    }
    chassis_buf_fini(&all);
    return n == 0 && input[0] == '@' ? chassis_error_wrap(err, "%s", input + 1) : rc;
}

/* The number of a request is that of the changes up to its end. */
static bool on_answer(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    *(uint64_t *)f->data = ((const DQ(PushResponse) *)message)->request;
    return true;
}

/* Sends the changes behind `applied`. Each time they are cut into the same requests. */
static int send_rest(struct dctl *d, char *source, const struct dctl_changes *changes,
                     const struct chassis_call_options *options, uint64_t *applied,
                     struct chassis_error *err)
{
    struct dctl_follower follower = {.message = on_answer, .d = d, .data = applied};
    DQ(PushRequest) req = DQ_INIT(PUSH_REQUEST);
    size_t at = (size_t)*applied;
    if (dctl_duplex_open(d, &queries_push_service_push_method, options, &follower, err) != 0) {
        return dctl_code_of(err);
    }
    req.source = source;
    req.atomic = dctl_flag(d, "atomic");
    do {
        size_t bytes = 0;
        req.changes = changes->items + at;
        req.n_changes = 0;
        while (at < changes->n &&
               (req.atomic || (req.n_changes < REQUEST_CHANGES && bytes < REQUEST_BYTES))) {
            bytes += chassis_message_size(&changes->items[at++]->base);
            req.n_changes++;
        }
        req.request = at;
    } while (dctl_duplex_send(follower.duplex, &req) && at < changes->n);
    return dctl_duplex_close(follower.duplex, false, err);
}

static int cmd_push(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct chassis_call_options options = *dctl_request_id(d);
    struct dctl_changes changes = {0};
    uint64_t applied = 0;
    if (dctl_queries_changes(d, argv[1], &changes, err) != 0) {
        return err->code;
    }
    options.timeout_ms = dctl_call_options(d, PUSH_TIMEOUT_MS).timeout_ms;
    for (unsigned failures = 0;;) {
        uint64_t before = applied;
        int rc = send_rest(d, argv[0], &changes, &options, &applied, err);
        if (rc == 0 || applied >= changes.n) {
            return DCTL_OK;
        }
        failures = applied != before ? 1 : failures + 1;
        if (rc != CHASSIS_UNAVAILABLE || failures == PUSH_TRIES) {
            break;
        }
        dctl_pause(failures);
    }
    dctl_queries_locate(&changes, applied, err);
    if (applied != 0) {
        chassis_error_wrap(err, "after %llu changes", (unsigned long long)applied);
    }
    return err->code;
}

/* clang-format off */
static const struct dctl_option push_options[] = {
    {"atomic", 0, DCTL_FLAG, NULL, "All take effect together; at most 1,000.", NULL, false},
    {0},
};

const struct dctl_command dctl_sources_push_commands[] = {
    {"sources push", "NAME CHANGE", "Push changes to a source of kind Push.",
     "CHANGE is JSON. @FILE and - (standard input) hold one change in each line.", 2, 2,
     push_options, cmd_push},
    {0},
};
/* clang-format on */
