#include "trace/span.h"

#include <stdlib.h>

#include "base/assert.h"
#include "os/os.h"
#include "trace/describe.h"
#include "trace/store.h"

/* ---- beginning ---- */

/* A text ends at a NUL or after `max` bytes. One above the limit is cut, but not inside a character. */
static inline struct chassis_view clip(const char *text, size_t max)
{
    if (text == NULL) {
        return chassis_view("", 0);
    }
    size_t len = strnlen(text, max);
    if (len > TRACE_TEXT_MAX) {
        len = TRACE_TEXT_MAX;
        while (len > TRACE_TEXT_MAX - 3 && (text[len] & 0xc0) == 0x80) {
            len--;
        }
    }
    return chassis_view(text, len);
}

static inline struct chassis_view clip_str(const char *text)
{
    return clip(text, TRACE_TEXT_MAX + 1);
}

static struct chassis_span *span_new(enum trace_kind kind, const char *prefix, const char *name)
{
    enum { USUAL_BYTES = 320 };
    struct chassis_span *span = chassis_base_alloc(sizeof *span);
    *span = (struct chassis_span){.kind = kind,
                                  .start_ns = chassis_os_monotonic_ns(),
                                  .refs = 1,
                                  .lock = PTHREAD_MUTEX_INITIALIZER};
    bool is_path = prefix[0] != '\0' && name != NULL && name[0] == '/';
    chassis_buf_reserve(&span->texts, USUAL_BYTES);
    chassis_buf_append_str(&span->texts, prefix);
    chassis_buf_append_view(&span->texts, clip_str(is_path ? name + 1 : name));
    chassis_buf_append_byte(&span->texts, 0);
    char *slash = is_path ? strchr((char *)span->texts.data, '/') : NULL;
    if (slash != NULL) {
        *slash = '.'; /* as in gRPC's proposal A72 */
    }
    return span;
}

struct chassis_span *trace_span_root(const struct chassis_trace *trace, const uint8_t *parent_id,
                                     enum trace_kind kind, const char *prefix, const char *name)
{
    struct chassis_span *span = span_new(kind, prefix, name);
    span->trace = *trace;
    if (parent_id != NULL) {
        memcpy(span->parent_id, parent_id, sizeof span->parent_id);
    }
    return span;
}

struct chassis_span *trace_span_child(struct chassis_span *parent, enum trace_kind kind,
                                      const char *prefix, const char *name)
{
    if (parent == NULL) {
        return NULL;
    }
    struct chassis_span *span = span_new(kind, prefix, name);
    chassis_trace_child(&parent->trace, &span->trace);
    memcpy(span->parent_id, parent->trace.span_id, sizeof span->parent_id);
    span->state = parent->state;
    span->root = trace_span_ref(parent->root != NULL ? parent->root : parent);
    return span;
}

void trace_span_lasts(struct chassis_span *span)
{
    if (span != NULL) {
        span->lasting = true;
        span->fate = TRACE_DROPPED;
    }
}

void trace_span_set_state(struct chassis_span *root, struct chassis_view state)
{
    if (state.len > TRACE_TEXT_MAX) {
        for (state.len = TRACE_TEXT_MAX; state.len != 0 && state.data[state.len] != ',';) {
            state.len--;
        }
    }
    if (state.len != 0) {
        root->state = memcpy(chassis_base_zalloc(state.len + 1), state.data, state.len);
    }
}

/* ---- attributes ---- */

static bool has_room(struct chassis_span *span)
{
    bool full = span != NULL && span->texts.len >= TRACE_ATTRIBUTE_BYTES_MAX;
    if (full) {
        span->attributes_dropped++;
    }
    return span != NULL && !full;
}

void trace_span_set_view(struct chassis_span *span, const char *key, struct chassis_view value)
{
    if (has_room(span)) {
        trace_encode_span_attribute(&span->texts, clip_str(key),
                                    clip((const char *)value.data, value.len), 0);
    }
}

void chassis_span_set_text(struct chassis_span *span, const char *key, const char *value)
{
    if (has_room(span)) {
        trace_encode_span_attribute(&span->texts, clip_str(key), clip_str(value), 0);
    }
}

void chassis_span_set_number(struct chassis_span *span, const char *key, int64_t value)
{
    if (has_room(span)) {
        trace_encode_span_attribute(&span->texts, clip_str(key), chassis_view(NULL, 0), value);
    }
}

void trace_span_set_rpc(struct chassis_span *span, const char *system, const char *path)
{
    const char *slash = span != NULL ? strrchr(path, '/') : NULL;
    if (slash != NULL && slash != path) {
        chassis_span_set_text(span, "rpc.system", system);
        trace_span_set_view(span, "rpc.service",
                            chassis_view(path + 1, (size_t)(slash - path - 1)));
        chassis_span_set_text(span, "rpc.method", slash + 1);
    }
}

/* ---- references ---- */

struct chassis_span *trace_span_ref(struct chassis_span *span)
{
    if (span != NULL) {
        atomic_fetch_add_explicit(&span->refs, 1, memory_order_relaxed);
    }
    return span;
}

static void span_free(struct chassis_span *span)
{
    chassis_buf_fini(&span->texts);
    free(span);
}

