#include "runtime/crash/ends.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/wire.h"
#include "log/output.h"
#include "os/frames.h"
#include "runtime/crash/handler.h"
#include "runtime/internal.h"
#include "runtime/owner.h"

enum {
    ENDS_MAX = 32,
    KEPT_S = 24 * 3600,
    COUNTED_S = 3600,
    AHEAD_MAX_S = 60,
    FILE_MAX = 2 * CRASH_RECORD_MAX,
    LOOK_UNCLEAN_ENDS = 30,
};

/* As UncleanEnd.Cause. */
enum cause { CAUSE_NONE, CAUSE_CRASHED, CAUSE_KILLED, CAUSE_OUT_OF_MEMORY, CAUSES };
static const char *const cause_names[] = {"", "crashed", "killed", "out_of_memory"};

struct runtime_ends {
    struct chassis_arena arena;
    const char *folder, *path, *version;
    char prefix[16]; /* of this service's files; services may share a data directory */
    char boot_id[37], build_id[2 * OS_BUILD_ID_MAX + 1];
    uint64_t now_ns;
    int fd; /* of `path`; -1 = none */
    struct chassis_buf encoded;
};

struct end {
    const char *path, *text;
    enum cause cause;
    uint64_t time_ns;
};

/* ---- the file of this process ---- */

/* Async-signal-safe. A failure sets errno. */
static void open_own_file(struct runtime_ends *e)
{
    if (mkdir(e->folder, 0700) != 0 && errno != EEXIST) {
        return;
    }
    e->fd = open(e->path, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0600);
}

static void on_recorded(const struct crash_record *record, void *data)
{
    struct chassis *c = data;
    char text[CRASH_RECORD_MAX];
    struct chassis_log_render out = {.text = text, .limit = sizeof text};
    crash_record_render(record, CRASH_FILE, &out);
    if (c->ends->fd < 0) {
        (void)mkdir(c->settings.data_directory, 0700);
        open_own_file(c->ends);
    }
    (void)!write(c->ends->fd, text, out.len);
    if (c->crash_hook != NULL) {
        c->crash_hook(record->signal, c->crash_hook_data);
    }
}

void chassis_with_crash_hook(struct chassis *c, void (*hook)(int signal, void *data), void *data)
{
    c->crash_hook = hook;
    c->crash_hook_data = data;
}

/* Of the whole machine since its boot. A cgroup has its own count, but a restart loses that. */
static uint64_t count_oom_kills(void)
{
    static const char key[] = "oom_kill ";
    char line[128];
    uint64_t n = 0;
    FILE *file = fopen("/proc/vmstat", "re");
    if (file == NULL) {
        return 0;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, key, strlen(key)) == 0) {
            n = strtoull(line + strlen(key), NULL, 10);
        }
    }
    fclose(file);
    return n;
}

int stage_running(struct chassis *c, struct chassis_error *err)
{
    struct runtime_ends *e = c->ends;
    if (e == NULL) {
        return 0;
    }
    open_own_file(e);
    bool written = e->fd >= 0 && flock(e->fd, LOCK_EX | LOCK_NB) == 0 &&
                   dprintf(e->fd, "version=%s\nbuild_id=%s\nboot_id=%s\noom_kills=%" PRIu64 "\n",
                           e->version, e->build_id, e->boot_id, count_oom_kills()) > 0;
    if (!written && (errno == ENOSPC || errno == EDQUOT)) {
        chassis_log_warn(chassis_log_module("crash"),
                         "the disk is full: a crash will be in this log, but not in dctl status",
                         chassis_f_str("path", e->folder));
    }
    return 0;
}

/* ---- the files of others ---- */

/* The last one; "" if the file lacks it. The text begins with a line end. */
static char *value_of(struct runtime_ends *e, const struct end *end, const char *key)
{
    char start[32];
    snprintf(start, sizeof start, "\n%s=", key);
    const char *value = "";
    for (const char *at = end->text; (at = strstr(at, start)) != NULL; at++) {
        value = at + strlen(start);
    }
    return chassis_arena_strndup(&e->arena, value, strcspn(value, "\n"));
}

static enum cause find_cause(struct runtime_ends *e, const struct end *end)
{
    if (value_of(e, end, "signal")[0] != '\0') {
        return CAUSE_CRASHED;
    }
    const char *kills = value_of(e, end, "oom_kills");
    if (kills[0] == '\0' || strcmp(value_of(e, end, "boot_id"), e->boot_id) != 0) {
        return CAUSE_NONE;
    }
    return count_oom_kills() > strtoull(kills, NULL, 10) ? CAUSE_OUT_OF_MEMORY : CAUSE_KILLED;
}

