/* The lines of a service's log that explain a failure. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/view.h"
#include "host/stack.h"
#include "internal.h"

enum { LINES_SHOWN = 6, LINES_READ = 200, FRAMES_SHOWN = 12, TAIL_BYTES = 64 << 10 };

struct line {
    const char *text;
    const char *gist;  /* without its fields: lines with the same are shown once */
    bool severe;       /* a warning or worse, or text that did not come from the logger */
    const char *stack; /* of a crash; NULL otherwise */
};

static const char *text_at(const struct dctl_node *map, const char *key)
{
    const struct dctl_node *node = dctl_find(map, key);
    return node != NULL && node->kind == DCTL_TEXT ? (const char *)node->text.data : "";
}

/* It gets a line of its own, because long lines are cut. */
static const char *stack_of(struct dctl *d, const char *raw)
{
    struct stack stack;
    if (!stack_parse(d, chassis_view_str(raw), &stack)) {
        return NULL;
    }
    const char *text = DEPLOY_TEXT(d, "build_id=%s frames=%s", stack.build_id, stack.frames[0]);
    for (size_t i = 1; i < stack.n_frames && i < FRAMES_SHOWN; i++) {
        text = DEPLOY_TEXT(d, "%s %s", text, stack.frames[i]);
    }
    return text;
}

/* "error sql: a statement failed error=…", without what changes from line to line. */
static struct line line_of(struct dctl *d, const char *raw)
{
    static const char unshown[] =
        "time,level,module,msg,trace_id,span_id,peer,ms,bytes_in,bytes_out,build_id,frames";
    struct dctl_node *record;
    if (raw[0] != '{' || dctl_json_parse(&d->arena, chassis_view_str(raw), &record,
                                         &(struct chassis_error){0}) != 0) {
        return (struct line){raw, raw, true, stack_of(d, raw)};
    }
    const char *level = text_at(record, "level");
    const char *gist =
        DEPLOY_TEXT(d, "%s %s: %s", level, text_at(record, "module"), text_at(record, "msg"));
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, gist);
    for (const struct dctl_node *n = record->first; n != NULL; n = n->next) {
        if (!machine_listed(unshown, n->key) && (n->kind == DCTL_TEXT || n->kind == DCTL_LITERAL)) {
            chassis_buf_printf(&text, " %s=%.*s", n->key, CHASSIS_VIEW_ARG(n->text));
        }
    }
    return (struct line){(const char *)chassis_arena_take(&d->arena, &text).data, gist,
                         machine_listed("warn,error,fatal", level), stack_of(d, raw)};
}

void app_log_select(struct dctl *d, const char *log, char ***lines, size_t *n)
{
    struct line chosen[2][LINES_SHOWN]; /* any, and severe ones; newest first */
    size_t counts[2] = {0};
    char *text = DEPLOY_TEXT(d, "\n%s", log);
    for (unsigned read = 0; read < LINES_READ && counts[1] < LINES_SHOWN; read++) {
        char *start = strrchr(text, '\n');
        if (start == NULL) {
            break;
        }
        *start++ = '\0';
        size_t indent = strspn(start, " \t");
        if (indent != 0 && strncmp(start + indent, "at ", 3) == 0) {
            continue; /* the stack frames of Node or Java would displace their error */
        }
        struct line line = line_of(d, start);
        size_t k = 0, *count = &counts[line.severe];
        while (k < *count && strcmp(chosen[line.severe][k].gist, line.gist) != 0) {
            k++;
        }
        if (start[0] != '\0' && k == *count && k < LINES_SHOWN) {
            chosen[line.severe][(*count)++] = line;
        }
    }
    bool severe = counts[1] != 0;
    const char *stack = NULL;
    for (size_t i = counts[severe]; i-- != 0;) {
        deploy_add_line(d, lines, n, chosen[severe][i].text);
        stack = chosen[severe][i].stack != NULL ? chosen[severe][i].stack : stack;
    }
    if (stack != NULL) {
        deploy_add_line(d, lines, n, stack);
    }
}

void app_log_select_file(struct dctl *d, const char *path, char ***lines, size_t *n)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    char *tail = chassis_arena_zalloc(&d->arena, TAIL_BYTES + 1);
    off_t size = lseek(fd, 0, SEEK_END);
    ssize_t len = pread(fd, tail, TAIL_BYTES, size > TAIL_BYTES ? size - TAIL_BYTES : 0);
    close(fd);
    for (ssize_t i = 0; i < len; i++) {
        if (tail[i] == '\0' || tail[i] == '\r') { /* a progress bar would displace the cause */
            tail[i] = '\n';
        }
    }
    app_log_select(d, tail, lines, n);
}

bool app_log_copy_to_journal(struct dctl *d, const char *path, const char *identifier)
{
    struct stat st;
    struct host_run copy = {.argv = (const char *[]){"systemd-cat", "-t", identifier, NULL},
                            .input_file = path,
                            .limit_ms = 10000};
    return stat(path, &st) == 0 && st.st_size != 0 && host_run(d, &copy, NULL) == 0;
}

/* By the unit's own field, because `journalctl -u` adds what systemd says about the unit. */
void app_log_add(struct dctl *d, const char *unit, deploy_result *result)
{
    struct chassis_error err = {0};
    struct host_run sync = {.argv = (const char *[]){"journalctl", "--sync", NULL},
                            .limit_ms = 10000};
    struct host_run read = {
        .argv = (const char *[]){"journalctl", "--boot", "--quiet", "--no-pager", "--output=cat",
                                 "--lines=200", DEPLOY_TEXT(d, "_SYSTEMD_UNIT=%s", unit), NULL},
        .limit_ms = 20000};
    (void)host_run(d, &sync, &err);
    if (host_run(d, &read, &err) == 0) {
        app_log_select(d, read.printed, &result->details, &result->n_details);
    }
}
