#include "console/traces/gather.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/assert.h"

enum { LOG_BYTES_MAX = 64 << 20 };

/* Callbacks run on the executors of the clients, and only collect. */
struct round {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    size_t open; /* calls; each has a deadline */
};

struct pending {
    struct round *round;
    struct traces_question *asked;
    struct chassis_buf spans, logs; /* the responses; several of a stream read as one */
};

static void on_end(struct pending *q, const struct chassis_reply *reply)
{
    pthread_mutex_lock(&q->round->lock);
    if (reply->code != 0 && q->asked->error.code == 0) {
        chassis_error_set(&q->asked->error, reply->code, "%s",
                          reply->code == CHASSIS_UNIMPLEMENTED
                              ? "it keeps no spans: it is older, or not made with the chassis"
                              : reply->text);
    }
    q->round->open--;
    pthread_cond_signal(&q->round->changed);
    pthread_mutex_unlock(&q->round->lock);
}

static void on_spans(const struct chassis_reply *reply, void *data)
{
    struct pending *q = data;
    chassis_buf_append_view(&q->spans, reply->encoded);
    on_end(q, reply);
}

static void on_logs(struct chassis_client_stream *stream, const void *message,
                    struct chassis_view encoded, void *data)
{
    struct pending *q = data;
    if (q->logs.len < LOG_BYTES_MAX) {
        chassis_buf_append_view(&q->logs, encoded);
    }
}

static void on_logs_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                           void *data)
{
    on_end(data, status);
}

static void ask(struct pending *q, const void *spans, const void *logs,
                const struct chassis_call_options *options)
{
    static const struct chassis_stream_handlers handlers = {on_logs, NULL, on_logs_closed};
    struct chassis_client_stream *stream;
    struct chassis_error err;
    pthread_mutex_lock(&q->round->lock);
    q->round->open += logs != NULL ? 2 : 1;
    pthread_mutex_unlock(&q->round->lock);
    chassis_client_call(q->asked->client, &process_service_spans_method, spans, options, on_spans,
                        q);
    if (logs == NULL) {
        return;
    }
    if (chassis_stream_open(q->asked->client, &process_service_logs_method, options, &handlers, q,
                            &stream, &err) != 0) {
        on_end(q, &(struct chassis_reply){.code = err.code, .text = err.text});
        return;
    }
    chassis_stream_send_last(stream, logs);
}

static void decode(struct pending *q, struct chassis_arena *arena)
{
    struct traces_question *asked = q->asked;
    if (asked->error.code != 0 ||
        draft__process__v1__spans_response__decode(chassis_buf_view(&q->spans), arena,
                                                   &asked->spans, &asked->error) != 0 ||
        draft__process__v1__logs_response__decode(chassis_buf_view(&q->logs), arena, &asked->logs,
                                                  &asked->error) != 0) {
        asked->spans = NULL;
        return;
    }
    size_t n = 0;
    for (size_t i = 0; i < asked->spans->n_spans; i++) {
        Opentelemetry__Proto__Trace__V1__Span *span = asked->spans->spans[i];
        if (span->trace_id.len == 16 && span->span_id.len == 8) {
            asked->spans->spans[n++] = span;
        }
    }
    asked->spans->n_spans = n;
}

void traces_gather(struct traces_question *questions, size_t n,
                   const Draft__Process__V1__SpansRequest *spans,
                   const Draft__Process__V1__LogsRequest *logs,
                   const struct chassis_call_options *options, struct chassis_arena *arena)
{
    struct round round = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, 0};
    struct pending *all = chassis_base_zalloc((n + 1) * sizeof *all);
    for (size_t i = 0; i < n; i++) {
        all[i] = (struct pending){.round = &round, .asked = &questions[i]};
        if (questions[i].error.code == 0) {
            ask(&all[i], spans, logs, options);
        }
    }
    pthread_mutex_lock(&round.lock);
    while (round.open != 0) {
        pthread_cond_wait(&round.changed, &round.lock);
    }
    pthread_mutex_unlock(&round.lock);
    for (size_t i = 0; i < n; i++) {
        decode(&all[i], arena);
        chassis_buf_fini(&all[i].spans);
        chassis_buf_fini(&all[i].logs);
    }
    free(all);
}
