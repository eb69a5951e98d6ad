/* GroupService.Join: a member of a group while the stream is open.
 *
 * Of the client's credit, the group gets only as much as fits into about WINDOW_BYTES.
 * So the memory of a slow client is bounded, whatever it asked for.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "catalyst/rpc/admit.h"
#include "catalyst/rpc/diversion.h"
#include "catalyst/rpc/reading.h"
#include "catalyst/rpc/start.h"
#include "rpc/relay.h"
#include "rpc/slow_clients.h"

enum {
    CREDIT_DEFAULT = 100,
    WINDOW_BYTES = 4 << 20,
    ANSWERS_MAX = 10000,
};

/* One message for the client that it did not take yet. */
struct message {
    struct message *next;
    struct chassis_buf bytes;
};

struct member {
    struct chassis_call *call;
    struct cat_member *member; /* NULL before the first message */
    struct cat_diversion *diversion;
    struct chassis_view stream;
    struct cat_start resume; /* where it stood on its last connection */
    uint32_t batch_max;
    uint32_t ack_wait_ms; /* as it was last told */
    bool left;            /* it has half-closed */
    bool first;           /* the first answer says where the group is */
    uint64_t credit, next;
    uint32_t given;         /* unused credit passed on to the group */
    size_t average;         /* bytes of an event, roughly */
    struct chassis_buf out; /* being built */
    size_t batch_bytes;     /* what it may grow to */
    uint32_t n;
    struct message *head, **tail;
    struct chassis_buf stale;  /* varints */
    uint64_t gap_from, gap_to; /* to be sent; 0 = none */
};

/* ---- sending ---- */

static void send_waiting(struct member *m)
{
    while (m->head != NULL) {
        struct message *message = m->head;
        if (chassis_call_send_bytes(m->call, chassis_buf_view(&message->bytes)) ==
            CHASSIS_RESOURCE_EXHAUSTED) {
            return;
        }
        m->head = message->next;
        m->tail = m->head != NULL ? m->tail : &m->head;
        chassis_buf_fini(&message->bytes);
        free(message);
    }
}

static uint64_t epoch_of(const struct member *m, uint64_t sequence)
{
    return cat_stream_epoch(cat_service_of(m->call)->broker, m->stream, sequence);
}

/* Completes the message being built and queues it. */
static void close_out(struct member *m)
{
    if (m->first) {
        m->first = false;
        wire_append_nonzero(&m->out, 2, m->next);
        cat_put_fixed64(&m->out, 5, epoch_of(m, m->next - 1));
    }
    if (m->member != NULL && cat_member_lease_ms(m->member) != m->ack_wait_ms) {
        m->ack_wait_ms = cat_member_lease_ms(m->member);
        wire_append_nonzero(&m->out, 7, m->ack_wait_ms);
    }
    if (m->stale.len != 0) {
        wire_append_bytes(&m->out, 3, chassis_buf_view(&m->stale));
        chassis_buf_clear(&m->stale);
    }
    if (m->gap_to != 0 && m->head == NULL) { /* gaps merge while the client does not read */
        cat_put_gap(&m->out, 4, m->gap_from, m->gap_to);
        m->gap_to = 0;
    }
    m->n = 0;
    if (m->out.len == 0) {
        return;
    }
    struct message *message = chassis_base_alloc(sizeof *message);
    *message = (struct message){.bytes = chassis_buf_move(&m->out)};
    *m->tail = message;
    m->tail = &message->next;
}

static void give(struct member *m)
{
    uint64_t window = m->average != 0 ? WINDOW_BYTES / m->average + 1 : 64;
    window = window < m->batch_max ? window : m->batch_max;
    if (m->head != NULL || m->given > window / 2 || m->credit == 0) {
        return;
    }
    uint64_t more = window - m->given < m->credit ? window - m->given : m->credit;
    m->credit -= more;
    m->given += (uint32_t)more;
    cat_member_credit(m->member, (uint32_t)more);
}

static void send_all(void *member)
{
    struct member *m = member;
    close_out(m);
    send_waiting(m);
    give(m);
}

