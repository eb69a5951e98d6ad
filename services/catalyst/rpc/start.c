#include "catalyst/rpc/start.h"

#include <stdlib.h>

#include <chassis/http_route.h>

/* ---- as a message ---- */

int cat_start_of(const EV(Start) * start, struct cat_start *ret_start, struct chassis_error *err)
{
    *ret_start = (struct cat_start){.kind = CAT_START_NEW};
    if (start == NULL) {
        return 0;
    }
    switch (start->at_case) {
    case DRAFT__EVENTS__V1__START__AT_NEW:
    case DRAFT__EVENTS__V1__START__AT__NOT_SET:
        return 0;
    case DRAFT__EVENTS__V1__START__AT_EARLIEST:
        ret_start->kind = CAT_START_EARLIEST;
        return 0;
    case DRAFT__EVENTS__V1__START__AT_SEQUENCE:
        ret_start->kind = CAT_START_SEQUENCE;
        ret_start->sequence = start->sequence;
        return start->sequence != 0 ? 0
                                    : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                                        "field 'start.sequence' is 0, sequences "
                                                        "begin at 1");
    case DRAFT__EVENTS__V1__START__AT_TIME_NS:
        ret_start->kind = CAT_START_TIME;
        ret_start->time_ns = (int64_t)start->time_ns;
        return ret_start->time_ns >= 0 ? 0
                                       : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                                           "field 'start.time_ns' is beyond the "
                                                           "year 2262");
    default:
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'start' is of no known kind");
    }
}

EV(Start) * cat_start_message(struct chassis_arena *arena, const struct cat_start *start)
{
    EV(Start) *m = chassis_arena_alloc(arena, sizeof *m);
    draft__events__v1__start__init(m);
    switch ((enum cat_start_kind)start->kind) {
    case CAT_START_NEW:
        m->at_case = DRAFT__EVENTS__V1__START__AT_NEW;
        m->new_ = true;
        break;
    case CAT_START_EARLIEST:
        m->at_case = DRAFT__EVENTS__V1__START__AT_EARLIEST;
        m->earliest = true;
        break;
    case CAT_START_SEQUENCE:
        m->at_case = DRAFT__EVENTS__V1__START__AT_SEQUENCE;
        m->sequence = start->sequence;
        break;
    case CAT_START_TIME:
        m->at_case = DRAFT__EVENTS__V1__START__AT_TIME_NS;
        m->time_ns = (uint64_t)start->time_ns;
        break;
    }
    return m;
}

/* ---- as text ---- */

int cat_start_of_text(struct chassis_view text, struct cat_start *ret_start,
                      struct chassis_error *err)
{
    struct cat_value time;
    if (chassis_view_eq(text, chassis_view_str("new"))) {
        *ret_start = (struct cat_start){.kind = CAT_START_NEW};
    } else if (chassis_view_eq(text, chassis_view_str("earliest"))) {
        *ret_start = (struct cat_start){.kind = CAT_START_EARLIEST};
    } else if (cat_value_parse(text, CAT_TIMESTAMP, &time) && time.time.seconds >= 0 &&
               time.time.seconds < INT64_MAX / 1000000000) {
        *ret_start = (struct cat_start){
            .kind = CAT_START_TIME, .time_ns = time.time.seconds * 1000000000 + time.time.nanos};
    } else {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "attribute 'start' of the template is '%.*s', must be new, "
                                 "earliest or an RFC 3339 time",
                                 CHASSIS_VIEW_ARG(text));
    }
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
    const char *last = chassis_call_metadata(call, "last-event-id");
    const char *text = chassis_http_query(call, "start");
    if (last != NULL && last[0] != '\0') {
        if (!is_number(last)) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "header Last-Event-ID is '%.64s', must be a sequence", last);
        }
        return cat_start_of_sequence(strtoull(last, NULL, 10) + 1, ret_start, err);
    }
    text = text != NULL ? text : "new";
    int rc = is_number(text) ? cat_start_of_sequence(strtoull(text, NULL, 10), ret_start, NULL)
                             : cat_start_of_text(chassis_view_str(text), ret_start, NULL);
    if (rc != 0) {
        chassis_error_set(err, rc,
                          "parameter 'start' is '%.64s', must be new, earliest, a sequence "
                          "from 1 up or an RFC 3339 time",
                          text);
    }
    return rc;
}
