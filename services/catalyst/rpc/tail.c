/* EventService.Tail: a sample of a stream, for a person to watch.
 *
 * The reader never waits for the client. A matching event is sent if this second has not had its
 * share yet and the message has room. Otherwise it is counted.
 */
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/reading.h"
#include "catalyst/rpc/start.h"

enum { PER_SECOND_DEFAULT = 20, PER_SECOND_MAX = 1000 };
#define BATCH_NS (100 * CHASSIS_NS_PER_MS)
#define QUIET_NS (10 * CHASSIS_NS_PER_S)

struct tail {
    struct cat_reading r; /* first; `out` holds deliveries */
    uint32_t per_second, in_second;
    uint64_t second_ends_ns;
    uint64_t next;             /* everything before it is in `out`, counted, or was sent */
    uint64_t left_out;         /* not told yet */
    uint64_t gap_from, gap_to; /* not told yet, and after what `out` holds; 0 = none */
    uint64_t before_gap;       /* `next` when that gap was found */
    bool has_sent, sends_soon;
};

static struct chassis_executor *loop_of(const struct tail *t)
{
    return cat_service_of(t->r.call)->loop;
}

static void send_soon(struct tail *t)
{
    if (!t->sends_soon) {
        t->sends_soon = true;
        chassis_post_after(loop_of(t), &t->r.timer, t->has_sent ? BATCH_NS : 0);
    }
}

/* False if there is no room. Then nothing has changed. */
static bool send_message(struct tail *t, uint64_t next, bool with_counts)
{
    struct chassis_buf *out = &t->r.out;
    size_t deliveries = out->len;
    cat_reading_put_position(&t->r, next);
    if (with_counts && t->gap_to != 0) {
        cat_put_gap(out, 3, t->gap_from, t->gap_to);
    }
    wire_append_nonzero(out, 5, with_counts ? t->left_out : 0);
    bool sent = cat_reading_send(&t->r);
    out->len = sent ? 0 : deliveries;
    return sent;
}

/* A client reads the gap of a message before its deliveries, so earlier ones leave first. */
static bool flush(struct tail *t)
{
    if (t->gap_to != 0 && t->r.out.len != 0 && !send_message(t, t->before_gap, false)) {
        return false;
    }
    if (!send_message(t, t->next, true)) {
        return false;
    }
    t->left_out = t->gap_to = 0;
    t->has_sent = true;
    return true;
}

static void on_timer(struct chassis_timer *timer)
{
    struct tail *t = chassis_container_of(timer, struct tail, r.timer);
    t->sends_soon = !flush(t);
    chassis_post_after(loop_of(t), timer, t->sends_soon ? BATCH_NS : QUIET_NS);
}

static bool make_room(struct tail *t, size_t bytes)
{
    bool full = t->r.out.len != 0 && t->r.out.len + bytes > CAT_MESSAGE_BYTES;
    return (!full && t->gap_to == 0) || flush(t);
}

static int on_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                    const struct cat_event *event)
{
    struct tail *t = data;
    uint64_t now_ns = chassis_now_ns(loop_of(t));
    if (now_ns >= t->second_ends_ns) {
        t->second_ends_ns = now_ns + CHASSIS_NS_PER_S;
        t->in_second = 0;
    }
    bool wanted = t->in_second < t->per_second;
    t->in_second += wanted; /* also without room, which bounds the attempts to send */
    if (wanted && make_room(t, stored->bytes.len)) {
        cat_reading_put_event(&t->r, stored);
    } else {
        t->left_out++;
    }
    t->next = stored->sequence + 1;
    send_soon(t);
    return 0;
}

static void on_pause(void *data, uint64_t next)
{
    struct tail *t = data;
    if (next != t->next || !t->has_sent) {
        t->next = next;
        send_soon(t);
    }
}

static void on_gap(void *data, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct tail *t = data;
    t->before_gap = t->gap_to == 0 ? t->next : t->before_gap;
    cat_gap_merge(&t->gap_from, &t->gap_to, from, to);
    t->next = to;
    send_soon(t);
}

/* What is not sent yet lies after the client's position, so a new call gets it. */
static const struct cat_reader_ops reader_ops = {on_event, on_pause, on_gap, cat_reading_ended};

static int prepare(struct chassis_call *call, const void *request, struct chassis_error *err)
{
    const EV(TailRequest) *req = request;
    struct tail *t = chassis_call_state(call);
    struct chassis_arena *arena = chassis_call_arena(call);
    cat_reading_init(&t->r, call);
    int rc = cat_start_of(req->start, &t->r.start, err);
    rc = rc == 0 ? cat_limit_of("per_second", req->per_second, PER_SECOND_DEFAULT, PER_SECOND_MAX,
                                &t->per_second, err)
                 : rc;
    return rc == 0 ? cat_filter_of(arena, req->filters, req->n_filters, &t->r.filter, err) : rc;
}

void cat_rpc_tail(struct chassis_call *call, const EV(TailRequest) * req)
{
    struct tail *t = chassis_call_state(call);
    t->r.timer.run = on_timer;
    cat_reading_open(&t->r,
                     (struct cat_reader_options){.stream = cat_stream_or_default(req->stream),
                                                 .delayed_at_once = true,
                                                 .unparsed = true,
                                                 .ops = &reader_ops});
}

const struct chassis_method_options cat_tail_options = {
    .method = "Tail",
    .access = CHASSIS_ACCESS_SERVICE,
    .runs_on = CHASSIS_ON_LOOP,
    .state_bytes = sizeof(struct tail),
    .prepare = prepare,
    .idempotent = true,
};
