#include "drasi/rpc/push.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "drasi/resources/resources.h"
#include "proto/message.h"
#include "replica/request_digest.h"

enum { HEAD_BYTES = 5, ANSWERS_BYTES_MAX = 64 << 10 };

int drs_push_init(struct drs_push *push, const struct drs_caller *caller, const char *source,
                  struct chassis_error *err)
{
    *push = (struct drs_push){0};
    if (drs_name_validate(source, err) != 0) {
        return chassis_error_wrap(err, "source");
    }
    memcpy(push->source, source, strlen(source));
    return drs_authorize(caller, DRS_MAY_WRITE, source, err);
}

void drs_push_fini(struct drs_push *push)
{
    chassis_buf_fini(&push->changes);
    chassis_buf_fini(&push->answers);
    *push = (struct drs_push){0};
}

/* Before each change stand a byte that says whether it is joined, and its length. */
int drs_push_add(struct drs_push *push, const struct drs_change *change, bool atomic,
                 struct chassis_error *err)
{
    struct chassis_buf *out = &push->changes;
    size_t at = out->len;
    chassis_buf_append_byte(out, atomic && push->n != 0);
    chassis_buf_append_le32(out, 0);
    drs_change_encode(change, out);
    chassis_put_le32(out->data + at + 1, (uint32_t)(out->len - at - HEAD_BYTES));
    if (++push->n > DRS_WRITES_MAX || out->len > DRS_PUSH_BYTES_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "a request has at most %d changes and 1 MiB: send several",
                                 DRS_WRITES_MAX);
    }
    return 0;
}

void drs_push_add_answer(struct drs_push *push, const void *message)
{
    chassis_buf_append_varint(&push->answers, chassis_message_size(message));
    chassis_encode(message, &push->answers);
}

void drs_push_set_id(struct drs_push *push, const char *request_id, uint64_t number)
{
    char text[DRS_RESOURCE_NAME_MAX + 32];
    snprintf(text, sizeof text, "%s/%llu", push->source, (unsigned long long)number);
    chassis_auth_mac(chassis_view_str(text), chassis_view_str(request_id), push->id);
    push->has_id = true;
}

/* The caller frees what is returned. */
static struct drs_write *command_of(const struct drs_push *push, struct drs_changes *ret_command)
{
    struct drs_write *writes = chassis_base_zalloc((push->n + 1) * sizeof *writes);
    struct chassis_reader in = chassis_reader(chassis_buf_view(&push->changes));
    for (size_t i = 0; i < push->n; i++) {
        writes[i].joined = chassis_read_byte(&in) != 0;
        writes[i].change = chassis_read_bytes(&in, chassis_read_le32(&in));
    }
    *ret_command = (struct drs_changes){
        .source = chassis_view_str(push->source), .atomic = true, .writes = {writes, push->n}};
    return writes;
}

void drs_push_write(struct chassis_call *call, struct drs_push *push,
                    void (*reply)(struct chassis_call *call, const void *result))
{
    struct drs_changes command;
    struct drs_write *writes = command_of(push, &command);
    replica_write_scoped(call, push->source, &drs_changes_layout, &command, reply);
    free(writes);
    drs_push_fini(push);
}

int drs_push_outcome(const struct drs_changed *result, struct chassis_error *err)
{
    const struct replica_counter *indexes = result->too_large.items;
    if (result->too_large.n == 0) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_ABORTED,
                             "change %llu would make its element larger than 64 KiB; such changes "
                             "(%zu) were left out, in an atomic batch with all the rest of it; "
                             "others were applied",
                             (unsigned long long)indexes[0].value + 1, result->too_large.n);
}

/* ---- streams ---- */

static void advance(struct chassis_call *call, void *data);

static bool is_empty(const struct drs_push *push)
{
    return push->n == 0 && push->answers.len == 0;
}

static void move(struct drs_push *to, struct drs_push *from)
{
    drs_push_fini(to);
    *to = *from;
    *from = (struct drs_push){0};
}

static void fail_if_partial(struct drs_push_stream *s, const struct drs_changed *result)
{
    struct chassis_error err;
    if (drs_push_outcome(result, &err) != 0) {
        chassis_error_wrap(&err, "of the next %zu changes", s->proposed.n);
        chassis_call_fail_error(s->call, &err);
    }
}

static void applied(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct drs_push_stream *s = chassis_container_of(step, struct drs_push_stream, step);
    struct chassis_call *call = s->call;
    s->busy = false;
    if (!chassis_call_ended(call) && err != NULL) {
        chassis_call_fail_error(call, err);
    } else if (!chassis_call_ended(call)) {
        fail_if_partial(s, result);
    }
    if (chassis_call_ended(call)) {
        drs_push_fini(&s->proposed);
    } else {
        advance(call, s);
    }
    chassis_call_unref(call);
}

