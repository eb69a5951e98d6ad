/* Spans: the parts of a request, with their times. See docs/guide/tracing.md.
 *
 *     struct chassis_span *span = chassis_span_begin("render");
 *     chassis_span_set_number(span, "pages", n);
 *     chassis_span_end(span, render(invoice));
 *
 * Calls, queries, fetches and events get their spans by themselves. Until a span ends, it is the
 * parent of the spans that its thread begins for the same piece of work.
 *
 * Invariants: operators read spans, and they may be exported: put no secret into one. Every function
 * accepts a NULL span.
 * Threads: any; one at a time for each span.
 * Ownership: texts are copied. Each span must be ended once, which frees it.
 */
#ifndef CHASSIS_TRACE_H
#define CHASSIS_TRACE_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_span;

/* A part of the work that this thread does. Where it does none, a new trace begins. */
struct chassis_span *chassis_span_begin(const char *name);
/* A request to another system, such as a database. It begins no trace: outside one it is NULL. */
struct chassis_span *chassis_span_begin_client(const char *name);
/* Attributes. Names and texts are cut at 512 bytes. Beyond 2 KiB a span only counts further ones. */
void chassis_span_set_text(struct chassis_span *span, const char *key, const char *value);
void chassis_span_set_number(struct chassis_span *span, const char *key, int64_t value);
/* `code`: 0 or a status of <chassis/error.h>. */
void chassis_span_end(struct chassis_span *span, int code);

/* The size of a `traceparent` value with its NUL. */
enum { CHASSIS_TRACEPARENT_SIZE = 56 };
/* The header `traceparent` (W3C Trace Context) that continues this thread's trace elsewhere. False
 * outside a trace. */
bool chassis_traceparent(char ret_header[CHASSIS_TRACEPARENT_SIZE]);

#ifdef __cplusplus
}
#endif

#endif
