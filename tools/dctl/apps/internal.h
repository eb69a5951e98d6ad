/* What the files of this folder share, beyond apps.h. */
#ifndef DCTL_APPS_INTERNAL_H
#define DCTL_APPS_INTERNAL_H

#include "apps.h"
#include "counts.h"
#include "host/words.h"
#include "member/member.h"
#include "release/release.h"
#include "state.h"
#include "unit.h"
#include "users.h"

/* --- store.c --- */

/* Whether another process holds the lock. */
bool app_is_locked(void);
/* For changes of APP_RELEASES. Its holder waits for no unit, so a unit can wait for it, which it
 * cannot for app_lock. Close the result. */
int app_lock_releases(struct dctl *d, struct chassis_error *err);
/* Copies the stream into the store, under its digest. */
int app_receive(struct dctl *d, FILE *from, struct release_blob *ret_blob,
                struct chassis_error *err);
/* The entries of a folder without those that begin with '.', sorted. The list ends with NULL. */
const char *const *app_list_folder(struct dctl *d, const char *folder);

/* --- files.c --- */

/* Opens a regular file below a folder that a service can change, and follows no link below it.
 * Negative if it cannot be read. */
int app_open_below(const char *folder, const char *path);
/* Whether it has `overlap: auto`, and keeps files that two instances would overwrite. */
bool app_needs_single_writer(struct dctl *d, const deploy_deployment *deployment);
enum app_files {
    APP_FILES_OR_FOLDERS,
    APP_FILES_OF_DATA, /* not empty, and no lock or the like */
    APP_FILES_SQLITE,  /* at its top, by their names */
};
/* Whether the service's data directory has any of these. */
bool app_has_files(struct dctl *d, const char *service, enum app_files kind);
#define APP_TMP_ADVICE "keep data in $DRAFT_SERVICE_DATA_DIRECTORY, not in $HOME or /tmp"
enum { APP_TMP_FILES_MAX = 256 };
/* The files in a private /tmp and /var/tmp that seem meant to last: databases, which come first, and
 * files in dot folders. */
struct app_tmp_files {
    struct app_tmp_file {
        const char *path; /* as the process sees it */
        int fd;
        int log_fd; /* SQLite's PATH-wal; negative = none */
    } items[APP_TMP_FILES_MAX];
    size_t n, n_databases;
    bool has_more;
};
/* Opens those of a process, so that they can be read after their deletion. Close the result. */
struct app_tmp_files *app_tmp_open(struct dctl *d, uint64_t pid);
void app_tmp_close(struct app_tmp_files *files);
/* Copies them into a new folder below the service's `rescued`. `notes` gets what became of them. */
void app_tmp_rescue(struct dctl *d, const char *service, const struct app_tmp_files *files,
                    struct host_words *notes);
/* Gives the present time to the files of a folder that differ from those of `from`. With an older
 * time, a file server would tell browsers to keep their copies. Either may be NULL. */
void app_touch_changed_files(struct dctl *d, const deploy_instance *from,
                             const deploy_instance *to);

/* --- secrets.c --- */

const char *app_secret_path(struct dctl *d, const char *service, const char *name);
/* Every later start uses the value. */
int app_secret_write(struct dctl *d, const char *service, const char *name,
                     struct chassis_view value, struct chassis_error *err);
/* Keeps the value for the next deployment. One that replaces nothing in use does not wait. */
int app_secret_stage(struct dctl *d, const char *service, const char *name,
                     struct chassis_view value, bool *ret_pending, struct chassis_error *err);
bool app_secrets_pending(struct dctl *d, const deploy_deployment *deployment);
/* Gives the pending values to a deployment that is being prepared. */
int app_secrets_assign(struct dctl *d, const deploy_deployment *deployment,
                       struct chassis_error *err);
/* The file of each of the deployment's secrets. */
const char *const *app_secret_files(struct dctl *d, const deploy_deployment *deployment);
/* Makes the values of the good deployment the service's. Problems are printed. */
void app_secrets_settle(struct dctl *d, const deploy_state *state);

