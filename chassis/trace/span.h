/* Spans inside the chassis. Authors see <chassis/trace.h>.
 *
 * A root is a span whose parent is in another process, or that has none. The spans below an
 * unsampled root wait for its end. If one of them is slow or has failed, all are kept. Otherwise
 * none is ever encoded.
 *
 * Threads: a span is set and ended by one thread at a time. Any thread that holds a reference may
 * begin children, also after its end.
 * Ownership: a span begins with one reference. Ending it drops that one.
 */
#ifndef CHASSIS_TRACE_SPAN_H
#define CHASSIS_TRACE_SPAN_H

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/trace.h>

#include "metrics/trace.h"

enum trace_kind { /* the numbers of OTLP */
                  TRACE_INTERNAL = 1,
                  TRACE_SERVER,
                  TRACE_CLIENT,
                  TRACE_PRODUCER,
                  TRACE_CONSUMER,
};

enum trace_fate { /* of the spans below a root */
                  TRACE_UNDECIDED,
                  TRACE_KEPT,
                  TRACE_DROPPED, /* except those that are slow or fail */
};

enum {
    TRACE_TEXT_MAX = 512,
    TRACE_ATTRIBUTE_BYTES_MAX = 2048,
    TRACE_WAITING_MAX = 128, /* spans that wait for one root */
};

struct chassis_span {
    struct chassis_trace trace;
    uint8_t parent_id[8]; /* zero = none */
    enum trace_kind kind;
    uint64_t start_ns, end_ns; /* of chassis_os_monotonic_ns() */
    int code;
    bool lasting; /* a stream: it is never slow, and being cancelled is its ordinary end */
    struct chassis_buf texts; /* the name and a NUL, then the attributes as OTLP encodes them */
    uint32_t attributes_dropped;
    char *state; /* the tracestate, or NULL. A root owns it, and the spans below borrow it. */
    atomic_uint refs;
    atomic_bool ended;
    struct chassis_span *root;  /* NULL in a root; a reference */
    struct chassis_span *outer; /* was the thread's innermost span before; a reference */
    uint64_t work;              /* as given to trace_span_enter */

    /* Of a root. */
    pthread_mutex_t lock;
    enum trace_fate fate;
    struct chassis_span *waiting, *next_waiting; /* these are ended copies */
    uint32_t n_waiting, left_out;
};

/* `parent_id` may be NULL. The name is `prefix` and `name`; a method's path loses its slashes. */
struct chassis_span *trace_span_root(const struct chassis_trace *trace, const uint8_t *parent_id,
                                     enum trace_kind kind, const char *prefix, const char *name);
/* NULL if `parent` is. */
struct chassis_span *trace_span_child(struct chassis_span *parent, enum trace_kind kind,
                                      const char *prefix, const char *name);
/* Before a root has children: it is a stream, and they do not wait for it. */
void trace_span_lasts(struct chassis_span *span);
/* Before a root has children. Members that do not fit into TRACE_TEXT_MAX bytes are left out. */
void trace_span_set_state(struct chassis_span *root, struct chassis_view state);
/* The attributes rpc.system, rpc.service and rpc.method, for a path "/package.Service/Method". */
void trace_span_set_rpc(struct chassis_span *span, const char *system, const char *path);
void trace_span_set_view(struct chassis_span *span, const char *key, struct chassis_view value);
struct chassis_span *trace_span_ref(struct chassis_span *span);
void trace_span_unref(struct chassis_span *span);
/* Whether a span with this outcome is kept without being sampled. */
bool trace_is_notable(int code, uint64_t duration_ns, bool lasting);

/* Makes the span this thread's innermost one for `work`, which identifies a call, or is 0. */
void trace_span_enter(struct chassis_span *span, uint64_t work);
/* The innermost span of this thread that has not ended, or NULL. Borrowed. */
struct chassis_span *trace_span_innermost(uint64_t work);
/* For a fiber: takes all spans from this thread, and later puts them in the place of any others. */
struct chassis_span *trace_spans_take(void);
void trace_spans_put_back(struct chassis_span *spans);

/* encode.c: appends the ended span as opentelemetry.proto.trace.v1.Span. */
void trace_span_encode(const struct chassis_span *span, struct chassis_buf *out);
/* Appends an attribute of a span. Its value is `text`, or `number` if the text has no data. */
void trace_encode_span_attribute(struct chassis_buf *out, struct chassis_view key,
                                 struct chassis_view text, int64_t number);
/* Appends a KeyValue with a text as the field `number`. */
void trace_encode_attribute(struct chassis_buf *out, uint32_t number, const char *key,
                            const char *text);

#endif
