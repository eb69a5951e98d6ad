/* GroupService.Pull and Answer: a group for clients without streams.
 *
 * A Pull is a member until it replies. Its events then stay in flight, and are answered by token.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "catalyst/rpc/admit.h"
#include "catalyst/rpc/reading.h"
#include "catalyst/rpc/access.h"

enum {
    PULL_MAX = 1000,
    WAIT_MAX_MS = 30000,
    MARGIN_MS = 200, /* the reply leaves so long before the deadline */
    /* Stored events may still be on their way when the wait ends. */
    READING_CHECK_MS = 5,
    READING_MAX_MS = 10000,
    TOKEN_BYTES = 64,
};

/* ---- tokens ---- */

static void token_text(struct cat_token token, char out[TOKEN_BYTES])
{
    snprintf(out, TOKEN_BYTES, "%" PRIu64 "-%" PRIu32 "-%016" PRIx64, token.sequence, token.attempt,
             token.era);
}

static bool token_of(const char *text, struct cat_token *ret_token)
{
    char again[TOKEN_BYTES], *end;
    ret_token->sequence = strtoull(text, &end, 10);
    ret_token->attempt = (uint32_t)strtoul(end + (*end == '-'), &end, 10);
    ret_token->era = strtoull(end + (*end == '-'), &end, 16);
    token_text(*ret_token, again);
    return strcmp(text, again) == 0;
}

/* ---- Pull ---- */

struct pull {
    struct chassis_call *call;
    struct cat_member *member; /* NULL once it has left */
    struct chassis_view stream;
    uint32_t max, wait_ms, n;
    uint32_t read_ms; /* spent on reading after the wait */
    uint64_t gap_from, gap_to;
    struct chassis_buf out;
    struct chassis_timer timer;
};

static void reply(void *data)
{
    struct pull *p = data;
    cat_member_hand_over(p->member);
    p->member = NULL;
    if (p->gap_to != 0) {
        cat_put_gap(&p->out, 2, p->gap_from, p->gap_to);
    }
    chassis_call_reply_bytes(p->call, chassis_buf_view(&p->out));
}

/* An event that comes again ends the batch, and retries come first. So an event that crashes its
 * handler is soon alone, and does not use up the deliveries of others. */
static void deliver(void *data, const struct cat_log_event *stored, uint32_t attempt)
{
    struct pull *p = data;
    struct chassis_buf delivery = {0};
    char token[TOKEN_BYTES];
    token_text(cat_member_token(p->member, stored->sequence, attempt), token);
    wire_append_nonzero(&delivery, 1, stored->sequence);
    wire_append_nonzero(&delivery, 2, (uint64_t)stored->time_ns);
    wire_append_bytes(&delivery, 3, stored->bytes);
    wire_append_nonzero(&delivery, 4, attempt);
    cat_put_fixed64(&delivery, 5,
                    cat_stream_epoch(cat_service_of(p->call)->broker, p->stream, stored->sequence));
    wire_append_bytes(&delivery, 6, chassis_view_str(token));
    wire_append_bytes(&p->out, 1, chassis_buf_view(&delivery));
    chassis_buf_fini(&delivery);
    if (++p->n < p->max && attempt == 1 && p->out.len < CAT_MESSAGE_BYTES) {
        cat_member_credit(p->member, 1);
    }
}

static void ended(void *data, int status, const struct chassis_error *err)
{
    struct pull *p = data;
    p->member = NULL;
    chassis_call_fail_error(p->call, err);
}

static void gap(void *data, uint64_t from, uint64_t to)
{
    struct pull *p = data;
    cat_gap_merge(&p->gap_from, &p->gap_to, from, to);
}

static const struct cat_member_ops member_ops = {deliver, reply, ended, gap};

static void on_wait_over(struct chassis_timer *timer)
{
    struct pull *p = chassis_container_of(timer, struct pull, timer);
    if (p->n == 0 && cat_member_is_being_served(p->member) && p->read_ms < READING_MAX_MS &&
        chassis_call_time_left_ns(p->call) > MARGIN_MS * CHASSIS_NS_PER_MS) {
        p->read_ms += READING_CHECK_MS;
        chassis_post_after(cat_service_of(p->call)->loop, timer,
                           READING_CHECK_MS * CHASSIS_NS_PER_MS);
    } else {
        reply(p);
    }
}

static void on_cancel(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_CANCELLED, "the client went away");
}

static void on_drain(struct chassis_call *call, void *data)
{
    reply(data);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct pull *p = data;
    if (p->member != NULL) {
        cat_member_leave(p->member);
    }
    chassis_cancel(cat_service_of(call)->loop, &p->timer);
    chassis_buf_fini(&p->out);
}