static void release_waiting(struct chassis_span *waiting, bool keep)
{
    while (waiting != NULL) {
        struct chassis_span *next = waiting->next_waiting;
        if (keep) {
            trace_store_add(waiting);
        }
        span_free(waiting);
        waiting = next;
    }
}

void trace_span_unref(struct chassis_span *span)
{
    while (span != NULL && atomic_fetch_sub_explicit(&span->refs, 1, memory_order_acq_rel) == 1) {
        struct chassis_span *root = span->root;
        release_waiting(span->waiting, false);
        if (root == NULL) {
            free(span->state);
        }
        span_free(span);
        span = root;
    }
}

/* ---- the spans of a thread ---- */

static _Thread_local struct chassis_span *innermost; /* a reference */
static pthread_key_t thread_end;

static void leave_innermost(void)
{
    struct chassis_span *span = innermost;
    innermost = span->outer;
    trace_span_unref(span);
}

/* Spans that another thread has ended, or will end, may still be here. */
static void leave_all(void *unused)
{
    while (innermost != NULL) {
        leave_innermost();
    }
}

static void watch_thread_ends(void)
{
    CHASSIS_ASSERT(pthread_key_create(&thread_end, leave_all) == 0);
}

static void leave_ended(void)
{
    while (innermost != NULL && atomic_load(&innermost->ended)) {
        leave_innermost();
    }
}

struct chassis_span *trace_span_innermost(uint64_t work)
{
    leave_ended();
    return innermost != NULL && innermost->work == work ? innermost : NULL;
}

void trace_span_enter(struct chassis_span *span, uint64_t work)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, watch_thread_ends);
    pthread_setspecific(thread_end, &thread_end);
    if (trace_span_innermost(work) == NULL) {
        leave_all(NULL);
    }
    span->work = work;
    span->outer = innermost;
    innermost = trace_span_ref(span);
}

struct chassis_span *trace_spans_take(void)
{
    struct chassis_span *spans = innermost;
    innermost = NULL;
    return spans;
}

void trace_spans_put_back(struct chassis_span *spans)
{
    leave_all(NULL);
    innermost = spans;
}

/* ---- the end ---- */

bool trace_is_notable(int code, uint64_t duration_ns, bool lasting)
{
    if (lasting) {
        return code != 0 && code != CHASSIS_CANCELLED && code != CHASSIS_SHUTTING_DOWN;
    }
    return (code != 0 && code != CHASSIS_CANCELLED) || duration_ns >= trace_store_slow_ns();
}

/* Others may still refer to the span itself, and it refers to its root. */
static struct chassis_span *copy_to_wait(struct chassis_span *span)
{
    struct chassis_span *copy = chassis_base_alloc(sizeof *copy);
    *copy = (struct chassis_span){.trace = span->trace,
                                  .kind = span->kind,
                                  .start_ns = span->start_ns,
                                  .end_ns = span->end_ns,
                                  .code = span->code,
                                  .lasting = span->lasting,
                                  .state = span->state,
                                  .texts = chassis_buf_move(&span->texts),
                                  .attributes_dropped = span->attributes_dropped};
    memcpy(copy->parent_id, span->parent_id, sizeof copy->parent_id);
    return copy;
}

/* Whether the span is kept now. One that may be kept later is left with its root. */
static bool end_unsampled(struct chassis_span *span)
{
    struct chassis_span *root = span->root != NULL ? span->root : span, *waiting = NULL;
    bool notable = trace_is_notable(span->code, span->end_ns - span->start_ns, span->lasting);
    pthread_mutex_lock(&root->lock);
    if (root->fate == TRACE_UNDECIDED && (notable || span == root)) {
        root->fate = notable ? TRACE_KEPT : TRACE_DROPPED;
        waiting = root->waiting;
        root->waiting = NULL;
    } else if (root->fate == TRACE_UNDECIDED && root->n_waiting == TRACE_WAITING_MAX) {
        root->left_out++;
    } else if (root->fate == TRACE_UNDECIDED) {
        struct chassis_span *copy = copy_to_wait(span);
        copy->next_waiting = root->waiting;
        root->waiting = copy;
        root->n_waiting++;
    }
    bool keep = notable || root->fate == TRACE_KEPT;
    uint32_t left_out = span == root ? root->left_out : 0;
    pthread_mutex_unlock(&root->lock);
    release_waiting(waiting, keep);
    if (keep && left_out != 0) { /* also when the attributes are full */
        trace_encode_span_attribute(&span->texts, chassis_view_str("draft.spans_left_out"),
                                    chassis_view(NULL, 0), left_out);
    }
    return keep;
}

void trace_span_end(struct chassis_span *span, int code, uint64_t end_ns,
                    void (*describe)(void *data, struct chassis_span *span), void *data)
{
    span->code = code;
    span->end_ns = end_ns;
    if ((span->trace.flags & CHASSIS_TRACE_SAMPLED) || end_unsampled(span)) {
        if (describe != NULL) {
            describe(data, span);
        }
        trace_store_add(span);
    }
    atomic_store_explicit(&span->ended, true, memory_order_release);
    leave_ended();
    trace_span_unref(span);
}

void chassis_span_end(struct chassis_span *span, int code)
{
    if (span != NULL) {
        trace_span_end(span, code, chassis_os_monotonic_ns(), NULL, NULL);
    }
}
