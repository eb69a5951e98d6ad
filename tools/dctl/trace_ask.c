/* dctl trace: finding the processes, and asking them. */
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/view.h"
#include "connect.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "trace.h"

typedef Core__Registry__ServiceDiscovery__V1__Filter filter;
typedef Core__Registry__ServiceDiscovery__V1__QueryRequest query_request;
typedef Core__Registry__ServiceDiscovery__V1__QueryResponse__DataEntry query_entry;

enum { AT_ONCE = 256, TIMEOUT_MS = 3000, PAGE_SIZE = 10000, LOG_BYTES_MAX = 64 << 20 };

/* ---- whom to ask ---- */

static void add_part(struct dctl *d, struct chassis_buf *list, const char *name,
                     const char *address, const char *pid)
{
    struct dctl_part part = {
        .name = name, .address = address, .pid = pid, .records = dctl_list(&d->arena)};
    chassis_buf_append(list, &part, sizeof part);
}

static void add_addresses(struct dctl *d, struct chassis_buf *list, const char *name,
                          const char *addresses)
{
    for (const char *p = addresses; *p != '\0'; p += *p == ',') {
        size_t len = strcspn(p, ",");
        const char *address = chassis_arena_strndup(&d->arena, p, len);
        add_part(d, list, name != NULL ? name : address, address, NULL);
        p += len;
    }
}

static bool is_wanted(const struct dctl *d, const char *name)
{
    const char *wanted;
    unsigned i = 0;
    while ((wanted = dctl_repeated(d, "service", i)) != NULL && strcmp(wanted, name) != 0) {
        i++;
    }
    return wanted != NULL || i == 0;
}

/* Blueprint is not in its own registry. */
static int add_registered(struct dctl *d, struct chassis_buf *list, struct chassis_error *err)
{
    filter all = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__INIT;
    query_request req = CORE__REGISTRY__SERVICE_DISCOVERY__V1__QUERY_REQUEST__INIT;
    void **entries;
    size_t n;
    all.attribute_case = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_ALL;
    all.all = (char *)(uintptr_t) "all";
    req.filter = &all;
    req.page_size = PAGE_SIZE;
    int rc = dctl_read_all(d, &service_discovery_query_method, &req, "data", &entries, &n, err);
    if (rc != 0) {
        return chassis_error_wrap(err, "list the processes (--address needs no Blueprint)");
    }
    if (is_wanted(d, "blueprint")) {
        add_addresses(d, list, "blueprint", d->target);
    }
    for (size_t i = 0; i < n; i++) {
        const Core__Registry__ServiceDiscovery__V1__Process *p = ((query_entry *)entries[i])->value;
        if (p != NULL && p->left_time == NULL && p->ip_address[0] != '\0' &&
            is_wanted(d, p->name)) {
            add_part(d, list, p->name, p->ip_address, p->pid);
        }
    }
    return 0;
}

static int by_address(const void *a, const void *b)
{
    const struct dctl_part *x = a, *y = b;
    int order = strcmp(x->address, y->address);
    return order != 0 ? order : (x->pid == NULL) - (y->pid == NULL);
}

static int find_parts(struct dctl *d, struct dctl_parts *ret_parts, struct chassis_error *err)
{
    struct chassis_buf list = {0};
    const char *address;
    for (unsigned i = 0; (address = dctl_repeated(d, "address", i)) != NULL; i++) {
        add_addresses(d, &list, NULL, address);
    }
    bool registry = list.len == 0 || dctl_flag(d, "registered") || dctl_flag(d, "service");
    int rc = registry ? add_registered(d, &list, err) : 0;
    size_t n = list.len / sizeof(struct dctl_part);
    struct dctl_part *all = (void *)list.data;
    if (n != 0) {
        qsort(all, n, sizeof *all, by_address);
    }
    *ret_parts = (struct dctl_parts){chassis_arena_alloc(&d->arena, list.len + 1), 0};
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || strcmp(all[i].address, all[i - 1].address) != 0) {
            ret_parts->items[ret_parts->n++] = all[i];
        }
    }
    chassis_buf_fini(&list);
    if (rc == 0 && n == 0) {
        rc = chassis_error_set(err, CHASSIS_NOT_FOUND, "no process of '%s' is registered",
                               dctl_string(d, "service"));
    }
    return rc;
}

/* ---- asking: callbacks run on dctl's executor, and only collect ---- */

struct round {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    size_t open; /* calls; each has a deadline */
};

struct question {
    struct round *round;
    struct chassis_client *client;
    struct chassis_buf spans, logs; /* the responses; several of a stream read as one */
    struct chassis_error error;
};

