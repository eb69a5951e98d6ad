/* Rows and events as JSON. Unlike in protobuf's JSON, 64-bit numbers are numbers and empty lists
 * are present. */
#include <inttypes.h>

#include "base/json_text.h"
#include "drasi/formats/formats.h"

enum diff_kind { ADDED, UPDATED, DELETED };

void drs_row_print(const struct drs_header *header, const struct drs_value *row,
                   struct chassis_buf *out)
{
    chassis_buf_append_byte(out, '{');
    for (size_t i = 0; i < header->n; i++) {
        text_print_key(header->names[i], out);
        drs_json_print(row[i], out);
    }
    chassis_buf_append_byte(out, '}');
}

static void print_update(const struct drs_header *header, const struct drs_diff *diff,
                         struct chassis_buf *out)
{
    chassis_buf_append_str(out, "{\"before\":");
    drs_row_print(header, diff->before, out);
    chassis_buf_append_str(out, ",\"after\":");
    drs_row_print(header, diff->after, out);
    chassis_buf_append_str(out, ",\"groupingKeys\":[");
    for (size_t i = 0; i < header->n; i++) {
        if (header->grouping[i]) {
            text_print_comma(out);
            text_print_string(header->names[i], out);
        }
    }
    chassis_buf_printf(out, "],\"rowSignature\":%" PRIu64 "}", diff->signature);
}

static void print_diffs(const struct drs_header *header, const struct drs_event *event,
                        struct chassis_buf *out)
{
    static const struct {
        const char *start;
        enum diff_kind kind;
        bool signatures;
    } lists[] = {
        {",\"addedResults\":[", ADDED, false},       {",\"updatedResults\":[", UPDATED, false},
        {",\"deletedResults\":[", DELETED, false},   {",\"addedSignatures\":[", ADDED, true},
        {",\"deletedSignatures\":[", DELETED, true},
    };
    for (size_t l = 0; l < sizeof lists / sizeof lists[0]; l++) {
        chassis_buf_append_str(out, lists[l].start);
        for (size_t i = 0; i < event->n; i++) {
            const struct drs_diff *d = &event->diffs[i];
            enum diff_kind kind = d->before == NULL ? ADDED : d->after == NULL ? DELETED : UPDATED;
            if (kind != lists[l].kind) {
                continue;
            }
            text_print_comma(out);
            if (lists[l].signatures) {
                drs_json_print(drs_integer((int64_t)d->signature), out);
            } else if (kind == UPDATED) {
                print_update(header, d, out);
            } else {
                drs_row_print(header, kind == ADDED ? d->after : d->before, out);
            }
        }
        chassis_buf_append_byte(out, ']');
    }
}

void drs_event_print(const char *query, const struct drs_header *header,
                     const struct drs_event *event, struct chassis_buf *out)
{
    bool change = event->signal == DRS_SIGNAL_NONE;
    chassis_buf_append_str(out, change ? "{\"kind\":\"change\"" : "{\"kind\":\"control\"");
    chassis_buf_append_str(out, ",\"queryId\":");
    text_print_string(chassis_view_str(query), out);
    chassis_buf_printf(out, ",\"sequence\":%" PRIu64 ",\"sourceTimeMs\":%" PRId64, event->sequence,
                       event->time_ms > 0 ? event->time_ms : 0);
    if (change) {
        print_diffs(header, event, out);
    } else {
        chassis_buf_printf(out, ",\"controlSignal\":{\"kind\":\"%s\"}",
                           drs_signal_text(event->signal));
    }
    chassis_buf_append_byte(out, '}');
}