static void join(void *call, int status, const struct chassis_error *failure)
{
    const EV(PullRequest) *req = chassis_call_request(call);
    const struct cat_service *service = cat_service_of(call);
    struct pull *p = chassis_call_state(call);
    const struct cat_member_options options = {
        .stream = p->stream,
        .group = chassis_view_str(req->group),
        .address = chassis_view_str(chassis_call_peer(call)->address),
        .ops = &member_ops,
        .data = p};
    struct chassis_error err = {0};
    uint64_t next;
    if (status != 0 && status != CHASSIS_ALREADY_EXISTS) {
        chassis_call_fail_error(call, failure);
    } else if (chassis_call_cancelled(call)) { /* a delivery would cost the event an attempt */
        on_cancel(call, p);
    } else if (cat_member_join(service->groups, &options, &p->member, &next, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        uint64_t left_ms = chassis_call_time_left_ns(call) / CHASSIS_NS_PER_MS;
        left_ms = left_ms > 2 * MARGIN_MS ? left_ms - MARGIN_MS : left_ms / 2;
        p->timer.run = on_wait_over;
        chassis_post_after(service->loop, &p->timer,
                           (p->wait_ms < left_ms ? p->wait_ms : left_ms) * CHASSIS_NS_PER_MS);
        chassis_call_on_end(call, on_end, p);
        chassis_call_on_cancel(call, on_cancel, p);
        chassis_call_on_drain(call, on_drain, p);
        cat_member_credit(p->member, 1);
    }
}

void cat_rpc_pull(struct chassis_call *call, const EV(PullRequest) * req)
{
    struct cat_groups *groups = cat_service_of(call)->groups;
    struct pull *p = chassis_call_state(call);
    struct chassis_error err = {0};
    struct cat_group_config config = {0};
    struct cat_group_info info;
    int rc = cat_limit_of("max", req->max, 1, PULL_MAX, &p->max, &err);
    rc = rc == 0 ? cat_limit_of("wait_ms", req->wait_ms, 0, WAIT_MAX_MS, &p->wait_ms, &err) : rc;
    if (rc == 0 && req->create != NULL) {
        rc = cat_group_config_of(chassis_call_answer_arena(call), req->create, &config, &err);
    }
    p->call = call;
    p->stream = config.stream = cat_stream_or_default(req->stream);
    config.name = chassis_view_str(req->group);
    access_lasts(call);
    rc = rc == 0 ? cat_check_consume(call, config.stream, &err) : rc;
    rc = rc == 0 ? cat_check_group(call, &config, &err) : rc;
    if (rc != 0 || req->create == NULL) {
        join(call, rc, &err);
    } else if (cat_group_get(groups, config.stream, config.name, &info, NULL) == 0) {
        join(call, cat_admit_pull(call, &info.config, req->create, &err), &err);
    } else {
        cat_group_create(groups, &config, join, call);
    }
}

const struct chassis_method_options cat_pull_options = {
    .method = "Pull",
    .access = CHASSIS_ACCESS_SERVICE,
    .runs_on = CHASSIS_ON_LOOP,
    .state_bytes = sizeof(struct pull),
};

/* ---- Answer ---- */

static void answered(void *call, int status, const struct chassis_error *err)
{
    const EV(AnswerRequest) *req = chassis_call_request(call);
    const struct cat_token_answer *answers = chassis_call_state(call);
    struct chassis_buf out = {0};
    if (status != 0) {
        chassis_call_fail_error(call, err);
        return;
    }
    for (size_t i = 0; i < req->n_answers; i++) {
        if (answers[i].stale) {
            wire_append_bytes(&out, 1, chassis_view_str(req->answers[i]->token));
        }
    }
    chassis_call_reply_bytes(call, chassis_buf_view(&out));
    chassis_buf_fini(&out);
}

static int token_answer_of(const EV(Answer) * from, size_t i, struct cat_token_answer *ret_to,
                           struct chassis_error *err)
{
    if (!token_of(from->token, &ret_to->token)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'answers[%zu].token' is not the token of a delivery", i);
    }
    if (from->through || (from->sequence != 0 && from->sequence != ret_to->token.sequence)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'answers[%zu]' can answer only the event of its token: leave out "
                                 "'through' and 'sequence'",
                                 i);
    }
    return cat_answer_of(from, &ret_to->answer, err);
}

void cat_rpc_answer(struct chassis_call *call, const EV(AnswerRequest) * req)
{
    struct chassis_error err = {0};
    uint32_t n = 0;
    int rc = cat_check_consume(call, cat_stream_or_default(req->stream), &err);
    rc = rc == 0 ? cat_limit_of("answers", req->n_answers, 0, CAT_BATCH_MAX, &n, &err) : rc;
    struct cat_token_answer *answers =
        chassis_arena_alloc(chassis_call_answer_arena(call), (n + 1) * sizeof *answers);
    chassis_call_set_state(call, answers);
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = token_answer_of(req->answers[i], i, &answers[i], &err);
    }
    if (rc != 0 ||
        cat_group_answer(cat_service_of(call)->groups, cat_stream_or_default(req->stream),
                         chassis_view_str(req->group), answers, n, answered, call, &err) != 0) {
        chassis_call_fail_error(call, &err);
    }
}
