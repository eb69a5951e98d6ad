#include "drasi/connectors/dead.h"

#include <stdio.h>
#include <sys/param.h>

#include "base/utf8.h"
#include "drasi/connectors/catalyst.h"

enum { DATA_BYTES_MAX = 256 << 10 };

struct chassis_counter *drs_dead_counter(const char *source)
{
    return chassis_counter("drasi_dead_total", "Changes that could not be read.",
                           &(struct chassis_label){"source", source}, 1);
}

void drs_dead_clean(char *reason, size_t size)
{
    for (char *p = reason; (p = strpbrk(p, "\t\r\n")) != NULL;) {
        *p = ' ';
    }
    chassis_utf8_show(reason, size);
}

void drs_dead_prepare(struct drs_connector *c)
{
    struct drs_remote catalyst = {0};
    struct chassis_error err = {0};
    EVENTS(Stream) stream;
    int rc = drs_catalyst_open(&catalyst, c, false, &err);
    catalyst.timeout_ms = 1000;
    if (rc != 0 || drs_catalyst_stream(&catalyst, DRS_DEAD_STREAM, true, &stream, &err) != 0) {
        chassis_log_warn(c->log, "dead changes may not be kept", chassis_f_err(&err));
    }
    drs_remote_close(&catalyst);
}

/* Calls need no more of a connector. This one is never stopped, but they have a timeout. */
void drs_dead_prepare_for(struct chassis *chassis, struct chassis_logger *log)
{
    struct drs_connectors_options options = {.chassis = chassis};
    drs_dead_prepare(&(struct drs_connector){.options = &options, .log = log});
}

void drs_dead_publish(struct chassis *chassis, const char *cluster_id,
                      const struct drs_dead_letter *letter)
{
    char source[48];
    snprintf(source, sizeof source, "/drasi/%s", cluster_id);
    struct chassis_event_attribute attribute = {chassis_view_str("deadreason"),
                                                chassis_view_str(letter->reason)};
    struct chassis_event event = {
        .id = chassis_view_str(letter->id),
        .source = chassis_view_str(source),
        .type = chassis_view_str("draft.drasi.dead"),
        .subject = chassis_view_str(letter->source),
        .data = chassis_view(letter->data.data, MIN(letter->data.len, DATA_BYTES_MAX)),
        .content_type = chassis_view_str("application/octet-stream"),
        .attributes = &attribute,
        .n_attributes = 1};
    chassis_publish(chassis_broker(chassis, "catalyst"), &event,
                    &(struct chassis_publish_options){DRS_DEAD_STREAM}, NULL, NULL, NULL);
}