/* ---- the group's callbacks ---- */

static void deliver(void *data, const struct cat_log_event *stored, uint32_t attempt)
{
    struct member *m = data;
    bool full =
        m->n == m->batch_max || (m->n != 0 && m->out.len + stored->bytes.len > m->batch_bytes);
    if (full) {
        close_out(m);
        send_waiting(m);
    }
    if (m->n == 0) {
        m->batch_bytes = cat_batch_bytes(m->call);
    }
    cat_put_delivery(&m->out, stored, attempt, epoch_of(m, stored->sequence));
    m->n++;
    m->given -= m->given != 0;
    m->average += stored->bytes.len / 8 - m->average / 8;
    m->average = m->average != 0 ? m->average : 1;
}

static void ended(void *data, int status, const struct chassis_error *err)
{
    struct member *m = data;
    m->member = NULL;
    chassis_call_fail_error(m->call, err);
}

/* Sends the buffered deliveries, then the gap in a message of its own. */
static void gap(void *data, uint64_t from, uint64_t to)
{
    struct member *m = data;
    send_all(m);
    cat_gap_merge(&m->gap_from, &m->gap_to, from, to);
    send_all(m);
}

static const struct cat_member_ops member_ops = {deliver, send_all, ended, gap};

/* ---- answers ---- */

int cat_answer_of(const EV(Answer) * from, struct cat_answer *ret_to, struct chassis_error *err)
{
    *ret_to = (struct cat_answer){.sequence = from->sequence,
                                  .kind = (enum cat_answer_kind)from->kind,
                                  .delay_ms = from->delay_ms,
                                  .reason = chassis_view_str(from->reason),
                                  .through = from->through};
    if (from->delay_ms > 86400000) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'answers.delay_ms' is %u, the limit is 86400000",
                                 from->delay_ms);
    }
    if (ret_to->reason.len > CAT_REASON_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'answers.reason' has %zu bytes, the limit is %d",
                                 ret_to->reason.len, CAT_REASON_MAX);
    }
    if ((unsigned)from->kind > CAT_IN_PROGRESS) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'answers.kind' is %d, which is none of this version's",
                                 from->kind);
    }
    if (from->through && ret_to->kind != CAT_ACK) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'answers.through' goes with ACK only");
    }
    return 0;
}

static int validate_answers(const EV(JoinRequest) * req, struct chassis_error *err)
{
    if (req->n_answers > ANSWERS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'answers' has %zu elements, the limit is %d",
                                 req->n_answers, ANSWERS_MAX);
    }
    int rc = 0;
    for (size_t i = 0; i < req->n_answers && rc == 0; i++) {
        struct cat_answer a;
        rc = req->answers[i]->token[0] == '\0'
                 ? cat_answer_of(req->answers[i], &a, err)
                 : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "field 'answers.token' is for the call Answer");
    }
    return rc;
}

static int validate_lease(const EV(Lease) * lease, bool first, struct chassis_error *err)
{
    if (lease != NULL && lease->n_key_hashes > CAT_LEASE_KEYS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'lease.key_hashes' has %zu elements, the limit is %d",
                                 lease->n_key_hashes, CAT_LEASE_KEYS_MAX);
    }
    if (lease != NULL && first && (lease->id == 0 || lease->release)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the first message needs 'lease.id', and cannot release it");
    }
    return 0;
}

static struct cat_lease_report lease_of(const EV(Lease) * from)
{
    if (from == NULL) {
        return (struct cat_lease_report){0};
    }
    return (struct cat_lease_report){.id = from->id,
                                     .connection = from->connection,
                                     .key_hashes = from->key_hashes,
                                     .n_keys = from->n_key_hashes,
                                     .release = from->release};
}

/* The credit and the answers of a valid message. */
static void apply(struct member *m, const EV(JoinRequest) * req)
{
    m->credit += req->credit;
    for (size_t i = 0; i < req->n_answers; i++) {
        struct cat_answer a;
        cat_answer_of(req->answers[i], &a, NULL);
        if (cat_member_answer(m->member, &a) == CHASSIS_NOT_FOUND) {
            chassis_buf_append_varint(&m->stale, a.sequence);
        }
    }
    send_all(m);
}