/* --- names.c --- */

/* Warns in the result of the ways to resolve host names that the machine has and the release lacks. */
void app_names_warn(struct dctl *d, const deploy_deployment *deployment, deploy_result *result);

/* --- state_file.c --- */

int app_state_write(struct dctl *d, const deploy_state *state, struct chassis_error *err);
/* After a write: CHASSIS_NO_SPACE unless the files have the room for its rollbacks. */
int app_state_check_room(struct dctl *d, const deploy_state *state, struct chassis_error *err);

/* --- systemd.c --- */

struct app_status {
    bool starting, running; /* neither: it has ended, and may be waiting for its restart */
    uint64_t pid, restarts;
    const char *ending; /* "exit code 1", "signal SEGV" */
};

struct app_machine app_machine_read(struct dctl *d);
int app_unit_status(struct dctl *d, const char *unit, struct app_status *ret_status,
                    struct chassis_error *err);
/* Writes the unit of the state's good instance or trial, and starts it without waiting. A good one
 * whose port must be closed and cannot stays down; that is printed. */
int app_unit_start(struct dctl *d, const deploy_state *state, deploy_instance *instance,
                   struct chassis_error *err);
/* Stops and removes the service's units but for those of the two instances, which may be NULL.
 * `notes` gets a line for one that did not end in time, or whose /tmp held data. */
int app_units_stop_others(struct dctl *d, const char *service, const deploy_instance *a,
                          const deploy_instance *b, struct host_words *notes,
                          struct chassis_error *err);
/* Before a stop during which no other instance serves: shortens a program's default drain. */
void app_unit_shorten_drain(struct dctl *d, const deploy_instance *instance);
/* Adds a warning to `notes` if the running instance keeps data in its /tmp. */
void app_unit_check_tmp(struct dctl *d, const deploy_instance *instance, struct host_words *notes);
/* Runs a unit that ends by itself. The error has its complaint. */
int app_unit_run(struct dctl *d, const deploy_instance *instance, enum app_unit_kind kind,
                 const char **ret_printed, struct chassis_error *err);
/* Runs the instance's migration. If it fails, `notes` gets its last lines, which would not fit into
 * the error. */
int app_unit_migrate(struct dctl *d, const deploy_instance *instance, struct host_words *notes,
                     struct chassis_error *err);
/* Names the command that ends a running migration of any service, as advice among the progress. */
void app_advise_on_migration(struct dctl *d);
/* Waits for the end of a migration whose step was killed, if there is one. */
void app_unit_await_migration(struct dctl *d, const deploy_instance *instance);
/* Runs the command with our standard files, and returns its exit code. */
int app_unit_exec(struct dctl *d, const deploy_instance *instance, const deploy_command *command,
                  struct chassis_error *err);

/* --- launch.c --- */

/* The command `machine launch`. */
int app_launch(struct dctl *d, int argc, char **argv, struct chassis_error *err);
/* Prints a warning if the running program was started without a member among its trusted proxies. */
void app_warn_of_untrusted_members(struct dctl *d, const deploy_deployment *deployment);

/* --- observe.c: an instance of a folder, which has no admin pages --- */

/* Why its health check fails, and why it is not registered. NULL = all is well. */
const char *app_health_problem(struct dctl *d, const deploy_instance *instance);
const char *app_registration_problem(struct dctl *d, const deploy_instance *instance);

/* Zero at first. */
struct app_proxy {
    const char *socket;
    bool answers;
    uint64_t ended, stalled_s;
};
/* Once a second: adds what this machine's HAProxy has counted for the instance. */
void app_proxy_read(struct dctl *d, struct app_proxy *proxy, const deploy_instance *instance,
                    struct counts *counts);

/* --- log.c --- */

/* Adds the last warnings and errors of the unit, or its last lines if it has none. */
void app_log_add(struct dctl *d, const char *unit, deploy_result *result);
/* The same lines of a log in JSON or plain text. */
void app_log_select(struct dctl *d, const char *log, char ***lines, size_t *n);

