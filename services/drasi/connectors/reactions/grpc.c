/* The reaction Grpc, in our protocol and in the original's. */
#include <inttypes.h>
#include <stdio.h>

#include "drasi/formats/formats.h"
#include "drasi/connectors/reactions/deliver.h"
#include "drasi/v1/drasi.chassis.h"
#include "proto/timestamp.h"

#define ITEM(type) DRASI__V1__QUERY_RESULT_ITEM_TYPE__QUERY_RESULT_ITEM_TYPE_##type

struct consumer {
    struct drs_remote remote;
    const char *target;
    struct chassis_arena arena; /* of one batch */
};

static int take(struct consumer *k, const struct drs_cursor *q, const struct drs_outgoing *items,
                size_t n, struct chassis_error *err)
{
    DQ(TakeRequest) request = DQ_INIT(TAKE_REQUEST);
    request.reaction = drs_unconst(k->remote.connector->spec.name);
    request.events = DRS_NEW(&k->arena, DQ(Event) *, n);
    request.n_events = n;
    for (size_t i = 0; i < n; i++) {
        request.events[i] = drs_event_message(q->query, &q->header, &items[i].event, &k->arena);
        request.events[i]->more = items[i].more;
    }
    return drs_remote_call(&k->remote, &queries_reaction_service_take_method, &request, NULL, err);
}

static void add_items(Drasi__V1__QueryResult *result, const struct drs_header *header,
                      const struct drs_event *event, struct chassis_arena *arena)
{
    bool fits = event->time_ms > 0 && event->time_ms < INT64_MAX / 1000000;
    result->timestamp = chassis_timestamp(arena, fits ? event->time_ms * 1000000 : 0);
    for (size_t i = 0; i < event->n; i++) {
        const struct drs_diff *diff = &event->diffs[i];
        Drasi__V1__QueryResultItem *item =
            chassis_message_new(arena, &drasi__v1__query_result_item__descriptor);
        item->item_type = !diff->before ? ITEM(ADD) : !diff->after ? ITEM(DELETE) : ITEM(UPDATE);
        item->row_signature = diff->signature;
        item->before = diff->before != NULL ? drs_row_message(header, diff->before, arena) : NULL;
        item->after = diff->after != NULL ? drs_row_message(header, diff->after, arena) : NULL;
        item->sequence = event->sequence;
        item->timestamp = result->timestamp;
        result->results = drs_grow(arena, result->results, result->n_results, sizeof(void *));
        result->results[result->n_results++] = item;
    }
}

/* The original has no control events. Each is a call without items, and its metadata names it. */
static int process(struct consumer *k, Drasi__V1__QueryResult *result, enum drs_signal signal,
                   struct chassis_error *err)
{
    Drasi__V1__ProcessResultsRequest request = DRASI__V1__PROCESS_RESULTS_REQUEST__INIT;
    Drasi__V1__ProcessResultsRequest__MetadataEntry *entry = chassis_message_new(
        &k->arena, &drasi__v1__process_results_request__metadata_entry__descriptor);
    request.results = result;
    if (signal != DRS_SIGNAL_NONE) {
        entry->key = drs_unconst("controlSignal");
        entry->value = drs_unconst(drs_signal_text(signal));
        request.metadata = &entry;
        request.n_metadata = 1;
    }
    void *message = NULL;
    int rc = drs_remote_call(&k->remote, &drasi_reaction_service_process_results_method, &request,
                             &message, err);
    const Drasi__V1__ProcessResultsResponse *response = message;
    if (rc == 0 && (!response->success || response->items_processed != result->n_results)) {
        rc = chassis_error_set(err, CHASSIS_ABORTED, "%s, %" PRIu32 " of %zu items taken: %s",
                               response->success ? "success" : "no success",
                               response->items_processed, result->n_results, response->error);
    }
    return rc;
}

static int process_all(struct consumer *k, const struct drs_cursor *q,
                       const struct drs_outgoing *items, size_t n, struct chassis_error *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < n;) {
        Drasi__V1__QueryResult result = DRASI__V1__QUERY_RESULT__INIT;
        enum drs_signal signal = items[i].event.signal;
        result.query_id = drs_unconst(q->query);
        do {
            add_items(&result, &q->header, &items[i++].event, &k->arena);
        } while (i < n && signal == DRS_SIGNAL_NONE && items[i].event.signal == DRS_SIGNAL_NONE);
        rc = process(k, &result, signal, err);
        rc = rc == 0 && i < n ? drs_connector_confirm_leader(k->remote.connector, err) : rc;
    }
    return rc;
}

static int send_events(void *data, struct drs_cursor *q, const struct drs_outgoing *items, size_t n,
                       struct chassis_error *err)
{
    struct consumer *k = data;
    bool original = strcmp(drs_property(k->remote.connector, "protocol"), "drasi.v1") == 0;
    chassis_arena_init(&k->arena, NULL, 0, 0);
    int rc = (original ? process_all : take)(k, q, items, n, err);
    chassis_arena_fini(&k->arena);
    return rc == 0 ? 0 : chassis_error_wrap(err, "call '%s'", k->target);
}

int drs_grpc_reaction(struct drs_connector *c, struct chassis_error *err)
{
    const char *address = drs_property(c, "address");
    struct consumer k = {.target = address[0] != '\0' ? address : drs_property(c, "service")};
    char leader[64];
    snprintf(leader, sizeof leader, "%s/%" PRIu64, c->cluster_id, c->term);
    int rc = drs_remote_open_callee(&k.remote, c, k.target, k.target, err);
    k.remote.metadata = (struct chassis_metadata){"drasi-leader", leader};
    rc = rc == 0 ? drs_deliver(c, &(struct drs_sink){.send = send_events}, &k, err) : rc;
    drs_remote_close(&k.remote);
    return rc;
}