static void on_end(struct question *q, const struct chassis_reply *reply)
{
    pthread_mutex_lock(&q->round->lock);
    if (reply->code != 0 && q->error.code == 0) {
        chassis_error_set(&q->error, reply->code, "%s",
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
    struct question *q = data;
    chassis_buf_append_view(&q->spans, reply->encoded);
    on_end(q, reply);
}

static void on_logs(struct chassis_client_stream *stream, const void *message,
                    struct chassis_view encoded, void *data)
{
    struct question *q = data;
    if (q->logs.len < LOG_BYTES_MAX) {
        chassis_buf_append_view(&q->logs, encoded);
    }
}

static void on_logs_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                           void *data)
{
    on_end(data, status);
}

static void ask(struct dctl *d, struct question *q, const void *spans, const void *logs)
{
    static const struct chassis_stream_handlers handlers = {on_logs, NULL, on_logs_closed};
    struct chassis_call_options options = dctl_call_options(d, TIMEOUT_MS);
    struct chassis_client_stream *stream;
    struct chassis_error err;
    options.timeout_ms = options.timeout_ms != 0 ? options.timeout_ms : TIMEOUT_MS;
    pthread_mutex_lock(&q->round->lock);
    q->round->open += logs != NULL ? 2 : 1;
    pthread_mutex_unlock(&q->round->lock);
    chassis_client_call(q->client, &process_service_spans_method, spans, &options, on_spans, q);
    if (logs == NULL) {
        return;
    }
    if (chassis_stream_open(q->client, &process_service_logs_method, &options, &handlers, q,
                            &stream, &err) != 0) {
        on_end(q, &(struct chassis_reply){.code = err.code, .text = err.text});
        return;
    }
    (void)chassis_stream_send(stream, logs); /* after a failure `closed` says why */
    chassis_stream_half_close(stream);
}

/* ---- the answers ---- */

static int take_spans(struct dctl *d, struct question *q, struct dctl_part *part)
{
    Draft__Process__V1__SpansResponse *res;
    int rc = draft__process__v1__spans_response__decode(chassis_buf_view(&q->spans), &d->arena,
                                                        &res, &q->error);
    if (rc != 0) {
        return rc;
    }
    part->name = part->pid == NULL && res->name[0] != '\0' ? res->name : part->name;
    part->left_out += res->left_out;
    part->spans = res->spans;
    for (size_t i = 0; i < res->n_spans; i++) {
        if (res->spans[i]->trace_id.len == 16 && res->spans[i]->span_id.len == 8) {
            part->spans[part->n_spans++] = res->spans[i];
        }
    }
    return 0;
}

static int take_logs(struct dctl *d, struct question *q, struct dctl_part *part)
{
    Draft__Process__V1__LogsResponse *res;
    int rc = draft__process__v1__logs_response__decode(chassis_buf_view(&q->logs), &d->arena, &res,
                                                       &q->error);
    for (size_t i = 0; rc == 0 && i < res->n_records; i++) {
        struct dctl_node *record;
        struct chassis_error ignored;
        if (dctl_json_parse(&d->arena, chassis_view_str(res->records[i]), &record, &ignored) == 0 &&
            record->kind == DCTL_MAP) {
            dctl_add(part->records, NULL, record);
        } else {
            part->left_out++;
        }
    }
    part->left_out += rc == 0 ? res->left_out : 0;
    return rc;
}

static void take_answer(struct dctl *d, struct question *q, struct dctl_part *part)
{
    chassis_client_free(q->client);
    if (q->error.code != 0 || take_spans(d, q, part) != 0 || take_logs(d, q, part) != 0) {
        part->code = q->error.code;
        part->error = chassis_arena_strdup(&d->arena, chassis_error_text(&q->error));
    }
    chassis_buf_fini(&q->spans);
    chassis_buf_fini(&q->logs);
}

static void ask_round(struct dctl *d, struct dctl_part *parts, size_t n, const void *spans,
                      const void *logs)
{
    struct round round = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, 0};
    struct question *all = chassis_arena_zalloc(&d->arena, n * sizeof *all);
    for (size_t i = 0; i < n; i++) {
        all[i].round = &round;
        if (dctl_client_at(d, parts[i].address, &all[i].error) == 0) {
            all[i].client = d->client;
            d->client = NULL;
            ask(d, &all[i], spans, logs);
        }
    }
    pthread_mutex_lock(&round.lock);
    while (round.open != 0) {
        pthread_cond_wait(&round.changed, &round.lock);
    }
    pthread_mutex_unlock(&round.lock);
    for (size_t i = 0; i < n; i++) {
        take_answer(d, &all[i], &parts[i]);
    }
}

int dctl_trace_ask(struct dctl *d, const Draft__Process__V1__SpansRequest *spans,
                   const Draft__Process__V1__LogsRequest *logs, struct dctl_parts *ret_parts,
                   struct chassis_error *err)
{
    int rc = find_parts(d, ret_parts, err);
    for (size_t at = 0; rc == 0 && at < ret_parts->n; at += AT_ONCE) {
        ask_round(d, ret_parts->items + at, MIN(ret_parts->n - at, AT_ONCE), spans, logs);
    }
    return rc;
}
