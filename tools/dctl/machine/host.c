/* Programs, files and units of this machine: see machine.h. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/stop.h"
#include "machine.h"
#include "os/disk.h"
#include "os/files.h"
#include "os/os.h"

enum { FILE_MAX = 1 << 20, RUN_MS = 300000, COMPLAINT_MAX = 400 };

const char *const machine_services[MACHINE_SERVICES] = {"blueprint", "catalyst", "draco", "drasi",
                                                        "fuse"};

int machine_write_all(int fd, struct chassis_view data)
{
    for (size_t done = 0; done < data.len;) {
        ssize_t n = pwrite(fd, data.data + done, data.len - done, (off_t)done);
        if (n < 0) {
            return -errno;
        }
        done += (size_t)n;
    }
    return 0;
}

/* The last bytes of a file, at most `max`, without white space at the end. */
static char *tail_of(struct dctl *d, int fd, size_t max)
{
    off_t size = lseek(fd, 0, SEEK_END);
    size_t len = size <= 0 ? 0 : (uint64_t)size < max ? (size_t)size : max;
    char *text = chassis_arena_zalloc(&d->arena, len + 1);
    ssize_t n = pread(fd, text, len, size - (off_t)len);
    while (n > 0 && text[n - 1] == '\n') {
        text[--n] = '\0';
    }
    return text;
}

/* The status of waitpid, or -1 if the program had to be killed. */
static int wait_for(pid_t pid, uint64_t limit_ms)
{
    int status = 0;
    uint64_t end_ns = chassis_os_monotonic_ns() + limit_ms * CHASSIS_NS_PER_MS;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (chassis_os_monotonic_ns() > end_ns || dctl_stop_asked()) {
            kill(pid, SIGKILL);
            waitpid(pid, NULL, 0);
            return -1;
        }
        poll(NULL, 0, 10);
    }
    return status;
}

/* ssh ends its lines with CR LF. */
static const char *complaint_of(struct dctl *d, int fd)
{
    char *text = tail_of(d, fd, COMPLAINT_MAX), *to = text;
    for (const char *from = text; *from != '\0'; from++) {
        if (*from != '\r' || (from[1] != '\n' && from[1] != '\0')) {
            *to++ = *from;
        }
    }
    *to = '\0';
    return text;
}

static int run_with(struct dctl *d, struct machine_run *run, const int fds[3],
                    struct chassis_error *err)
{
    pid_t pid;
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    for (int i = 0; i < 3; i++) {
        posix_spawn_file_actions_adddup2(&actions, i != 0 && run->shown ? STDERR_FILENO : fds[i],
                                         i);
    }
    fflush(d->err);
    int rc = posix_spawnp(&pid, run->argv[0], &actions, NULL, (char *const *)(uintptr_t)run->argv,
                          run->environment != NULL ? run->environment : environ);
    posix_spawn_file_actions_destroy(&actions);
    if (rc != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "cannot run '%s': %s",
                                 run->argv[0], strerror(rc));
    }
    int status = wait_for(pid, run->limit_ms != 0 ? run->limit_ms : RUN_MS);
    run->printed = tail_of(d, fds[1], FILE_MAX);
    if (status == 0) {
        return 0;
    }
    const char *complaint = complaint_of(d, fds[2]);
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "'%s' %s%s%s", run->argv[0],
                             status < 0 ? "did not end in time" : "failed",
                             complaint[0] != '\0' ? ": " : "", complaint);
}

/* Files in memory stand for pipes, which a daemon that the program starts would keep open. */
int machine_run(struct dctl *d, struct machine_run *run, struct chassis_error *err)
{
    int fds[3], rc = 0;
    for (int i = 0; i < 3; i++) {
        fds[i] = memfd_create("dctl", MFD_CLOEXEC);
        rc = fds[i] < 0 ? -errno : rc;
    }
    rc = rc != 0 ? rc : machine_write_all(fds[0], chassis_view_str(run->input));
    rc = rc != 0 ? chassis_error_code(err, rc, "run '%s'", run->argv[0])
                 : run_with(d, run, fds, err);
    for (int i = 0; i < 3; i++) {
        if (fds[i] >= 0) {
            close(fds[i]);
        }
    }
    return rc;
}

int machine_systemctl(struct dctl *d, const char *verb, const char *unit, struct chassis_error *err)
{
    struct machine_run run = {.argv = (const char *[]){"systemctl", verb, unit, NULL}};
    int rc = machine_run(d, &run, err);
    return rc == 0 || err == NULL
               ? rc
               : chassis_error_wrap(err, "%s %s", verb, unit != NULL ? unit : "");
}

void machine_restart_console(struct dctl *d)
{
    struct chassis_error ignored = {
        0}; /* the package may be missing; else its unit shows the cause */
    machine_systemctl(d, "try-restart", "draft-console.service", &ignored);
}

const char *machine_unit(struct dctl *d, enum machine_service s)
{
    return MACHINE_TEXT(d, "draft-%s.service", machine_services[s]);
}

int machine_lock(struct chassis_error *err)
{
    int fd = access(MACHINE_ETC, W_OK) == 0 ? open(MACHINE_ETC, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION, "cannot change %s: %s", MACHINE_ETC,
            errno == ENOENT ? "install Draft's packages first" : "run this command as root");
    }
    uint64_t began_ns = chassis_os_monotonic_ns();
    while (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        if (!machine_pause(began_ns, MACHINE_PATIENCE_MS)) {
            close(fd);
            return chassis_error_set(err, CHASSIS_BUSY, "another dctl machine is at work here");
        }
    }
    return fd;
}

