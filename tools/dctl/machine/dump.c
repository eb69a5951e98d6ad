#include "dump.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <unistd.h>

#include "apps/restored.h"
#include "base/array.h"
#include "base/base64.h"
#include "base/view.h"
#include "host/stop.h"
#include "host/words.h"
#include "os/os.h"

#define EXTRACTED "dump"
/* Runs the script $0, and exits with $1 if another process then has the same standard output. The
 * end of the unit would kill that process, and a wait would not tell whether it has succeeded.
 * `cat` waits for a writer that the search misses. Without pipefail, `pg_dump | gzip` would hide
 * a failure. */
#define RUNNER                                                                                     \
    "exec > >(exec /bin/cat); /bin/bash -ceo pipefail \"$0\"; own=/proc/$BASHPID/fd/1; "           \
    "for other in /proc/[0-9]*/fd/1; do "                                                          \
    "if [[ $other != $own && $other -ef $own ]]; then exit $1; fi; "                               \
    "done; exec >&-; wait $!"

enum { LEFT_WRITER = 117, TIMED_OUT = 124 }; /* exit codes of RUNNER and of timeout(1) */
enum { GRACE_MS = 120000, POLL_MS = 200 };

const char *const dump_choices[] = {"load", "skip", NULL};

static const char *path_in_archive(struct dctl *d, const char *service)
{
    return DCTL_TEXT(d, ARCHIVE_DUMPS "/%s", service);
}

/* Makes the command that runs the script in the service's sandbox. With PORT, a dump can ask the
 * running service. The time limit is within the unit, so it also holds if dctl is killed. */
static const char *const *make_exec_argv(struct dctl *d, const deploy_instance *instance,
                                         char *script)
{
    const deploy_deployment *p = instance->deployment;
    char *words[] = {DCTL_TEXT(d, "/usr/bin/env"),
                     DCTL_TEXT(d, "PORT=%" PRIu32, instance->port),
                     DCTL_TEXT(d, "/usr/bin/timeout"),
                     DCTL_TEXT(d, "--kill-after=10"),
                     DCTL_TEXT(d, "%" PRIu64, p->dump->timeout_ms / 1000),
                     DCTL_TEXT(d, "/bin/bash"),
                     DCTL_TEXT(d, "-ce"),
                     DCTL_TEXT(d, RUNNER),
                     script,
                     DCTL_TEXT(d, "%d", LEFT_WRITER)};
    deploy_command command = DRAFT__DEPLOY__V1__COMMAND__INIT;
    command.service = p->service;
    command.number = p->number;
    command.words = words;
    command.n_words = ARRAY_LEN(words);
    struct chassis_buf request = {0};
    base64_encode(chassis_view_str(deploy_json(d, &command)), BASE64_PADDED, &request);
    struct host_words argv = {0};
    host_words_add(d, &argv, "/proc/self/exe");
    host_words_add(d, &argv, "machine");
    host_words_add(d, &argv, "exec");
    host_words_add(d, &argv, (const char *)chassis_arena_take(&d->arena, &request).data);
    return argv.items;
}

static int explain_exit(const char *command, int exit_code, struct chassis_error *err)
{
    if (exit_code == LEFT_WRITER) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "`%s` left a process in the background: add `wait $!`, or "
                                 "redirect the output of a helper",
                                 command);
    }
    if (exit_code == TIMED_OUT || exit_code == HOST_TIMED_OUT) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "`%s` did not end within backup.timeout", command);
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "`%s` ended with the exit code %d",
                             command, exit_code);
}

/* --- saving --- */

static int copy_output(struct dctl *d, const struct archive *a, int from, FILE *to,
                       uint64_t limit_ms, struct chassis_error *err)
{
    uint64_t end_ns = chassis_os_monotonic_ns() + limit_ms * CHASSIS_NS_PER_MS, bytes = 0;
    char piece[64 << 10];
    while (!dctl_stop_asked() && chassis_os_monotonic_ns() < end_ns) {
        if (poll(&(struct pollfd){.fd = from, .events = POLLIN}, 1, POLL_MS) <= 0) {
            continue;
        }
        ssize_t n = read(from, piece, sizeof piece);
        if (n <= 0) {
            return n == 0 ? 0 : chassis_error_code(err, -errno, "read it");
        }
        bytes += (uint64_t)n;
        CHASSIS_TRY(archive_need_room(d, a, bytes + (uint64_t)n, err)); /* the tar has it again */
        if (fwrite(piece, 1, (size_t)n, to) != (size_t)n) {
            return chassis_error_code(err, -errno, "write it");
        }
    }
    return chassis_error_set(err, CHASSIS_CANCELLED, "`dump` was stopped");
}

/* The command's complaint may quote a password, so it stays out of the error, which becomes a
 * finding. Closing the pipe stops the command. */
