/* Protobuf messages written as JSON. Results are scratch memory (test.h). */
#ifndef TESTS_LIB_MESSAGES_H
#define TESTS_LIB_MESSAGES_H

#include "proto/message.h"
#include "test.h"

/* test_message(&x__descriptor, "{'name':'%s'}", name) */
#define test_message(type, ...) test_parse_message(type, test_json(__VA_ARGS__))

static inline void *test_parse_message(const ProtobufCMessageDescriptor *type, const char *json)
{
    struct chassis_error error = {0};
    ProtobufCMessage *parsed = NULL;
    if (chassis_json_parse(type, V(json), NULL, false, test_arena(), &parsed, &error) != 0) {
        fail_msg("%s: %s", json, error.text);
    }
    return parsed;
}

#endif
