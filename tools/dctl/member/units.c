/* The units of the packaged services: see member.h. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "os/os.h"
#include "member.h"

const char *const machine_services[MACHINE_SERVICES] = {"blueprint", "catalyst", "draco", "drasi",
                                                        "fuse"};

void machine_restart_console(struct dctl *d)
{
    struct chassis_error ignored = {
        0}; /* the package may be missing; else its unit shows the cause */
    host_systemctl(d, "try-restart", "draft-console.service", &ignored);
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
            return chassis_error_set(err, CHASSIS_BUSY,
                                     "another `dctl machine` command is running on this host");
        }
    }
    return fd;
}

/* The first word of the last ExecStart. */
const char *machine_program(struct dctl *d, enum machine_service s)
{
    static const char key[] = "\nExecStart=";
    const char *program = NULL, *text = host_unit_text(d, machine_unit(d, s));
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
    int rc = host_make_folder(d, folder, 0755, err);
    rc = rc != 0 ? rc
                 : host_write(MACHINE_TEXT(d, "%s/machine.conf", folder), chassis_buf_view(&text),
                              0644, false, err);
    chassis_buf_fini(&path);
    chassis_buf_fini(&text);
    return rc;
}

/* 0.5.0 has guarded a unit by an assertion. */
bool machine_unit_is_guarded(struct dctl *d, enum machine_service s)
{
    const char *text = host_unit_text(d, machine_unit(d, s));
    return strstr(text, "DRAFT_RAFT_NEW_CLUSTER=false") != NULL ||
           strstr(text, "\nAssertPathExists=") != NULL;
}