const char *machine_read(struct dctl *d, const char *path, struct chassis_error *err)
{
    struct chassis_buf text = {0};
    struct chassis_error ignored = {0};
    int rc = chassis_text_load(path, FILE_MAX, &text, err != NULL ? err : &ignored);
    const char *copy = rc == 0 ? MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(text)) : NULL;
    chassis_buf_fini(&text);
    return copy;
}

static const struct passwd *services_user(struct chassis_error *err)
{
    const struct passwd *user = getpwnam("draft");
    if (user == NULL) {
        chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                          "there is no user 'draft': install Draft's packages first");
    }
    return user;
}

int machine_sync_folder(const char *path, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    int rc = disk->ops->dir_sync(disk, path);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "sync '%s'", path);
}

int machine_write(const char *path, struct chassis_view data, mode_t mode, bool for_services,
                  struct chassis_error *err)
{
    char part[4096], parent[4096];
    const struct passwd *user = for_services ? services_user(err) : NULL;
    if (for_services && user == NULL) {
        return dctl_code_of(err);
    }
    snprintf(part, sizeof part, "%s.XXXXXX", path);
    int fd = mkostemp(part, O_CLOEXEC);
    int rc = fd < 0 ? -errno : machine_write_all(fd, data);
    if (rc == 0 && ((user != NULL && fchown(fd, (uid_t)-1, user->pw_gid) != 0) ||
                    fchmod(fd, mode) != 0 || fsync(fd) != 0 || rename(part, path) != 0)) {
        rc = -errno;
    }
    if (fd >= 0) {
        close(fd);
        unlink(part);
    }
    chassis_disk_parent(path, parent);
    return rc != 0 ? chassis_error_code(err, rc, "write '%s'", path)
                   : machine_sync_folder(parent, err);
}

int machine_make_folder(struct dctl *d, const char *path, mode_t mode, struct chassis_error *err)
{
    char *copy = MACHINE_TEXT(d, "%s/", path);
    for (char *slash = copy; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        mode_t wanted = slash[strspn(slash, "/")] == '\0' ? mode : 0755;
        *slash = '\0';
        if (mkdir(copy, wanted) == 0 ? chmod(copy, wanted) != 0 : errno != EEXIST) {
            return chassis_error_code(err, -errno, "make '%s'", copy);
        }
    }
    return 0;
}

int machine_give_away(const char *path, struct chassis_error *err)
{
    const struct passwd *user = services_user(err);
    if (user == NULL) {
        return dctl_code_of(err);
    }
    int rc =
        chown(path, user->pw_uid, user->pw_gid) != 0 ? -errno : chassis_os_give_to_owner(path, ".");
    return rc == 0 ? 0 : chassis_error_code(err, rc, "give '%s' to the user draft", path);
}

/* With its drop-ins. Empty if there is none. */
static const char *unit_text(struct dctl *d, enum machine_service s)
{
    struct chassis_error err = {0};
    struct machine_run run = {.argv =
                                  (const char *[]){"systemctl", "cat", machine_unit(d, s), NULL}};
    return machine_run(d, &run, &err) == 0 ? run.printed : "";
}

/* The first word of the last ExecStart. */
const char *machine_program(struct dctl *d, enum machine_service s)
{
    static const char key[] = "\nExecStart=";
    const char *program = NULL, *text = unit_text(d, s);
    for (const char *at = strstr(text, key); at != NULL; at = strstr(at, key)) {
        at += strlen(key);
        bool quoted = at[0] == '"';
        program = chassis_arena_strndup(&d->arena, at + quoted,
                                        strcspn(at + quoted, quoted ? "\"\n" : " \t\n"));
    }
    return program != NULL && access(program, X_OK) == 0 ? program : NULL;
}

int machine_fit_unit(struct dctl *d, enum machine_service s, const char *data, bool guarded,
                     struct chassis_error *err)
{
    const char *folder = MACHINE_TEXT(d, "/etc/systemd/system/%s.d", machine_unit(d, s));
    struct chassis_buf path = {0}, text = {0};
    for (const char *p = data; *p != '\0'; p++) {
        if ((unsigned char)*p < ' ' || *p == '"' || *p == '\\' || data[0] != '/') {
            chassis_buf_fini(&path);
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "service.data_directory of %s must be an absolute path "
                                     "without quotes, backslashes or control characters",
                                     machine_services[s]);
        }
        chassis_buf_append(&path, *p == '%' ? "%%" : p, *p == '%' ? 2 : 1);
    }
    chassis_buf_append_str(&text, "# Written by dctl machine.\n");
    if (guarded) {
        chassis_buf_printf(&text,
                           "[Unit]\nRequiresMountsFor=\"%.*s\"\n\n[Service]\n"
                           "# Without its data a member repairs itself, and begins no cluster.\n"
                           "Environment=DRAFT_RAFT_JOIN=auto DRAFT_RAFT_NEW_CLUSTER=false\n",
                           CHASSIS_VIEW_ARG(path));
    } else {
        chassis_buf_append_str(&text, "[Service]\n");
    }
    chassis_buf_printf(&text, "EnvironmentFile=-%s\nReadWritePaths=\"-%.*s\"\n", MACHINE_ENV,
                       CHASSIS_VIEW_ARG(path));
    int rc = machine_make_folder(d, folder, 0755, err);
    rc = rc != 0 ? rc
                 : machine_write(MACHINE_TEXT(d, "%s/machine.conf", folder),
                                 chassis_buf_view(&text), 0644, false, err);
    chassis_buf_fini(&path);
    chassis_buf_fini(&text);
    return rc;
}

/* 0.5.0 has guarded a unit by an assertion. */
bool machine_unit_is_guarded(struct dctl *d, enum machine_service s)
{
    const char *text = unit_text(d, s);
    return strstr(text, "DRAFT_RAFT_NEW_CLUSTER=false") != NULL ||
           strstr(text, "\nAssertPathExists=") != NULL;
}
