/* What the files of `dctl trace` share.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_TRACE_H
#define DCTL_TRACE_H

#include "draft/process/v1/process.chassis.h"
#include "cli/output.h"

typedef Opentelemetry__Proto__Trace__V1__Span dctl_span;

/* A process that is asked, and what it says. */
struct dctl_part {
    const char *name, *address;
    const char *pid, *server_name; /* NULL = not registered */
    int code;                      /* 0 = it has answered */
    const char *error;
    dctl_span **spans; /* only those with ids of the right length */
    size_t n_spans;
    struct dctl_node *records; /* a list */
    uint64_t left_out;         /* spans and records beyond the limits */
    int64_t clock_ns;          /* how far its clock seems to be ahead */
};
struct dctl_parts {
    struct dctl_part *items;
    size_t n;
};

/* trace_ask.c */
/* The processes of --address, else those of `service`. If that is NULL, those that the options name. */
int dctl_parts_find(struct dctl *d, const char *service, struct dctl_parts *ret_parts,
                    struct chassis_error *err);
/* Asks the processes that the options name, all at once. `logs` may be NULL. A process
 * that does not answer is no error. */
int dctl_trace_ask(struct dctl *d, const Draft__Process__V1__SpansRequest *spans,
                   const Draft__Process__V1__LogsRequest *logs, struct dctl_parts *ret_parts,
                   struct chassis_error *err);

/* trace_tree.c */
/* The spans in the order of their tree. Each is a map with its "depth" and its log "records". Sets
 * `clock_ns` of the parts. `ret_records`: those whose span is missing. */
struct dctl_node *dctl_trace_tree(struct dctl *d, const struct dctl_parts *parts,
                                  struct dctl_node **ret_records);
const char *dctl_span_status(const dctl_span *span); /* "OK", "NOT_FOUND" … */
uint64_t dctl_span_duration_ns(const dctl_span *span);
void dctl_add_hex(struct dctl *d, struct dctl_node *map, const char *key, ProtobufCBinaryData id);
/* As a number with three decimals. */
void dctl_add_ms(struct dctl *d, struct dctl_node *map, const char *key, int64_t ns);

#endif