/* A push is within all bounds, so `applied` runs later. The stream has its own reference to the
 * call, because it frees the push also when the call has ended. */
static void propose(struct drs_push_stream *s)
{
    struct drs_changes command;
    struct drs_write *writes = command_of(&s->proposed, &command);
    s->step = (struct replica_step){
        .done = applied,
        .request_id = chassis_view(s->proposed.id, s->proposed.has_id ? sizeof s->proposed.id : 0)};
    if (s->proposed.has_id) {
        s->step.request_digest = replica_digest_bytes(chassis_buf_view(&s->proposed.changes));
    }
    s->busy = true;
    chassis_call_ref(s->call);
    replica_step_write(chassis_call_data(s->call), &s->step, &drs_changes_layout, &command);
    free(writes);
    CHASSIS_ASSERT(s->busy);
}

/* False if some wait for room. */
static bool send_answers(struct drs_push_stream *s)
{
    struct chassis_buf *answers = &s->proposed.answers;
    struct chassis_reader in = chassis_reader(chassis_buf_view(answers));
    size_t left = answers->len;
    while (left != 0 && chassis_call_send_bytes(s->call, chassis_read_block(&in)) == 0) {
        left = chassis_reader_left(&in);
    }
    chassis_buf_consume(answers, answers->len - left);
    return left == 0;
}

static void advance(struct chassis_call *call, void *data)
{
    struct drs_push_stream *s = data;
    while (!s->busy && send_answers(s)) {
        move(&s->proposed, &s->next);
        move(&s->next, &s->overflow);
        if (s->held && !s->closing) {
            s->held = false;
            chassis_call_resume(call);
        }
        if (s->proposed.n != 0) {
            propose(s);
        } else if (is_empty(&s->proposed)) {
            if (s->error.code != 0) {
                chassis_call_fail_error(call, &s->error);
            } else if (s->closing) {
                chassis_call_finish(call);
            }
            return;
        }
    }
}

static bool can_merge(const struct drs_push *a, const struct drs_push *b)
{
    return !a->has_id && strcmp(a->source, b->source) == 0 && a->n + b->n <= DRS_WRITES_MAX &&
           a->changes.len + b->changes.len <= DRS_PUSH_BYTES_MAX &&
           a->answers.len < ANSWERS_BYTES_MAX;
}

void drs_push_stream_add(struct chassis_call *call, struct drs_push *push)
{
    struct drs_push_stream *s = chassis_call_state(call);
    if (is_empty(&s->next)) {
        move(&s->next, push);
    } else if (can_merge(&s->next, push)) {
        chassis_buf_append_view(&s->next.changes, chassis_buf_view(&push->changes));
        chassis_buf_append_view(&s->next.answers, chassis_buf_view(&push->answers));
        s->next.n += push->n;
        drs_push_fini(push);
    } else {
        move(&s->overflow, push);
        s->held = true;
        chassis_call_hold(call);
    }
    advance(call, s);
}

void drs_push_stream_close(struct chassis_call *call, const struct chassis_error *err)
{
    struct drs_push_stream *s = chassis_call_state(call);
    if (err != NULL && !s->closing) {
        s->error = *err;
    }
    s->closing = true;
    chassis_call_hold(call);
    advance(call, s);
}

static void on_drain(struct chassis_call *call, void *data)
{
    struct chassis_error err;
    chassis_error_set(&err, CHASSIS_SHUTTING_DOWN,
                      "the service is shutting down: go on at another node");
    drs_push_stream_close(call, &err);
}

static void on_cancel(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_CANCELLED, "the client is gone");
}

static void on_end(struct chassis_call *call, void *data)
{
    struct drs_push_stream *s = data;
    drs_push_fini(&s->next);
    drs_push_fini(&s->overflow);
    if (!s->busy) { /* else consensus still reads its id */
        drs_push_fini(&s->proposed);
    }
}

bool drs_push_stream_open(struct chassis_call *call)
{
    struct drs_push_stream *s = chassis_call_state(call);
    struct chassis_error err = {0};
    if (drs_authenticate(call, &s->caller, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return false;
    }
    s->call = call;
    s->request_id = chassis_call_metadata(call, "draft-request-id");
    s->request_id = s->request_id != NULL && s->request_id[0] != '\0' ? s->request_id : NULL;
    chassis_call_on_end(call, on_end, s);
    chassis_call_on_writable(call, advance, s);
    chassis_call_on_cancel(call, on_cancel, s);
    chassis_call_on_drain(call, on_drain, s);
    chassis_call_send_headers(call);
    return true;
}
