#include "catalyst/rpc/start.h"

#include <stdlib.h>

#include "broker/start.h"
#include "proto/new.h"
#include "catalyst/rpc/tunnel.h"

/* ---- as a message ---- */

int cat_start_of(const EV(Start) * start, struct cat_start *ret_start, struct chassis_error *err)
{
    *ret_start = (struct cat_start){.kind = CAT_START_NEW};
    if (start != NULL && start->epoch != 0 &&
        start->at_case != DRAFT__EVENTS__V1__START__AT_SEQUENCE) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'start.epoch' goes with 'start.sequence' only");
    }
    if (start == NULL || start->at_case == DRAFT__EVENTS__V1__START__AT__NOT_SET) {
        return 0;
    }
    ret_start->kind = (uint32_t)start->at_case - 1;
    ret_start->epoch = start->epoch;
    if (ret_start->kind > CAT_START_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'start' is of no known kind");
    }
    if (ret_start->kind == CAT_START_TIME) {
        ret_start->time_ns = (int64_t)start->time_ns;
    } else if (broker_start_has_number(start->at_case)) {
        ret_start->sequence = start->sequence;
    }
    if (ret_start->time_ns < 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'start.time_ns' is beyond the year 2262");
    }
    if (ret_start->kind == CAT_START_SEQUENCE && ret_start->sequence == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'start.sequence' is 0, sequences begin at 1");
    }
    return 0;
}

EV(Start) * cat_start_message(struct chassis_arena *arena, const struct cat_start *start)
{
    EV(Start) *m = chassis_message_new(arena, &draft__events__v1__start__descriptor);
    broker_start_set(m, start->kind + 1,
                     start->kind == CAT_START_TIME ? (uint64_t)start->time_ns : start->sequence);
    return m;
}

/* ---- as text ---- */

int cat_start_of_text(const char *text, struct cat_start *ret_start, struct chassis_error *err)
{
    EV(Start) named = EV_INIT(START);
    struct cat_value time;
    if (broker_start_parse(&named, text)) {
        return cat_start_of(&named, ret_start, err);
    }
    if (!cat_value_parse(chassis_view_str(text), CAT_TIMESTAMP, &time) || time.time.seconds < 0 ||
        time.time.seconds >= INT64_MAX / 1000000000) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "attribute 'start' of the template is '%s', must be new, "
                                 "earliest or an RFC 3339 time",
                                 text);
    }
    *ret_start = (struct cat_start){.kind = CAT_START_TIME, .time_ns = cat_timestamp_ns(time.time)};
    return 0;
}

int cat_start_of_sequence(uint64_t sequence, struct cat_start *ret_start, struct chassis_error *err)
{
    if (sequence == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "attribute 'startsequence' of the template must be a number from "
                                 "1 up");
    }
    *ret_start = (struct cat_start){.kind = CAT_START_SEQUENCE, .sequence = sequence};
    return 0;
}

/* ---- as a query ---- */

static bool is_number(const char *text)
{
    size_t len = strlen(text);
    return len != 0 && len <= 19 && strspn(text, "0123456789") == len;
}

int cat_start_of_query(struct chassis_call *call, struct cat_start *ret_start,
                       struct chassis_error *err)
{
    const char *last = cat_http_request_header(call, "last-event-id");
    const char *text = cat_http_query(call, "start");
    if (last != NULL && last[0] != '\0') {
        EV(Start) after = EV_INIT(START);
        if (broker_start_parse_epoch(&after, last)) {
            after.sequence++;
            return cat_start_of(&after, ret_start, err);
        }
        if (!is_number(last)) {
            return chassis_error_set(
                err, CHASSIS_INVALID_ARGUMENT,
                "header Last-Event-ID is '%.64s', must be a sequence or SEQUENCE@EPOCH", last);
        }
        return cat_start_of_sequence(strtoull(last, NULL, 10) + 1, ret_start, err);
    }
    text = text != NULL ? text : "new";
    int rc = is_number(text) ? cat_start_of_sequence(strtoull(text, NULL, 10), ret_start, NULL)
                             : cat_start_of_text(text, ret_start, NULL);
    if (rc != 0) {
        chassis_error_set(err, rc,
                          "parameter 'start' is '%.64s', must be new, earliest, a sequence "
                          "from 1 up or an RFC 3339 time",
                          text);
    }
    return rc;
}
