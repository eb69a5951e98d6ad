/* dctl setup --restore: sends the backup or its settings to the first machine, and restores it there. */
#include <errno.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/value.h"
#include "forward.h"
#include "machine/backup.h"
#include "setup.h"

#define SENT    MACHINE_BACKUPS "/setup-restore" /* step.sh makes and removes it */
#define OPTIONS "dumps,snapshot,centre,force"

static bool is_archive(const char *file)
{
    return fnmatch("*.tar?(.*)", file, FNM_EXTMATCH) == 0;
}

int setup_check_restore(struct dctl *d, int n_hosts, char **hosts, struct chassis_error *err)
{
    const char *file, *options = "";
    CHASSIS_TRY(forward_options(d, OPTIONS, &options));
    if (!dctl_flag(d, "restore") && options[0] != '\0') {
        return dctl_usage(d, "--dumps, --snapshot, --centre and --force need --restore");
    }
    if (dctl_flag(d, "restore") && dctl_flag(d, "new-platform")) {
        return dctl_usage(d, "give only one of --restore and --new-platform");
    }
    if (dctl_flag(d, "restore") && dctl_flag(d, "domain")) {
        return dctl_usage(d, "the backup has its domains and certificates: leave --domain out");
    }
    for (int i = 0; dctl_flag(d, "restore") && i < n_hosts; i++) {
        if (fnmatch("*.tar", hosts[i], 0) == 0) {
            return dctl_usage(d, "'%s' is no machine: give --restore before each archive",
                              hosts[i]);
        }
    }
    for (unsigned i = 0; (file = dctl_repeated(d, "restore", i)) != NULL; i++) {
        if (strchr(file, ':') != NULL && access(file, F_OK) != 0) {
            return dctl_usage(
                d,
                "--restore takes a file with the lines RESTIC_REPOSITORY=… and RESTIC_PASSWORD=…");
        }
        if (strcmp(file, "-") != 0 && access(file, R_OK) != 0) {
            return chassis_error_code(err, -errno, "read '%s'", file);
        }
        struct stat st;
        if (stat(file, &st) == 0 && S_ISDIR(st.st_mode)) {
            return dctl_usage(d,
                              "'%s' is a folder: --restore takes an archive in it (*.tar), or a "
                              "file with the settings of restic",
                              file);
        }
        if (!is_archive(file) && dctl_repeated(d, "restore", 1) != NULL) {
            return dctl_usage(d, "--restore takes one file of settings, or archives (*.tar)");
        }
    }
    return 0;
}

/* Adds the sources to the command. */
static int send_sources(struct setup *s, struct host_ssh *restore, struct chassis_error *err)
{
    struct dctl *d = s->d;
    const char *file = dctl_string(d, "restore");
    if (!is_archive(file)) {
        restore->command = DCTL_TEXT(d, "%s --settings=- restic:", restore->command);
        if (dctl_read_text(d, dctl_file_input(d, file), &restore->input, err) != 0) {
            return chassis_error_wrap(err, "an archive must be a file named *.tar; anything else "
                                           "is read as the settings of restic");
        }
        return 0;
    }
    for (unsigned i = 0; (file = dctl_repeated(d, "restore", i)) != NULL; i++) {
        const char *copy = DCTL_TEXT(d, SENT "/%u.tar", i + 1);
        struct host_ssh send = {.command = DCTL_TEXT(d, "sh -c 'umask 077; cat >%s'", copy),
                                .input_file = file,
                                .limit_ms = DEPLOY_EXEC_MS};
        dctl_printf(d->err, "%s: gets '%s' as %s\n", s->first->at.name, file, copy);
        CHASSIS_TRY(deploy_ssh(d, &s->first->at, &send, err));
        restore->command = DCTL_TEXT(d, "%s %s", restore->command, copy);
    }
    return 0;
}

int setup_restore(struct setup *s, struct chassis_error *err)
{
    struct dctl *d = s->d;
    const struct deploy_machine *at = &s->first->at;
    struct host_ssh ssh = {.command = "dctl machine restore"};
    CHASSIS_TRY(setup_step(s, s->first, "begin_restore", NULL, err));
    CHASSIS_TRY(forward_options(d, OPTIONS ",timeout", &ssh.command));
    CHASSIS_TRY(send_sources(s, &ssh, err));
    ssh.command = DCTL_TEXT(d, "%s '%s@%s'", ssh.command, at->name, at->host);
    int rc = forward_run(d, at, &ssh);
    if (ssh.printed[0] != '\0') { /* its further lines advise what setup does next */
        dctl_printf(d->err, "%s: %.*s\n", at->name, (int)strcspn(ssh.printed, "\n"), ssh.printed);
    }
    if (rc != 0) {
        return chassis_error_set(err, rc,
                                 "the restore on %s has not finished: run this command again once "
                                 "the cause above is gone",
                                 at->name);
    }
    return 0;
}

int setup_resume_restored(struct setup *s, struct chassis_error *err)
{
    struct host_ssh ssh = {.command = "dctl machine resume --wait"};
    int rc = forward_run(s->d, &s->first->at, &ssh);
    if (rc != 0) {
        return chassis_error_set(err, rc,
                                 "the data are restored, but not all services on %s are ready: "
                                 "correct the cause above or deploy them, and run this command "
                                 "again",
                                 s->first->at.name);
    }
    return 0;
}
