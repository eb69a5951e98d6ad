/* The stack of a thread, as places in files. Other processes resolve them. */
#ifndef CHASSIS_OS_FRAMES_H
#define CHASSIS_OS_FRAMES_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

enum { OS_FRAMES_MAX = 32, OS_BUILD_ID_MAX = 32 };

struct os_frame {
    const char *file; /* without its folder; "" = the program, "?" = none */
    uintptr_t offset; /* within the instruction that has faulted or called, as addr2line takes it */
};

struct os_frames {
    struct os_frame items[OS_FRAMES_MAX]; /* innermost first */
    unsigned n;
    bool past_handler;
};

/* In a signal handler, with its arguments. `frames` is zeroed. A damaged stack can make this fault;
 * `frames` then has those before the damage. The caller restores the registers of `context`. */
void os_frames_take_in_signal(struct os_frames *frames, const siginfo_t *info, ucontext_t *context);
/* The frames of the calling thread, without those of this function and of its caller. */
void os_frames_take(struct os_frames *ret_frames);
/* Of the program, in hex; "" if it has none. Not for a signal handler. */
void os_read_build_id(char ret_text[2 * OS_BUILD_ID_MAX + 1]);

#endif