/* Adds the same lines of the end of a file. */
void app_log_select_file(struct dctl *d, const char *path, char ***lines, size_t *n);
/* Copies a file to the journal. False if it is empty, or the journal has not taken it. */
bool app_log_copy_to_journal(struct dctl *d, const char *path, const char *identifier);

/* --- packages.c --- */

/* Fails unless the machine has the libraries that the program was built with, or later ones. */
int app_packages_check(struct dctl *d, const struct release_contents *contents,
                       struct chassis_error *err);
/* Adds the release's packages of which the machine has a later version. */
void app_packages_outdated(struct dctl *d, const struct release_contents *contents,
                           deploy_report *report);

/* --- certificate.c --- */

/* Has Blueprint sign one, unless the service has a certificate that can be used. */
int app_certificate_ensure(struct dctl *d, const char *service, struct chassis_error *err);
/* A new one in any case. */
int app_certificate_issue(struct dctl *d, const char *service, struct chassis_error *err);

/* --- prepare.c --- */

/* Verifies the blobs, and unpacks the release unless it is there. */
int app_unpack(struct dctl *d, const deploy_deployment *deployment, struct chassis_error *err);
/* Verifies the unpacked release, and unpacks it again from the blobs if it is damaged. Until that
 * has succeeded, the deployment's unit does not start. It does not need app_lock. */
int app_repair(struct dctl *d, const deploy_deployment *deployment, struct chassis_error *err);
/* The migrations of one unpacked release that another lacks, with commas; NULL if there are none, or if
 * a release is damaged. */
const char *app_migrations_beyond(struct dctl *d, const deploy_instance *one,
                                  const deploy_instance *other);
/* Changes nothing, and needs no lock. */
int app_inspect(struct dctl *d, const deploy_deployment *deployment, deploy_report **ret_report,
                struct chassis_error *err);

/* --- detach.c --- */

#define APP_STEPS "/run/draft/steps"

/* Runs `dctl WORDS… --foreground` in a unit, with this input. Returns as a command. */
int app_detach(struct dctl *d, const char *service, const char *const *words, const char *input,
               struct chassis_error *err);
/* For the command that systemd runs after that step: whether the step has ended by itself, and
 * the report to the process that waits for it. */
bool app_step_has_exited(void);
void app_note_exit(struct dctl *d, const char *folder);

/* --- watch.c: the two instances during a trial --- */

struct app_watch {
    const deploy_instance *old; /* NULL if none runs beside the new one */
    deploy_instance *new;
    bool offline;   /* unless the old one was registered, the new one need not reach Blueprint */
    bool continued; /* the new one has run for a while */
    bool ready_is_enough; /* there is no gate */
    bool switched;        /* a return is committed, and only its errors are wanted */
    bool allow_worse;     /* the gate's verdict on calls and events is a warning */
    /* Set by app_watch_prepare. */
    bool registered;                    /* the old one was, so the new one must be too */
    const struct counts *life, *recent; /* as in struct gate_input */
    const char *migrations; /* that only the new one has; in a return, that it lacks. NULL = none */
    /* Results. */
    const char *summary;
    uint64_t ready_ns; /* when it became ready, on the monotonic clock; 0 = never */
    char **details;    /* the problems of /readyz after a failure, and the gate's remarks */
    size_t n_details;
    bool two_writers; /* it has failed because app_needs_single_writer has become true */
    bool has_errors;  /* it has passed although its log should be shown */
};

/* Before the migrations of `next`: notes how `good` works. It takes up to 10 s. */
void app_watch_before_migration(struct dctl *d, const deploy_instance *good,
                                const deploy_instance *next);
/* While `good`, which may be NULL, still runs. */
void app_watch_prepare(struct dctl *d, struct app_watch *w, const deploy_instance *good);
/* Waits until the new instance is ready, and watches it. False if it has failed. */
bool app_watch(struct dctl *d, struct app_watch *w);

#endif