/* ---- the call ---- */

static void on_writable(struct chassis_call *call, void *data)
{
    struct member *m = data;
    send_waiting(m);
    if (m->gap_to != 0 && m->head == NULL) {
        close_out(m);
        send_waiting(m);
    }
    cat_diversion_send(m->diversion);
    give(m);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct member *m = data;
    if (m->member != NULL && rpc_relay_is_draining(call)) {
        cat_groups_stop(cat_service_of(call)->groups);
    }
    if (m->member != NULL && m->left) {
        cat_member_leave(m->member);
    } else if (m->member != NULL) {
        cat_member_lose(m->member);
    }
    while (m->head != NULL) {
        struct message *message = m->head;
        m->head = message->next;
        chassis_buf_fini(&message->bytes);
        free(message);
    }
    chassis_buf_fini(&m->out);
    chassis_buf_fini(&m->stale);
    cat_diversion_free(m->diversion);
}

/* A member without a filter asks for the events of its group. */
static void watch_rules(struct member *m, const EV(JoinRequest) * req)
{
    struct broker_filters filters = cat_member_filters(req);
    struct cat_group_info info;
    if (filters.n == 0 && cat_group_get(cat_service_of(m->call)->groups, m->stream,
                                        chassis_view_str(req->group), &info, NULL) == 0) {
        filters = cat_filters_decoded(chassis_call_answer_arena(m->call), info.config.filter);
    }
    m->diversion = cat_diversion_watch(m->call, m->stream, filters);
}

static void join(struct chassis_call *call)
{
    const EV(JoinRequest) *req = chassis_call_request(call);
    struct member *m = chassis_call_state(call);
    struct chassis_error err = {0};
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    const struct cat_member_options options = {
        .stream = cat_stream_or_default(req->stream),
        .group = chassis_view_str(req->group),
        .name = chassis_view_str(req->member),
        .address = chassis_view_str(chassis_call_peer(call)->address),
        .filter = cat_filters_encoded(arena, cat_member_filters(req)),
        .expected = cat_filters_encoded(arena, broker_filters_plain(cat_client_filters(req))),
        .lease = lease_of(req->lease),
        .ops = &member_ops,
        .data = m};
    if (cat_member_join(cat_service_of(call)->groups, &options, &m->member, &m->next, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    rpc_call_set_takes_work(call);
    m->call = call;
    m->tail = &m->head;
    m->first = true;
    m->stream = chassis_arena_copy(arena, options.stream);
    uint64_t next = cat_stream_resume(cat_service_of(call)->broker, m->stream, m->resume);
    if (next != m->resume.sequence) {
        m->gap_from = m->resume.sequence;
        m->gap_to = next;
    }
    chassis_call_on_end(call, on_end, m);
    chassis_call_on_writable(call, on_writable, m);
    send_all(m);
    if (req->watch_rules) {
        watch_rules(m, req);
    }
    m->credit = req->credit == 0 ? CREDIT_DEFAULT : 0;
    apply(m, req);
}

bool cat_join_resume(struct chassis_call *call, int status, const struct chassis_error *err)
{
    if (status != 0 && status != CHASSIS_ALREADY_EXISTS) {
        chassis_call_fail_error(call, err);
        return false;
    }
    if (chassis_call_cancelled(call)) { /* a delivery to it would cost the event an attempt */
        chassis_call_fail(call, CHASSIS_CANCELLED, "the client went away");
        return false;
    }
    chassis_call_resume(call);
    return true;
}

static void widened(void *call, int status, const struct chassis_error *err)
{
    if (status == CHASSIS_BUSY) { /* mostly by another member of the same client */
        chassis_call_fail(call, CHASSIS_UNAVAILABLE, "the group is being changed: join again");
    } else if (cat_join_resume(call, status, err)) {
        join(call);
    }
}

/* False if there is no such group. */
static bool join_existing(struct chassis_call *call)
{
    const EV(JoinRequest) *req = chassis_call_request(call);
    struct cat_groups *groups = cat_service_of(call)->groups;
    struct cat_group_info info;
    if (cat_group_get(groups, cat_stream_or_default(req->stream), chassis_view_str(req->group),
                      &info, NULL) != 0) {
        return false;
    }
    if (req->require_order && !info.config.ordered_by_key) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                          "the group '%s' is not ordered by key: see dctl groups update --ordered",
                          req->group);
    } else if (cat_admit_widen(call, &info.config, cat_client_filters(req))) {
        chassis_call_hold(call);
        cat_group_update(groups, &info.config, widened, call);
    } else {
        join(call);
    }
    return true;
}

