/* DeadLetterService. */
#include <stdlib.h>

#include "base/view.h"
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/access.h"

enum { PEEK_DEFAULT = 100, PEEK_MAX = 1000, REPLAY_MAX = 10000, ANSWER_BYTES = 3500000 };

/* An answer of List or Peek. */
struct page {
    struct chassis_call *call;
    struct chassis_buf out;
    uint64_t first_left; /* Peek: the first sequence that did not fit; 0 = all fit */
};

/* ---- list ---- */

static int list_one(void *data, const struct cat_group_info *info)
{
    struct page *page = data;
    struct cat_dead_letters state;
    struct chassis_buf name = {0}, one = {0};
    const struct cat_group_config *c = &info->config;
    if (!cat_shows(page->call, c->stream) ||
        cat_dead_letter_state(cat_service_of(page->call)->groups, c->stream, c->name, &state,
                              NULL) != 0 ||
        state.events == 0) {
        return 0;
    }
    cat_dead_letter_stream(c, &name);
    wire_append_bytes(&one, 1, c->stream);
    wire_append_bytes(&one, 2, c->name);
    wire_append_bytes(&one, 3, chassis_buf_view(&name));
    wire_append_nonzero(&one, 4, state.events);
    wire_append_nonzero(&one, 5, (uint64_t)state.first_time_ns);
    wire_append_nonzero(&one, 6, (uint64_t)state.last_time_ns);
    wire_append_bytes(&page->out, 1, chassis_buf_view(&one));
    chassis_buf_fini(&name);
    chassis_buf_fini(&one);
    return page->out.len > ANSWER_BYTES;
}

/* The streams that groups use for dead letters. */
struct used {
    struct page *page;
    struct chassis_buf names; /* of struct chassis_buf; sorted before they are searched */
};

static int note_used(void *data, const struct cat_group_info *info)
{
    struct chassis_buf name = {0};
    cat_dead_letter_stream(&info->config, &name);
    chassis_buf_append(&((struct used *)data)->names, &name, sizeof name);
    return 0;
}

static int compare_names(const void *a, const void *b)
{
    return chassis_view_cmp(chassis_buf_view(a), chassis_buf_view(b));
}

static int list_if_orphaned(void *data, const struct cat_stream_info *info)
{
    struct used *used = data;
    struct chassis_view name = info->config.name;
    const struct chassis_buf key = {.data = (uint8_t *)(uintptr_t)name.data, .len = name.len};
    size_t n = used->names.len / sizeof key;
    if (info->events != 0 &&
        chassis_view_eq(info->config.description, chassis_view_str(CAT_DEAD_LETTERS_DESCRIPTION)) &&
        (n == 0 || bsearch(&key, used->names.data, n, sizeof key, compare_names) == NULL) &&
        cat_shows(used->page->call, name)) {
        wire_append_bytes(&used->page->out, 2, name);
    }
    return used->page->out.len > ANSWER_BYTES;
}

/* Adds the streams of dead letters that have outlived their groups. They have no limit. */
static void list_orphans(struct page *page, const char *origin)
{
    const struct cat_service *service = cat_service_of(page->call);
    const struct chassis_view none = {0};
    struct used used = {.page = page};
    struct chassis_buf prefix = {0};
    cat_group_list(service->groups, none, none, none, note_used, &used);
    struct chassis_buf *names = (void *)used.names.data;
    size_t n = used.names.len / sizeof *names;
    if (n != 0) {
        qsort(names, n, sizeof *names, compare_names);
    }
    chassis_buf_printf(&prefix, "%s%s", origin, origin[0] != '\0' ? "." : "");
    cat_stream_list(service->broker, chassis_buf_view(&prefix), none, list_if_orphaned, &used);
    for (size_t i = 0; i < n; i++) {
        chassis_buf_fini(&names[i]);
    }
    chassis_buf_fini(&used.names);
    chassis_buf_fini(&prefix);
}

static void list(struct chassis_call *call, const EV(ListDeadLettersRequest) * req)
{
    struct page page = {.call = call};
    if (!cat_may_list(call)) {
        return;
    }
    cat_group_list(cat_service_of(call)->groups, chassis_view_str(req->stream),
                   chassis_view(NULL, 0), chassis_view(NULL, 0), list_one, &page);
    list_orphans(&page, req->stream);
    chassis_call_reply_bytes(call, chassis_buf_view(&page.out));
    chassis_buf_fini(&page.out);
}

/* ---- peek ---- */

