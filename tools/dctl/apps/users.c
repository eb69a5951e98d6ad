#include "users.h"

#include <errno.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "apps.h"
#include "host/files.h"
#include "host/run.h"
#include "host/words.h"
#include "release/release.h"

enum { USER_NAME_MAX = 31, HASH_DIGITS = 10 }; /* the limit is that of systemd-sysusers */

const char *app_own_user_name(struct dctl *d, const char *service)
{
    const size_t room = USER_NAME_MAX - strlen(APP_USER "-");
    size_t plain = strspn(service, "abcdefghijklmnopqrstuvwxyz0123456789_-");
    if (plain <= room && service[plain] == '\0') {
        return DEPLOY_TEXT(d, APP_USER "-%s", service);
    }
    size_t kept = plain < room - HASH_DIGITS - 1 ? plain : room - HASH_DIGITS - 1;
    return DEPLOY_TEXT(d, APP_USER "_%.*s-%.*s", (int)kept, service, HASH_DIGITS,
                       release_hash(d, chassis_view_str(service)));
}

const char *app_user_name(struct dctl *d, const deploy_deployment *p)
{
    return p->isolate ? app_own_user_name(d, p->service) : APP_USER;
}

int app_create_user(struct dctl *d, const char *service, struct chassis_error *err)
{
    const char *user = app_own_user_name(d, service);
    if (getpwnam(user) != NULL) {
        return 0;
    }
    const char *line = DEPLOY_TEXT(d, "u %s - - " APP_FOLDERS, user);
    struct host_run run = {.argv = (const char *[]){"systemd-sysusers", "--inline", line, NULL}};
    struct chassis_error why = {0};
    if (host_run(d, &run, &why) == 0) {
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "cannot create the user %s: run 'useradd --system --user-group %s' while "
        "/etc is writable, or set isolate: false (%s)",
        user, user, chassis_error_text(&why));
}

int app_share(const char *path, const char *user, struct chassis_error *err)
{
    const struct passwd *entry = getpwnam(user);
    struct stat st;
    if (entry == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "there is no user '%s': install the package dctl", user);
    }
    if ((stat(path, &st) == 0 && st.st_gid == entry->pw_gid) ||
        chown(path, (uid_t)-1, entry->pw_gid) == 0) {
        return 0;
    }
    return chassis_error_code(err, -errno, "give '%s' to the group %s", path, user);
}

/* Closes the files of 0.7.0, which only their folder has protected. */
static int close_public_files(struct dctl *d, struct chassis_error *err)
{
    struct host_words names = {0};
    CHASSIS_TRY(host_list_folder(d, APP_RUN, &names, err));
    for (size_t i = 0; i < names.n; i++) {
        const char *path = DEPLOY_TEXT(d, APP_RUN "/%s", names.items[i]);
        struct stat st;
        if (stat(path, &st) != 0 || !S_ISREG(st.st_mode) || (st.st_mode & S_IROTH) == 0) {
            continue;
        }
        CHASSIS_TRY(app_share(path, APP_USER, err));
        if (chmod(path, 0640) != 0) {
            return chassis_error_code(err, -errno, "change the mode of '%s'", path);
        }
    }
    return 0;
}

int app_make_run_folder(struct dctl *d, const char *user, struct chassis_error *err)
{
    struct stat st;
    CHASSIS_TRY(host_make_folder(d, APP_RUN, 0750, err));
    CHASSIS_TRY(app_share(APP_RUN, APP_USER, err));
    if (strcmp(user, APP_USER) == 0 || (stat(APP_RUN, &st) == 0 && (st.st_mode & S_IXOTH) != 0)) {
        return 0;
    }
    CHASSIS_TRY(close_public_files(d, err));
    return chmod(APP_RUN, 0751) == 0
               ? 0
               : chassis_error_code(err, -errno, "change the mode of '" APP_RUN "'");
}

/* The file gets its group before its name, because the service may start at any moment. */
int app_write_private(struct dctl *d, const char *path, const char *text, const char *user,
                      struct chassis_error *err)
{
    const char *part = DEPLOY_TEXT(d, "%s.part", path);
    CHASSIS_TRY(host_write(part, chassis_view_str(text), 0640, false, err));
    CHASSIS_TRY(app_share(part, user, err));
    return rename(part, path) == 0 ? 0 : chassis_error_code(err, -errno, "rename '%s'", part);
}