/* ALREADY_EXISTS: another member is just making the group, with another configuration. */
static void created(void *call, int status, const struct chassis_error *err)
{
    widened(call, status == CHASSIS_ALREADY_EXISTS ? CHASSIS_BUSY : status, err);
}

static int first_message(struct chassis_call *call, struct member *m, const EV(JoinRequest) * req,
                         struct chassis_error *err)
{
    struct cat_groups *groups = cat_service_of(call)->groups;
    struct cat_group_config config = {0};
    if (strlen(req->member) > CAT_NAME_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'member' has %zu bytes, the limit is %d",
                                 strlen(req->member), CAT_NAME_MAX);
    }
    int rc = cat_limit_of("batch_max", req->batch_max, CAT_BATCH_DEFAULT, CAT_BATCH_MAX,
                          &m->batch_max, err);
    rc = rc == 0 ? cat_start_of(req->resume, &m->resume, err) : rc;
    if (rc != 0 || cat_admit_config(call, req, &config, err) != 0) {
        return err->code;
    }
    if (req->create == NULL) {
        join(call);
    } else if (!join_existing(call)) {
        uint64_t next = cat_stream_resume(cat_service_of(call)->broker, config.stream, m->resume);
        if (next != m->resume.sequence && config.start.kind == CAT_START_NEW) {
            config.start = (struct cat_start){.kind = CAT_START_SEQUENCE, .sequence = next};
        }
        chassis_call_hold(call);
        cat_group_create(groups, &config, created, call);
    }
    return 0;
}

static bool is_more(const EV(JoinRequest) * req)
{
    return req->stream[0] == '\0' && req->group[0] == '\0' && req->member[0] == '\0' &&
           req->create == NULL && req->batch_max == 0 && req->resume == NULL &&
           req->n_group_filters == 0 && !req->watch_rules;
}

static int later_message(struct member *m, const EV(JoinRequest) * req, struct chassis_error *err)
{
    if (!is_more(req)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "only fields 'credit', 'answers' and 'lease' can be given after "
                                 "the first message");
    }
    struct cat_lease_report lease = lease_of(req->lease);
    int rc = req->lease != NULL ? cat_member_report(m->member, &lease, err) : 0;
    if (rc == 0) {
        apply(m, req);
    }
    return rc;
}

void cat_join_message(struct chassis_call *call, const EV(JoinRequest) * req)
{
    struct member *m = chassis_call_state(call);
    struct chassis_error err = {0};
    bool first = m->member == NULL;
    if (validate_answers(req, &err) != 0 || validate_lease(req->lease, first, &err) != 0 ||
        (first ? first_message(call, m, req, &err) : later_message(m, req, &err)) != 0) {
        chassis_call_fail_error(call, &err);
    }
}

/* The client closed its side of the stream. Its events in flight go to other members. A lease
 * stays, because a node that relays the call also closes that side when it stops. */
void cat_join_end(struct chassis_call *call)
{
    struct member *m = chassis_call_state(call);
    if (m->member == NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "no message came that names the group");
        return;
    }
    m->left = true;
    chassis_call_finish(call);
}

const struct chassis_method_options cat_join_options = {
    .method = "Join",
    .access = CHASSIS_ACCESS_SERVICE,
    .runs_on = CHASSIS_ON_LOOP,
    .state_bytes = sizeof(struct member),
    .read_ahead = 16,
};
