#include "testing/kit/mistakes.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/arena_checks.h"
#include "proto/member.h"
#include "rpc/context.h"
#include "rpc/functions.h"
#include "runtime/crash/handler.h"
#include "testing/kit/kit.h"

enum { QUARANTINE_BLOCKS = 256, FREED_BYTE = 0xdd, DEPTH_MAX = 512 };

/* ---- memory of calls that have ended ---- */

/* A text in it is no longer UTF-8, and a pointer leads nowhere. The block is kept for a while, so
 * that the next call does not fill it with the same data. */
static void overwrite_block(void *block, size_t len)
{
    static void *_Atomic quarantine[QUARANTINE_BLOCKS];
    static atomic_uint n;
    memset(block, FREED_BYTE, len - 1);
    ((char *)block)[len - 1] = '\0';
    free(atomic_exchange(&quarantine[n++ % QUARANTINE_BLOCKS], block));
}

/* ---- responses that point into a function that has returned ---- */

struct search {
    uintptr_t low, high; /* the dead part of the stack */
    unsigned depth;
    bool endless; /* the server refuses such a message */
};

static const char *find_in_message(struct search *s, const ProtobufCMessage *message);

static bool is_dead(const struct search *s, const void *pointer)
{
    return (uintptr_t)pointer >= s->low && (uintptr_t)pointer < s->high;
}

/* These return the rest of the path to a dead pointer, or NULL. */
static const char *find_in_value(struct search *s, ProtobufCType type, const void *member)
{
    if (type == PROTOBUF_C_TYPE_BYTES) {
        const ProtobufCBinaryData *bytes = member;
        return bytes->len != 0 && is_dead(s, bytes->data) ? "" : NULL;
    }
    if (type != PROTOBUF_C_TYPE_STRING && type != PROTOBUF_C_TYPE_MESSAGE) {
        return NULL;
    }
    const void *value = *(const void *const *)member;
    if (is_dead(s, value)) {
        return "";
    }
    return type == PROTOBUF_C_TYPE_MESSAGE && value != NULL ? find_in_message(s, value) : NULL;
}

static const char *find_in_field(struct search *s, const ProtobufCMessage *message,
                                 const ProtobufCFieldDescriptor *field)
{
    const void *member = at_offset(message, field->offset);
    if (field->label != PROTOBUF_C_LABEL_REPEATED) {
        return member_is_own(message, field) ? find_in_value(s, field->type, member) : NULL;
    }
    const void *items = *(const void *const *)member;
    size_t n = items != NULL ? member_count(message, field) : 0;
    if (n != 0 && is_dead(s, items)) {
        return "";
    }
    for (size_t i = 0; i < n; i++) {
        const char *rest = find_in_value(s, field->type, member_item(message, field, i));
        if (rest != NULL) {
            return chassis_test_format(&kit, "[%zu]%s", i, rest);
        }
    }
    return NULL;
}

static const char *find_in_message(struct search *s, const ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    s->endless |= ++s->depth > DEPTH_MAX;
    for (unsigned i = 0; type != NULL && !s->endless && i < type->n_fields; i++) {
        const char *rest = find_in_field(s, message, &type->fields[i]);
        if (rest != NULL) {
            return chassis_test_format(&kit, ".%s%s", type->fields[i].name, rest);
        }
    }
    s->depth--;
    return NULL;
}

static void check_response(const struct chassis_call *call, const void *message,
                           const void *live_stack)
{
    pthread_attr_t attributes;
    void *low;
    size_t size;
    if (message == NULL || pthread_getattr_np(pthread_self(), &attributes) != 0) {
        return;
    }
    pthread_attr_getstack(&attributes, &low, &size);
    pthread_attr_destroy(&attributes);
    struct search search = {.low = (uintptr_t)low, .high = (uintptr_t)live_stack};
    const char *path = find_in_message(&search, message);
    if (path != NULL) {
        kit_fail("field '%s' of the response of %s points into the stack of a function that has "
                 "returned: allocate it in chassis_call_answer_arena(call), as the _new form of a "
                 "literal and CHASSIS_APPEND do",
                 path + 1, chassis_call_method(call)->path);
    }
}

/* ---- crashes ---- */

static char program[32];

/* Has addr2line print the frames that are in the program. It runs in the signal handler. */
static void print_stack(const struct crash_record *record, void *data)
{
    enum { WORDS = 3 };
    char addresses[OS_FRAMES_MAX][24] = {0};
    char *argv[WORDS + OS_FRAMES_MAX + 1] = {"addr2line", "-Cfipe", program};
    unsigned n = 0;
    for (unsigned i = 0; i < record->frames.n; i++) {
        if (record->frames.items[i].file[0] == '\0') {
            struct chassis_log_render out = {.text = addresses[n], .limit = sizeof *addresses - 1};
            crash_render_address(&out, record->frames.items[i].offset);
            argv[WORDS + n++] = out.text;
        }
    }
    pid_t child = n != 0 ? _Fork() : -1;
    if (child == 0) {
        dup2(STDERR_FILENO, STDOUT_FILENO);
        execvp(argv[0], argv);
        _exit(1);
    }
    if (child > 0) {
        waitpid(child, NULL, 0);
    }
}

/* The service's own threads get none, since they have none in production. */
static pthread_t test_thread;

static struct chassis_call *lend_call(void)
{
    static struct chassis_call *call;
    if (!pthread_equal(pthread_self(), test_thread)) {
        return NULL;
    }
    if (call == NULL) {
        call = chassis_context_new(&(struct chassis_context_options){.kind = "test"});
    }
    return call;
}

void mistakes_watch(void)
{
    snprintf(program, sizeof program, "/proc/%d/exe", (int)getpid());
    crash_handler_install(
        &(struct crash_options){.version = "", .format = CRASH_CONSOLE, .recorded = print_stack});
    rpc_response_hook = check_response;
    test_thread = pthread_self();
    rpc_spare_call_hook = lend_call;
    if (!arena_has_sanitizer()) { /* which does better */
        chassis_arena_free_hook = overwrite_block;
    }
}
