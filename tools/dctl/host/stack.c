#include "stack.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/view.h"
#include "run.h"

#define HEX_DIGITS "0123456789abcdef"

enum { BUILD_ID_DIGITS_MIN = 8, TOOL_MS = 60000 };

/* The tools must not translate their output, nor ask a debuginfod. */
static char *no_variables[] = {NULL};

/* "" if the line has no such key. The last one counts, because the text of an exception comes first. */
static const char *value_of(const char *line, const char *key)
{
    const char *value = "";
    for (const char *p = line; (p = strstr(p, key)) != NULL;) {
        p += strlen(key);
        if (*p == '=' || strncmp(p, "\":", 2) == 0) {
            value = p + strspn(p, "\":= ");
        }
    }
    return value;
}

static bool is_offset(const char *text)
{
    return strncmp(text, "0x", 2) == 0 && text[2] != '\0' &&
           text[2 + strspn(text + 2, HEX_DIGITS)] == '\0';
}

static const char *take_build_id(struct dctl *d, const char *text)
{
    size_t len = strspn(text, HEX_DIGITS);
    return len >= BUILD_ID_DIGITS_MIN ? chassis_arena_strndup(&d->arena, text, len) : "";
}

bool stack_parse(struct dctl *d, struct chassis_view line, struct stack *ret_stack)
{
    if (line.len == 0 || memmem(line.data, line.len, "build_id", strlen("build_id")) == NULL ||
        memmem(line.data, line.len, "frames", strlen("frames")) == NULL) {
        return false;
    }
    const char *text = chassis_arena_text(&d->arena, line), *frames = value_of(text, "frames");
    struct stack stack = {.build_id = take_build_id(d, value_of(text, "build_id"))};
    char *rest = chassis_arena_strndup(&d->arena, frames, strcspn(frames, "\"\r\n"));
    while (rest != NULL && stack.n_frames < STACK_FRAMES_MAX) {
        const char *frame = strsep(&rest, " "), *plus = strrchr(frame, '+');
        if (!is_offset(plus != NULL ? plus + 1 : frame)) {
            break;
        }
        stack.frames[stack.n_frames++] = frame;
    }
    if (stack.build_id[0] == '\0' || stack.n_frames == 0) {
        return false;
    }
    *ret_stack = stack;
    return true;
}

const char *stack_build_id(struct dctl *d, const char *file, struct chassis_error *err)
{
    static const char key[] = "Build ID: ";
    struct host_run run = {.argv = (const char *[]){"readelf", "--notes", "--", file, NULL},
                           .environment = no_variables,
                           .limit_ms = TOOL_MS};
    if (host_run(d, &run, err) != 0) {
        return NULL;
    }
    const char *found = strstr(run.printed, key);
    return found != NULL ? take_build_id(d, found + strlen(key)) : "";
}

const char *stack_debug_path(struct dctl *d, const char *folder, const char *build_id)
{
    return chassis_arena_printf(&d->arena, "%s/.build-id/%.2s/%s.debug", folder, build_id,
                                build_id + 2);
}

/* Another build would give wrong lines without a word. */
static const char *find_file(struct dctl *d, const char *debug, const char *build_id,
                             struct chassis_error *err)
{
    struct stat st;
    if (stat(debug, &st) == 0 && S_ISREG(st.st_mode)) {
        const char *its = stack_build_id(d, debug, err);
        if (its != NULL && strcmp(its, build_id) != 0) {
            chassis_error_set(err, CHASSIS_NOT_FOUND, "'%s' is not the build %s that has crashed",
                              debug, build_id);
            return NULL;
        }
        return its != NULL ? debug : NULL;
    }
    const char *own = stack_debug_path(d, debug, build_id);
    const char *file =
        access(own, F_OK) == 0 ? own : stack_debug_path(d, "/usr/lib/debug", build_id);
    if (access(file, F_OK) != 0) {
        chassis_error_set(err, CHASSIS_NOT_FOUND, "'%s' has no debug information for the build %s",
                          debug, build_id);
        return NULL;
    }
    return file;
}

/* A release has its sources as "./build-release/./orders/main.c". */
static const char *shorten(char *line)
{
    char *noise = strstr(line, " (discriminator "), *at = strstr(line, " at ./");
    if (noise != NULL) {
        *noise = '\0';
    }
    const char *source = at != NULL ? strstr(at, "/./") : NULL;
    if (source != NULL) {
        source += strlen("/./");
        memmove(at + strlen(" at "), source, strlen(source) + 1);
    }
    return line;
}

/* Moves the lines of one address from `*printed` to `out`. Those after the first are indented. */
static void take_lines(char **printed, struct chassis_buf *out)
{
    const char *indent = "";
    do {
        chassis_buf_printf(out, "%s%s", indent, shorten(strsep(printed, "\n")));
        indent = "\n   ";
    } while (*printed != NULL && **printed == ' ');
}

char *stack_resolve(struct dctl *d, const struct stack *stack, const char *debug,
                    struct chassis_error *err)
{
    const char *file = find_file(d, debug, stack->build_id, err);
    if (file == NULL) {
        return NULL;
    }
    struct host_run run = {.argv = (const char *[]){"addr2line", "-Cfipe", file, NULL},
                           .input = "",
                           .environment = no_variables,
                           .limit_ms = TOOL_MS};
    for (size_t i = 0; i < stack->n_frames; i++) {
        if (is_offset(stack->frames[i])) {
            run.input = chassis_arena_printf(&d->arena, "%s%s\n", run.input, stack->frames[i]);
        }
    }
    if (host_run(d, &run, err) != 0) {
        return NULL;
    }
    struct chassis_buf out = {0};
    char *printed = chassis_arena_strdup(&d->arena, run.printed);
    for (size_t i = 0; i < stack->n_frames; i++) {
        chassis_buf_printf(&out, "%s#%-2zu ", i != 0 ? "\n" : "", i);
        if (is_offset(stack->frames[i]) && printed != NULL) {
            take_lines(&printed, &out);
        } else {
            chassis_buf_append_str(&out, stack->frames[i]);
        }
    }
    char *text = chassis_arena_text(&d->arena, chassis_buf_view(&out));
    chassis_buf_fini(&out);
    return text;
}
