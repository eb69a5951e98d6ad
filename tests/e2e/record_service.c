/* A service for typed_records.py. Speak takes "VERB KEY [NUMBER [OPTION]]" and does that to records of
 * the type Duration. "heard" tells what the watches have delivered since the last time. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <chassis/chassis.h>

#include "examples/echo/v1/echo.chassis.h"
#include "google/protobuf/duration.pb-c.h"

#define TYPE (&google__protobuf__duration__descriptor)

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct chassis_buf heard;

static void put(struct chassis_buf *out, const struct chassis_record *record)
{
    const Google__Protobuf__Duration *value = record->message;
    if (value != NULL) {
        chassis_buf_printf(out, "%s=%" PRId64 " ", record->key, value->seconds);
    } else {
        chassis_buf_printf(out, "%s=gone ", record->key);
    }
}

static void changed(const struct chassis_record *record, void *data)
{
    pthread_mutex_lock(&mutex);
    put(&heard, record);
    pthread_mutex_unlock(&mutex);
}

static int act(struct chassis *c, const char *input, struct chassis_arena *arena,
               struct chassis_buf *out, struct chassis_error *err)
{
    char verb[16] = "", key[64] = "", number[24] = "", option[24] = "";
    sscanf(input, "%15s %63s %23s %23s", verb, key, number, option);
    struct chassis_record_options options = {.revision = strtoull(option, NULL, 10),
                                             .absent = strcmp(option, "absent") == 0,
                                             .leased = strcmp(option, "leased") == 0};
    Google__Protobuf__Duration value = GOOGLE__PROTOBUF__DURATION__INIT;
    struct chassis_record one = {0}, *records = NULL;
    size_t n = 0;
    int rc = 0;
    value.seconds = strtoll(number, NULL, 10);
    if (strcmp(verb, "set") == 0) {
        rc = chassis_record_set(c, key, &value, &options, &one.revision, err);
        chassis_buf_printf(out, "%" PRIu64, one.revision);
    } else if (strcmp(verb, "delete") == 0) {
        rc = chassis_record_delete(c, TYPE, key, &options, err);
    } else if (strcmp(verb, "get") == 0) {
        if ((rc = chassis_record_get(c, TYPE, key, NULL, arena, &one, err)) == 0) {
            put(out, &one);
            chassis_buf_printf(out, "%" PRIu64, one.revision);
        }
    } else if (strcmp(verb, "list") == 0) {
        rc = chassis_record_list(c, TYPE, key, NULL, arena, &records, &n, err);
    } else {
        pthread_mutex_lock(&mutex);
        chassis_buf_append_view(out, chassis_buf_view(&heard));
        chassis_buf_fini(&heard);
        pthread_mutex_unlock(&mutex);
    }
    for (size_t i = 0; i < n; i++) {
        put(out, &records[i]);
    }
    return rc;
}

static struct chassis *chassis;

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct chassis_error err = {0};
    struct chassis_buf out = {0};
    if (act(chassis, req->input, arena, &out, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        res.output = chassis_arena_strndup(arena, out.data, out.len);
        echo_speak_reply(call, &res);
    }
    chassis_buf_fini(&out);
}

int main(int argc, char **argv)
{
    static const struct echo_handlers handlers = {.speak = speak};
    chassis = chassis_new("record_service", argc, argv);
    chassis_with_rpc_handler(chassis, echo_service(&handlers, NULL));
    chassis_with_record_watch(chassis, TYPE, "watched/*", changed, NULL);
    chassis_with_record_watch(chassis, TYPE, "one", changed, NULL);
    chassis_register(chassis, "tests", NULL, 0);
    return chassis_run(chassis);
}
