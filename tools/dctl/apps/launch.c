/* dctl machine launch: within a unit, becomes a program that is not on the chassis. So neither its
 * variables nor its secrets appear in the unit. */
#include <ctype.h>
#include <errno.h>
#include <ifaddrs.h>
#include <limits.h>
#include <netdb.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/project.h"
#include "firewall.h"
#include "internal.h"
#include "release/files.h"

/* In the runtime folder of a program: its FORWARDED_ALLOW_IPS, unless it has a list of its own. */
#define PROXIES "proxies"

enum { NOT_FOUND = 127 }; /* as in a shell */

/* "api-key" becomes API_KEY, without the line end that `echo` adds. A binary one is only a file. */
static int export_secret(struct dctl *d, const char *name, struct chassis_error *err)
{
    const char *folder = getenv("CREDENTIALS_DIRECTORY");
    struct chassis_view bytes = {0};
    CHASSIS_TRY(release_read_file(d, DEPLOY_TEXT(d, "%s/%s", folder != NULL ? folder : "", name),
                                  &bytes, err));
    char *variable = DEPLOY_TEXT(d, "%s", name);
    for (char *c = variable; *c != '\0'; c++) {
        *c = isalnum((uint8_t)*c) ? (char)toupper((uint8_t)*c) : '_';
    }
    size_t len = bytes.len;
    while (len != 0 && (bytes.data[len - 1] == '\n' || bytes.data[len - 1] == '\r')) {
        len--;
    }
    if (strlen((const char *)bytes.data) == bytes.len) {
        setenv(variable, chassis_arena_strndup(&d->arena, (const char *)bytes.data, len), 1);
    }
    return 0;
}

/* The stored members are missing after a restore, and on a board. */
static void add_own_addresses(struct dctl *d, struct host_words *addresses)
{
    struct ifaddrs *all;
    if (getifaddrs(&all) != 0) {
        dctl_printf(d->err, "dctl: warning: cannot list this machine's addresses: %s\n",
                    strerror(errno));
        return;
    }
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        char text[NI_MAXHOST];
        int family = i->ifa_addr != NULL ? i->ifa_addr->sa_family : AF_UNSPEC;
        socklen_t len =
            family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
        if ((family == AF_INET || family == AF_INET6) &&
            getnameinfo(i->ifa_addr, len, text, sizeof text, NULL, 0, NI_NUMERICHOST) == 0 &&
            strchr(text, '%') == NULL) { /* a neighbour on another link may have the same address */
            host_words_add_once(d, addresses, DEPLOY_TEXT(d, "%s", text));
        }
    }
    freeifaddrs(all);
}

/* Lists the addresses from which a proxy calls. gunicorn and uvicorn ignore the headers X-Forwarded-*
 * of all others. */
static const char *list_proxy_addresses(struct dctl *d)
{
    struct host_words addresses = app_members_read(d);
    host_words_add_once(d, &addresses, "127.0.0.1");
    host_words_add_once(d, &addresses, "::1");
    add_own_addresses(d, &addresses);
    return host_words_join(d, &addresses, ",");
}

static const char *runtime_folder(struct dctl *d, const deploy_deployment *p)
{
    return DEPLOY_TEXT(d, "/run/" APP_UNIT_PREFIX "%s", app_unit_stem(d, p, APP_UNIT_SERVE));
}

void app_warn_of_untrusted_members(struct dctl *d, const deploy_deployment *p)
{
    char trusted[8192] = "";
    int fd = app_open_below(runtime_folder(d, p), PROXIES);
    if (fd < 0) {
        return;
    }
    (void)!read(fd, trusted, sizeof trusted - 1);
    close(fd);
    const struct host_words members = app_members_read(d);
    for (size_t i = 0; i < members.n; i++) {
        if (!machine_listed(trusted, members.items[i])) {
            dctl_printf(
                d->err,
                "dctl: warning: %s runs without the member %s in FORWARDED_ALLOW_IPS: if it "
                "uses that variable, run dctl deploy restart %s %s\n",
                p->service, members.items[i], p->environment, p->service);
            return;
        }
    }
}

static int set_environment(struct dctl *d, const deploy_deployment *p, const char *files,
                           struct chassis_error *err)
{
    const char *own = DEPLOY_TEXT(d, APP_FOLDERS "/%s", p->service);
    const char *bound = getenv("DRAFT_SERVICE_NETWORK_BIND_ADDRESS");
    setenv("PATH",
           DEPLOY_TEXT(d, "%s/.venv/bin:%s/venv/bin:%s/node_modules/.bin:" DCTL_SYSTEM_PATH, files,
                       files, files),
           1);
    setenv("HOST", bound != NULL ? bound : "127.0.0.1", 0);
    setenv("LANG", "C.UTF-8", 0);
    setenv("PYTHONUNBUFFERED", "1", 0);
    setenv("NODE_ENV", "production", 0);
    setenv("DRAFT_RELEASE_DIRECTORY", files, 1);
    setenv("DRAFT_SERVICE_DATA_DIRECTORY", DEPLOY_TEXT(d, "%s/data", own), 1);
    if (getenv("DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE") != NULL) { /* the machine's */
        setenv("DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE", DEPLOY_TEXT(d, "%s/tls/service.pem", own),
               1);
        setenv("DRAFT_SERVICE_NETWORK_TLS_KEY", DEPLOY_TEXT(d, "%s/tls/service.key", own), 1);
    }
    for (size_t i = 0; p->program != NULL && i < p->program->n_environment; i++) {
        const char *pair = p->program->environment[i];
        size_t len = strcspn(pair, "=");
        setenv(chassis_arena_strndup(&d->arena, pair, len), pair + len + (pair[len] == '='), 1);
    }
    for (size_t i = 0; i < p->n_secrets; i++) {
        CHASSIS_TRY(export_secret(d, p->secrets[i], err));
    }
    return 0;
}

