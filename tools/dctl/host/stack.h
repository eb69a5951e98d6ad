/* Function, file and line for the frames of a crash record, by readelf and addr2line.
 *
 * Threads: the one that has dctl->arena, in which everything lives.
 */
#ifndef DCTL_HOST_STACK_H
#define DCTL_HOST_STACK_H

#include "dctl.h"

enum { STACK_FRAMES_MAX = 64 };

struct stack {
    const char *build_id;
    const char *frames[STACK_FRAMES_MAX]; /* "0x1f" in the program, or "libc.so.6+0x1f" */
    size_t n_frames;
};

/* Finds the fields `build_id` and `frames` in a line of a log, as JSON or as KEY=VALUE. */
bool stack_parse(struct dctl *d, struct chassis_view line, struct stack *ret_stack);
/* "" if the file has none; NULL after an error. */
const char *stack_build_id(struct dctl *d, const char *file, struct chassis_error *err);
/* FOLDER/.build-id/AB/CDEF….debug, where gdb looks too. */
const char *stack_debug_path(struct dctl *d, const char *folder, const char *build_id);
/* A line for each frame and inlined function, without a line end after the last. `debug` is the
 * unstripped program, or a folder for stack_debug_path. NULL after an error. */
char *stack_resolve(struct dctl *d, const struct stack *stack, const char *debug,
                    struct chassis_error *err);

#endif