static void log_end(struct runtime_ends *e, const struct end *end)
{
    struct chassis_logger *log = chassis_log_module("crash");
    if (end->cause == CAUSE_CRASHED) {
        chassis_log_warn(log, "an earlier process has crashed",
                         chassis_f_str("signal", value_of(e, end, "signal")),
                         chassis_f_str("method", value_of(e, end, "method")),
                         chassis_f_str("trace_id", value_of(e, end, "trace_id")),
                         chassis_f_str("version", value_of(e, end, "version")));
    } else if (end->cause == CAUSE_OUT_OF_MEMORY) {
        chassis_log_warn(log, "an earlier process was killed, probably for lack of memory");
    } else if (end->cause == CAUSE_KILLED) {
        chassis_log_info(log, "an earlier process did not shut down: it may have been killed");
    }
}

/* The first process that finds an end logs it, and adds its cause to the file. */
static void read_end(struct runtime_ends *e, int fd, struct end *end)
{
    char text[FILE_MAX] = "\n";
    ssize_t len = read(fd, text + 1, sizeof text - 1);
    end->text = chassis_arena_strndup(&e->arena, text, len > 0 ? (size_t)len + 1 : 0);
    const char *time_ns = value_of(e, end, "time_ns"), *noted = value_of(e, end, "cause");
    end->time_ns = time_ns[0] != '\0' ? strtoull(time_ns, NULL, 10) : e->now_ns;
    /* An end that was dated by a wrong clock would never age. */
    if (end->time_ns > e->now_ns + AHEAD_MAX_S * CHASSIS_NS_PER_S) {
        end->time_ns = e->now_ns - end->time_ns % CHASSIS_NS_PER_S; /* ends keep distinct times */
        dprintf(fd, "time_ns=%" PRIu64 "\n", end->time_ns);
    }
    for (end->cause = CAUSE_CRASHED; end->cause < CAUSES; end->cause++) {
        if (strcmp(noted, cause_names[end->cause]) == 0) {
            return;
        }
    }
    end->cause = find_cause(e, end);
    dprintf(fd, "cause=%s\ntime_ns=%" PRIu64 "\n", cause_names[end->cause], end->time_ns);
    log_end(e, end);
}

/* Appends a `struct end` for each. */
static void read_ends(struct runtime_ends *e, struct chassis_buf *ends)
{
    DIR *folder = opendir(e->folder);
    if (folder == NULL) {
        return;
    }
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        if (strncmp(entry->d_name, e->prefix, strlen(e->prefix)) != 0) {
            continue;
        }
        struct end end = {.path =
                              chassis_arena_printf(&e->arena, "%s/%s", e->folder, entry->d_name)};
        int fd = open(end.path, O_RDWR | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0) {
            continue;
        }
        if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
            read_end(e, fd, &end);
            chassis_buf_append(ends, &end, sizeof end);
        }
        close(fd);
    }
    closedir(folder);
}

static void encode_end(struct runtime_ends *e, const struct end *end, bool with_frames)
{
    enum { TIME = 1, CAUSE, SIGNAL, METHOD, TRACE_ID, VERSION, BUILD_ID, FRAMES };
    struct chassis_buf message = {0};
    wire_append_varint(&message, TIME, end->time_ns);
    wire_append_varint(&message, CAUSE, end->cause);
    process_append_text(&message, SIGNAL, value_of(e, end, "signal"));
    process_append_text(&message, METHOD, value_of(e, end, "method"));
    process_append_text(&message, TRACE_ID, value_of(e, end, "trace_id"));
    process_append_text(&message, VERSION, value_of(e, end, "version"));
    process_append_text(&message, BUILD_ID, value_of(e, end, "build_id"));
    char *frames = with_frames ? value_of(e, end, "frames") : NULL;
    while (frames != NULL && frames[0] != '\0') {
        process_append_text(&message, FRAMES, strsep(&frames, " "));
    }
    process_append_message(&e->encoded, LOOK_UNCLEAN_ENDS, &message);
}

static int newest_first(const void *a, const void *b)
{
    const struct end *x = a, *y = b;
    return (x->time_ns < y->time_ns) - (x->time_ns > y->time_ns);
}

static bool is_within(const struct runtime_ends *e, const struct end *end, uint64_t seconds)
{
    return end->time_ns + seconds * CHASSIS_NS_PER_S >= e->now_ns;
}

