/* The stack of a thread that has crashed, as places in files. Other processes resolve them. */
#ifndef CHASSIS_RUNTIME_CRASH_FRAMES_H
#define CHASSIS_RUNTIME_CRASH_FRAMES_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

enum { CRASH_FRAMES_MAX = 32, CRASH_BUILD_ID_MAX = 32 };

struct crash_frame {
    const char *file; /* without its folder; "" = the program, "?" = none */
    uintptr_t offset; /* within the instruction that has faulted or called, as addr2line takes it */
};

struct crash_frames {
    struct crash_frame items[CRASH_FRAMES_MAX]; /* innermost first */
    unsigned n;
    bool past_handler;
};

/* In a signal handler, with its arguments. `frames` is zeroed. A damaged stack can make this fault;
 * `frames` then has those before the damage. The caller restores the registers of `context`. */
void crash_frames_take(struct crash_frames *frames, const siginfo_t *info, ucontext_t *context);
/* Of the program, in hex; "" if it has none. Not for a signal handler. */
void crash_build_id(char ret_text[2 * CRASH_BUILD_ID_MAX + 1]);

#endif
