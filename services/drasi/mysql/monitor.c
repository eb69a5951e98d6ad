/* The connection for questions, while the first one carries the binary log. */
#include <stdlib.h>

#include "drasi/mysql/source.h"

enum { REOPEN_MS = 2000, LAG_POLL_MS = 500, LAG_RESOLUTION_MS = 1000 };

static void close_after_failure(struct my_source *s)
{
    my_close(&s->monitor);
    s->reopen_ms = drs_connector_now_ms() + REOPEN_MS;
}

bool my_monitor_open(struct my_source *s)
{
    struct chassis_error err = {0};
    if (s->monitor.mysql != NULL || drs_connector_now_ms() < s->reopen_ms) {
        return s->monitor.mysql != NULL;
    }
    if (my_open(&s->monitor, s->connector, &err) == 0) {
        return true;
    }
    if (s->monitor.error != 0) {
        drs_connector_warn(s->connector,
                           "a second connection was refused with error %u: timers need it, and so "
                           "does the check that the server is no replica without log_slave_updates",
                           s->monitor.error);
    }
    close_after_failure(s);
    return false;
}

/* Reads the end of the log, once a replica has applied what its primary had at the question. */
static void find_end(struct my_source *s)
{
    struct chassis_error ignored = {0};
    uint64_t now_ms = drs_connector_now_ms(), lag_ms = 0;
    if (now_ms < s->lag_poll_ms || !my_monitor_open(s)) {
        return;
    }
    if (my_replication_read_lag(s, &lag_ms, &ignored) != 0) {
        close_after_failure(s);
        return;
    }
    if (lag_ms == UINT64_MAX ||
        (lag_ms != 0 && now_ms - s->asked_ms < lag_ms + LAG_RESOLUTION_MS)) {
        s->lag_poll_ms = now_ms + LAG_POLL_MS;
    } else if (my_read_end(&s->monitor, &s->end, &ignored) != 0) {
        close_after_failure(s);
    }
}

static int ask_end(void *data, struct chassis_error *err)
{
    struct my_source *s = data;
    s->asked_ms = drs_connector_now_ms();
    s->end = 0;
    return 1;
}

static int is_read(void *data, struct chassis_error *err)
{
    struct my_source *s = data;
    if (s->end == 0) {
        find_end(s);
    }
    return s->end != 0 && s->feed.ordered && s->feed.read.offset >= s->end;
}

static int ask_time(void *data, int64_t *ret_ms, struct chassis_error *err)
{
    struct my_source *s = data;
    struct chassis_error ignored = {0};
    if (!my_monitor_open(s)) {
        return 0;
    }
    if (my_run(&s->monitor, &ignored,
               "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000") != 0) {
        close_after_failure(s);
    } else if (my_next(&s->monitor, &ignored) > 0) {
        *ret_ms = strtoll(my_text(&s->monitor, 0), NULL, 10);
    }
    return 0;
}

const struct drs_log_ops my_log_ops = {ask_end, is_read, ask_time};