static int run_dump(struct dctl *d, const struct archive *a, const deploy_instance *instance,
                    FILE *to, struct chassis_error *err)
{
    const deploy_deployment *p = instance->deployment;
    struct host_pipe pipe;
    const char *complaint;
    CHASSIS_TRY(host_pipe_open(d, make_exec_argv(d, instance, p->dump->dump), false, &pipe, err));
    int rc = copy_output(d, a, pipe.output, to, p->dump->timeout_ms + GRACE_MS, err);
    int exit_code = host_pipe_close(d, &pipe, &complaint);
    if (complaint[0] != '\0') {
        dctl_printf(d->err, "%s: %s\n", p->service, complaint);
    }
    CHASSIS_TRY(rc);
    if (exit_code != 0) {
        return explain_exit("dump", exit_code, err);
    }
    if (ftello(to) == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "`dump` wrote nothing to its standard output");
    }
    return 0;
}

static int add_dump(struct dctl *d, struct archive *a, const deploy_instance *instance,
                    const char *file, struct chassis_error *err)
{
    if (archive_find(a, ARCHIVE_DUMPS) == NULL) {
        CHASSIS_TRY(archive_add_folder(d, a, ARCHIVE_DUMPS, err));
    }
    CHASSIS_TRY(host_write(file, chassis_view_str(""), 0600, false, err));
    FILE *to = fopen(file, "we");
    if (to == NULL) {
        return chassis_error_code(err, -errno, "open '%s'", file);
    }
    int rc = run_dump(d, a, instance, to, err);
    if (fclose(to) != 0 && rc == 0) {
        return chassis_error_code(err, -errno, "write it");
    }
    CHASSIS_TRY(rc);
    return archive_add_file(d, a, NULL, path_in_archive(d, instance->deployment->service), err);
}

void dump_save(struct dctl *d, struct archive *a, const deploy_instance *instance)
{
    const deploy_deployment *p = instance->deployment;
    const char *file = DCTL_TEXT(d, "%s/%s", a->tree, path_in_archive(d, p->service));
    struct chassis_error why = {0};
    if (p->dump != NULL && add_dump(d, a, instance, file, &why) != 0) {
        unlink(file);
        archive_note(d, a, ARCHIVE_GAP, p->service,
                     DCTL_TEXT(d, "the dump of %s: %s", p->service, chassis_error_text(&why)));
    }
}

/* --- restoring --- */

static bool is_chosen(struct dctl *d, const char *choice)
{
    return strcmp(dctl_field(d, "dumps"), choice) == 0;
}

int dump_check(struct dctl *d, const struct archive *a, const deploy_deployment *p,
               struct chassis_error *err)
{
    bool saved = archive_find(a, path_in_archive(d, p->service)) != NULL;
    if ((!saved && p->dump == NULL) || is_chosen(d, "skip") || dctl_flag(d, "no-start")) {
        return 0;
    }
    if (!saved) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the archive lacks the dump of %s: take another, or give --dumps "
                                 "skip to start it on the database as it is",
                                 p->service);
    }
    if (p->dump == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s no longer has a command that loads its dump: deploy it with "
                                 "backup.load, or give --dumps skip",
                                 p->service);
    }
    if (!is_chosen(d, "load")) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the archive has a dump of the database of %s: give --dumps load "
                                 "to overwrite that database, or --dumps skip to use it as it is",
                                 p->service);
    }
    return 0;
}

int dump_extract(struct dctl *d, const struct archive *a, const char *service,
                 struct chassis_error *err)
{
    const char *file = app_path(d, service, EXTRACTED);
    unlink(file);
    return archive_extract(d, a, path_in_archive(d, service), file, err);
}

static int run_load(struct dctl *d, const deploy_instance *instance, const char *file,
                    struct chassis_error *err)
{
    const deploy_deployment *p = instance->deployment;
    struct host_run run = {.argv = make_exec_argv(d, instance, p->dump->load),
                           .input_file = file,
                           .limit_ms = p->dump->timeout_ms + GRACE_MS};
    CHASSIS_TRY(app_prepare_restored(d, p, err));
    dctl_printf(d->err, "loading the dump of %s\n", p->service);
    if (host_run(d, &run, err) == 0) {
        return 0;
    }
    const char *complaint = strstr(chassis_error_text(err), ": ");
    if (complaint != NULL) {
        dctl_printf(d->err, "%s%s\n", p->service, complaint);
    }
    return explain_exit("load", run.exit_code, err);
}

int dump_load(struct dctl *d, const struct archive *a, const char *service,
              struct chassis_error *err)
{
    const deploy_instance *good = app_good_instance(d, service);
    const char *file = app_path(d, service, EXTRACTED);
    if (good == NULL) {
        return 0;
    }
    CHASSIS_TRY(dump_check(d, a, good->deployment, err)); /* a drill did not have to choose */
    if (access(file, F_OK) != 0) {
        return 0;
    }
    if (is_chosen(d, "load")) {
        CHASSIS_TRY(run_load(d, good, file, err));
    }
    if (unlink(file) != 0) {
        return chassis_error_code(err, -errno, "remove '%s'", file);
    }
    return host_sync_folder(app_path(d, service, ""), err);
}