/* Without a platform there is neither a runtime folder nor a member, so a failed write is no error. */
static void trust_proxies(struct dctl *d, const deploy_deployment *p, bool serves)
{
    if (getenv("FORWARDED_ALLOW_IPS") != NULL) {
        return;
    }
    const char *addresses = list_proxy_addresses(d);
    setenv("FORWARDED_ALLOW_IPS", addresses, 1);
    if (serves && p->program->check[0] != '\0') {
        (void)host_write(DEPLOY_TEXT(d, "%s/" PROXIES, runtime_folder(d, p)),
                         chassis_view_str(addresses), 0600, false, &(struct chassis_error){0});
    }
}

/* As execvp does, but a link to nothing ends the search: a virtual environment whose Python is missing
 * must not get another. NULL after an error. */
static const char *find_program(struct dctl *d, const char *name, struct chassis_error *err)
{
    const char *folders = strchr(name, '/') == NULL ? getenv("PATH") : NULL;
    for (char *rest = DEPLOY_TEXT(d, "%s", folders != NULL ? folders : "."); rest != NULL;) {
        const char *folder = strsep(&rest, ":");
        const char *path = name[0] == '/' ? name : DEPLOY_TEXT(d, "%s/%s", folder, name);
        char target[PATH_MAX] = "";
        if (access(path, X_OK) == 0) {
            return path;
        }
        if (readlink(path, target, sizeof target - 1) > 0) {
            name = DEPLOY_TEXT(d, "%s", target);
            break;
        }
    }
    chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                      "neither the release nor the machine has an executable '%s': install it",
                      name);
    return NULL;
}

/* The program, and the interpreter that its first line names. */
static int check_program(struct dctl *d, const char *name, struct chassis_error *err)
{
    char line[256] = "", interpreter[256], argument[256] = "-";
    const char *path = find_program(d, name, err);
    if (path == NULL) {
        return dctl_code_of(err);
    }
    FILE *f = fopen(path, "re");
    if (f != NULL) {
        (void)!fgets(line, sizeof line, f);
        fclose(f);
    }
    if (sscanf(line, "#!%255s %255s", interpreter, argument) < 1) {
        return 0;
    }
    if (strchr(line, '\r') != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' has the line ends of Windows: save it with LF", name);
    }
    bool by_env = strcmp(interpreter, "/usr/bin/env") == 0 && argument[0] != '-' &&
                  strchr(argument, '=') == NULL;
    return find_program(d, by_env ? argument : interpreter, err) != NULL ? 0 : dctl_code_of(err);
}

int app_launch(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct chassis_view json = {0};
    deploy_deployment *p;
    CHASSIS_TRY(release_read_file(d, argv[0], &json, err));
    CHASSIS_TRY(deploy_parse(d, json, &p, err));
    const char *files =
        DEPLOY_TEXT(d, "%s%s", app_release_folder(d, p), p->program != NULL ? RELEASE_APP : "");
    char **words = argv + 1;
    if (argc == 1) {
        if (p->program == NULL) {
            return dctl_usage(d, "the deployment has no command");
        }
        words = chassis_arena_zalloc(&d->arena, (p->program->n_command + 1) * sizeof *words);
        memcpy(words, p->program->command, p->program->n_command * sizeof *words);
    }
    if (p->program != NULL && chdir(files) != 0) {
        return chassis_error_code(err, -errno, "enter the release's folder '%s'", files);
    }
    CHASSIS_TRY(set_environment(d, p, files, err));
    if (dctl_flag(d, "check")) {
        if (access(".venv/pyvenv.cfg", F_OK) == 0 || access("venv/pyvenv.cfg", F_OK) == 0) {
            CHASSIS_TRY(check_program(d, "python3", err));
        }
        return check_program(d, words[0], err);
    }
    trust_proxies(d, p, argc == 1 && !dctl_flag(d, "migrate"));
    signal(SIGPIPE, SIG_DFL);
    if (dctl_flag(d, "migrate") && p->program != NULL) {
        execl("/bin/sh", "sh", "-ec", p->program->migrate, (char *)NULL);
        return chassis_error_code(err, -errno, "run /bin/sh");
    }
    execvp(words[0], words);
    dctl_printf(d->err, "dctl: cannot run '%s': %s\n", words[0], strerror(errno));
    return NOT_FOUND;
}
