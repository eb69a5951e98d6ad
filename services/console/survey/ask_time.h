/* A google.protobuf.Timestamp of another process. Threads: any. */
#ifndef SURVEY_ASK_TIME_H
#define SURVEY_ASK_TIME_H

#include "google/protobuf/timestamp.pb-c.h"
#include "report.h"

/* 0 if it is absent or before 1970. */
static inline uint64_t survey_time_ns(const Google__Protobuf__Timestamp *t)
{
    return t != NULL && t->seconds > 0 && t->nanos >= 0
               ? (uint64_t)t->seconds * SURVEY_SECOND_NS + (uint64_t)t->nanos
               : 0;
}

#endif
