#include "testing/kit/mistakes.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/arena_checks.h"
#include "proto/check.h"
#include "rpc/context.h"
#include "rpc/functions.h"
#include "runtime/crash/handler.h"
#include "testing/kit/kit.h"

enum { QUARANTINE_BLOCKS = 256, FREED_BYTE = 0xdd };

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

/* ---- messages that point into a function that has returned ---- */

static void fail_for_dead_field(const char *text)
{
    kit_fail("%s", text);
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
    message_dead_hook = fail_for_dead_field;
    test_thread = pthread_self();
    rpc_spare_call_hook = lend_call;
    if (!arena_has_sanitizer()) { /* which does better */
        chassis_arena_free_hook = overwrite_block;
    }
}