static void set_metrics(const int64_t counts[CAUSES], uint64_t last_ns)
{
    for (enum cause cause = CAUSE_CRASHED; cause < CAUSES; cause++) {
        chassis_gauge_set(
            chassis_gauge("chassis_unclean_ends",
                          "Unclean ends of this version in the hour before this start.",
                          &(struct chassis_label){"cause", cause_names[cause]}, 1),
            counts[cause]);
    }
    chassis_gauge_set(chassis_gauge("chassis_unclean_end_timestamp_seconds",
                                    "Time of the last unclean end; 0 if none is kept.", NULL, 0),
                      (int64_t)(last_ns / CHASSIS_NS_PER_S));
}

/* Whether the program was rebuilt since the end, and has kept its version, as under dctl run --watch.
 * Readers tell releases apart by the version, so they would blame this build. */
static bool is_of_replaced_build(struct runtime_ends *e, const struct end *end)
{
    const char *build_id = value_of(e, end, "build_id");
    return build_id[0] != '\0' && strcmp(build_id, e->build_id) != 0 &&
           strcmp(value_of(e, end, "version"), e->version) == 0;
}

static void report_ends(struct runtime_ends *e)
{
    struct chassis_buf found = {0};
    read_ends(e, &found);
    struct end *ends = (struct end *)(void *)found.data;
    size_t n = found.len / sizeof *ends, kept = 0, crashes = 0;
    int64_t counts[CAUSES] = {0};
    uint64_t last_ns = 0;
    if (n != 0) {
        qsort(ends, n, sizeof *ends, newest_first);
    }
    for (size_t i = 0; i < n; i++) {
        const struct end *end = &ends[i];
        if (end->cause == CAUSE_NONE || kept == ENDS_MAX || !is_within(e, end, KEPT_S) ||
            is_of_replaced_build(e, end)) {
            unlink(end->path);
            continue;
        }
        if (kept++ == 0) {
            last_ns = end->time_ns;
        }
        encode_end(e, end, crashes == 0);
        crashes += end->cause == CAUSE_CRASHED;
        counts[end->cause] +=
            is_within(e, end, COUNTED_S) && strcmp(value_of(e, end, "version"), e->version) == 0;
    }
    set_metrics(counts, last_ns);
    chassis_buf_fini(&found);
}

/* ---- the stage ---- */

int stage_crashes(struct chassis *c, struct chassis_error *err)
{
    if (c->in_memory || runtime_is_embedded()) { /* the test kit or the program has the signals */
        return 0;
    }
    struct runtime_ends *e = c->ends = chassis_base_zalloc(sizeof *e);
    const char *name = c->settings.name, *release = runtime_release(c);
    chassis_arena_init(&e->arena, NULL, 0, 0);
    e->fd = -1;
    e->now_ns = (uint64_t)chassis_wall_ns(chassis_clock_posix());
    (void)chassis_os_boot_id(e->boot_id);
    os_read_build_id(e->build_id);
    snprintf(e->prefix, sizeof e->prefix, "%08" PRIx32 "-", chassis_crc32c(0, name, strlen(name)));
    e->version = release != NULL
                     ? chassis_arena_printf(&e->arena, "%s+%s", runtime_version(), release)
                     : runtime_version();
    e->folder = chassis_arena_printf(&e->arena, "%s/" ENDS_FOLDER, c->settings.data_directory);
    e->path = chassis_arena_printf(&e->arena, "%s/%s%" PRIu64, e->folder, e->prefix, e->now_ns);
    crash_handler_install(
        &(struct crash_options){.version = e->version,
                                .format = runtime_logs_for_people(c) ? CRASH_CONSOLE : CRASH_JSON,
                                .journal = chassis_log_is_journal(STDERR_FILENO),
                                .recorded = on_recorded,
                                .data = c});
    report_ends(e);
    return 0;
}

void unstage_crashes(struct chassis *c)
{
    struct runtime_ends *e = c->ends;
    if (e == NULL) {
        return;
    }
    crash_handler_forget(c);
    if (e->fd >= 0) {
        unlink(e->path);
        close(e->fd);
        (void)rmdir(e->folder); /* if it is empty */
    }
    chassis_buf_fini(&e->encoded);
    chassis_arena_fini(&e->arena);
    free(e);
    c->ends = NULL;
}

void ends_encode(const struct chassis *c, struct chassis_buf *out)
{
    if (c->ends != NULL) {
        chassis_buf_append_view(out, chassis_buf_view(&c->ends->encoded));
    }
}
