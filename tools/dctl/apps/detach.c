/* Runs a step in a transient unit of systemd, so that it ends well even if ssh or its terminal dies.
 * This process only relays the step's output. */
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "deployment/progress.h"
#include "internal.h"
#include "os/os.h"

enum { POLL_MS = 100, POLLS_PER_CHECK = 50, STEP_MS = 5 * 3600 * 1000, WORDS_MAX = 24 };

/* Shows the lines of the file after `*offset`. */
static void relay(struct dctl *d, const char *path, size_t *offset)
{
    static const char indent[] = DEPLOY_PROGRESS_INDENT;
    char line[1024];
    FILE *f = fopen(path, "re");
    if (f == NULL) {
        return;
    }
    fseek(f, (long)*offset, SEEK_SET);
    while (fgets(line, sizeof line, f) != NULL && (strchr(line, '\n') != NULL || !feof(f))) {
        *offset += strlen(line);
        if (strncmp(line, indent, strlen(indent)) == 0) {
            line[strcspn(line, "\n")] = '\0';
            deploy_progress_relay(d, line + strlen(indent));
        } else {
            deploy_progress_end(d);
            dctl_printf(d->err, "%s", line);
        }
    }
    fclose(f);
}

static int start(struct dctl *d, const char *service, const char *unit, const char *folder,
                 const char *const *words, struct chassis_error *err)
{
    char self[PATH_MAX] = "";
    if (readlink("/proc/self/exe", self, sizeof self - 1) <= 0 ||
        strpbrk(self, " \"'\\$%") != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the path of dctl does not suit systemd: give --foreground");
    }
    const char *argv[WORDS_MAX] = {
        "systemd-run",
        "--quiet",
        "--collect",
        DEPLOY_TEXT(d, "--unit=%s", unit),
        DEPLOY_TEXT(d, "--description=Deployment of %s", service),
        DEPLOY_TEXT(d, "--property=StandardInput=file:%s/in", folder),
        DEPLOY_TEXT(d, "--property=StandardOutput=append:%s/out", folder),
        DEPLOY_TEXT(d, "--property=StandardError=append:%s/err", folder),
        DEPLOY_TEXT(d, "--property=ExecStopPost=-%s machine resume %s --after-step %s", self,
                    service, folder),
        "--property=TimeoutStopSec=30min",
        self,
        "--output",
        d->format == DCTL_JSON   ? "json"
        : d->format == DCTL_YAML ? "yaml"
                                 : "table"};
    size_t n = 13;
    while (*words != NULL) {
        argv[n++] = *words++;
    }
    argv[n] = "--foreground";
    struct host_run run = {.argv = argv};
    return host_run(d, &run, err);
}

/* The step's exit code, once app_note_exit has written it. */
static int await_exit(struct dctl *d, const char *unit, const char *folder,
                      struct chassis_error *err)
{
    const char *done = DEPLOY_TEXT(d, "%s/exit", folder), *log = DEPLOY_TEXT(d, "%s/err", folder);
    uint64_t end_ns = chassis_os_monotonic_ns() + STEP_MS * CHASSIS_NS_PER_MS;
    size_t offset = 0;
    for (unsigned polls = 1; access(done, F_OK) != 0; polls++) {
        const char *shown =
            polls % POLLS_PER_CHECK == 0 ? host_unit_show(d, unit, "ActiveState", NULL) : NULL;
        if (chassis_os_monotonic_ns() > end_ns ||
            (shown != NULL && strcmp(shown, "ActiveState=inactive") == 0)) {
            break;
        }
        relay(d, log, &offset);
        poll(NULL, 0, POLL_MS);
    }
    relay(d, log, &offset);
    deploy_progress_end(d);
    const char *code = host_read(d, done, NULL);
    if (code == NULL || code[0] < '0' || code[0] > '9') {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the step was interrupted: see dctl machine apps, and journalctl "
                                 "-u %s",
                                 unit);
    }
    const char *printed = host_read(d, DEPLOY_TEXT(d, "%s/out", folder), NULL);
    fputs(printed != NULL ? printed : "", d->out);
    return (int)strtol(code, NULL, 10);
}

int app_detach(struct dctl *d, const char *service, const char *const *words, const char *input,
               struct chassis_error *err)
{
    const char *unit = DEPLOY_TEXT(d, "draft-apply-%s-%d.service", service, (int)getpid());
    const char *folder = DEPLOY_TEXT(d, APP_STEPS "/%d", (int)getpid());
    if (geteuid() != 0) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "run this command as root");
    }
    if (release_remove_tree(folder, err) != 0 || host_make_folder(d, folder, 0700, err) != 0 ||
        host_write(DEPLOY_TEXT(d, "%s/in", folder), chassis_view_str(input), 0600, false, err) !=
            0) {
        return dctl_code_of(err);
    }
    int rc = start(d, service, unit, folder, words, err);
    if (rc == 0) {
        rc = await_exit(d, unit, folder, err);
    }
    (void)release_remove_tree(folder, &(struct chassis_error){0});
    return rc;
}

bool app_step_has_exited(void)
{
    const char *how = getenv("EXIT_CODE");
    return how != NULL && strcmp(how, "exited") == 0;
}

void app_note_exit(struct dctl *d, const char *folder)
{
    const char *status = app_step_has_exited() ? getenv("EXIT_STATUS") : "killed";
    (void)host_write(DEPLOY_TEXT(d, "%s/exit", folder), chassis_view_str(status), 0600, false,
                     &(struct chassis_error){0});
}