static void peek_one(void *data, const struct cat_log_event *stored)
{
    struct page *page = data;
    bool full = page->out.len != 0 && page->out.len + stored->bytes.len > ANSWER_BYTES;
    if (full || page->first_left != 0) {
        page->first_left = page->first_left != 0 ? page->first_left : stored->sequence;
        return;
    }
    cat_put_delivery(&page->out, stored, 0, 0);
}

static void peeked(void *data, int status, uint64_t next, const struct chassis_error *err)
{
    struct page *page = data;
    struct chassis_buf out = chassis_buf_move(&page->out);
    if (status != 0) {
        chassis_call_fail_error(page->call, err);
    } else {
        wire_append_nonzero(&out, 2, page->first_left != 0 ? page->first_left : next);
        chassis_call_reply_bytes(page->call, chassis_buf_view(&out));
    }
    chassis_buf_fini(&out);
}

static void peek(struct chassis_call *call, const EV(PeekDeadLettersRequest) * req)
{
    struct chassis_error err = {0};
    struct page *page = chassis_call_state(call);
    uint32_t limit;
    if (cat_check_consume(call, cat_stream_or_default(req->stream), &err) != 0 ||
        cat_limit_of("limit", req->limit, PEEK_DEFAULT, PEEK_MAX, &limit, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    page->call = call;
    cat_dead_letter_peek(cat_service_of(call)->groups, cat_stream_or_default(req->stream),
                         chassis_view_str(req->group), req->from_sequence, limit, peek_one, peeked,
                         page);
}

/* ---- replay, purge ---- */

static void replayed(void *call, int status, uint64_t count, const struct chassis_error *err)
{
    if (status != 0) {
        chassis_call_fail(call, status, "%s (%llu were replayed)", chassis_error_text(err),
                          (unsigned long long)count);
        return;
    }
    EV(ReplayDeadLettersResponse) res = EV_INIT(REPLAY_DEAD_LETTERS_RESPONSE);
    res.replayed = count;
    events_dead_letter_service_replay_reply(call, &res);
}

static int sequences_of(const EV(ReplayDeadLettersRequest) * req, struct chassis_error *err)
{
    if (req->n_sequences > REPLAY_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'sequences' has %zu numbers, the limit is %d",
                                 req->n_sequences, REPLAY_MAX);
    }
    for (size_t i = 1; i < req->n_sequences; i++) {
        if (req->sequences[i] <= req->sequences[i - 1]) {
            return chassis_error_set(
                err, CHASSIS_INVALID_ARGUMENT, "field 'sequences' must rise: %llu comes after %llu",
                (unsigned long long)req->sequences[i], (unsigned long long)req->sequences[i - 1]);
        }
    }
    return 0;
}

static void replay(struct chassis_call *call, const EV(ReplayDeadLettersRequest) * req)
{
    struct chassis_error err = {0};
    if (sequences_of(req, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    if (!access_require(call, ACCESS_MANAGE_STREAMS, cat_stream_or_default(req->stream))) {
        return;
    }
    cat_dead_letter_replay(cat_service_of(call)->groups, cat_stream_or_default(req->stream),
                           chassis_view_str(req->group),
                           req->n_sequences != 0 ? req->sequences : NULL,
                           (uint32_t)req->n_sequences, replayed, call);
}

static void purged(void *call, int status, uint64_t count, const struct chassis_error *err)
{
    if (status != 0) {
        chassis_call_fail_error(call, err);
        return;
    }
    EV(PurgeDeadLettersResponse) res = EV_INIT(PURGE_DEAD_LETTERS_RESPONSE);
    res.purged = count;
    events_dead_letter_service_purge_reply(call, &res);
}

static void purge(struct chassis_call *call, const EV(PurgeDeadLettersRequest) * req)
{
    if (!access_require(call, ACCESS_MANAGE_STREAMS, cat_stream_or_default(req->stream))) {
        return;
    }
    cat_dead_letter_purge(cat_service_of(call)->groups, cat_stream_or_default(req->stream),
                          chassis_view_str(req->group), req->through_sequence, purged, call);
}

static const struct events_dead_letter_service_handlers handlers = {
    .list = list, .peek = peek, .replay = replay, .purge = purge};
static const struct chassis_method_options options[] = {
    {.method = "List", CAT_READ_ONLY},
    {.method = "Peek", CAT_READ_ONLY, .state_bytes = sizeof(struct page)},
    {.method = "*", .access = CHASSIS_ACCESS_OPERATOR, .runs_on = CHASSIS_ON_LOOP},
    {.method = NULL},
};

struct chassis_service cat_dead_letter_service(struct cat_service *data)
{
    struct chassis_service service = events_dead_letter_service_service(&handlers, data);
    service.options = options;
    return service;
}
