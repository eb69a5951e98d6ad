/* The packages of an upgrade, and their way to the machines: see rolling.h. */
#include <errno.h>
#include <sys/stat.h>

#include "deployment/progress.h"
#include "release/release.h"
#include "rolling.h"
#include "host/words.h"

/* These names reach a shell's word splitting and apt's command line. */
struct rolling_package *rolling_package_parse(struct dctl *d, const char *file)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-.~_";
    size_t len = strlen(file);
    if (len < 5 || file[strspn(file, letters)] != '\0' || strcmp(file + len - 4, ".deb") != 0) {
        return NULL;
    }
    char *rest = DEPLOY_TEXT(d, "%.*s", (int)len - 4, file);
    struct rolling_package *p = chassis_arena_zalloc(&d->arena, sizeof *p);
    p->file = file;
    p->name = strsep(&rest, "_");
    p->version = strsep(&rest, "_");
    p->architecture = strsep(&rest, "_");
    return p->architecture != NULL && rest == NULL ? p : NULL;
}

const struct rolling_package *rolling_package_find(const struct rolling_package *list,
                                                   const char *name)
{
    while (list != NULL && strcmp(list->name, name) != 0) {
        list = list->next;
    }
    return list;
}

static const struct rolling_package *find_file(const struct rolling_package *list, const char *file)
{
    while (list != NULL && strcmp(list->file, file) != 0) {
        list = list->next;
    }
    return list;
}

/* The file's own name says nothing: people rename downloads. */
static int read_package(struct dctl *d, const char *path, struct rolling_package **list,
                        struct chassis_error *err)
{
    static const char format[] =
        "--showformat=${source:Package} ${Package}_${Version}_${Architecture}.deb";
    struct host_run run = {.argv =
                               (const char *[]){"dpkg-deb", "--show", format, "--", path, NULL}};
    struct release_blob blob;
    if (host_run(d, &run, err) != 0) {
        return chassis_error_wrap(err, "read '%s'", path);
    }
    if (strncmp(run.printed, "draft ", 6) != 0) {
        return 0;
    }
    struct rolling_package *p = rolling_package_parse(d, run.printed + 6);
    if (p == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%s' has a version with an epoch, which is not supported", path);
    }
    if (release_hash_file(d, path, &blob, err) != 0) {
        return dctl_code_of(err);
    }
    p->path = path;
    p->digest = blob.digest;
    p->next = *list;
    *list = p;
    return 0;
}

int rolling_packages_read(struct dctl *d, const char *folder, struct rolling_package **ret_list,
                          struct chassis_error *err)
{
    struct rolling_package *list = NULL;
    struct host_words names = {0};
    CHASSIS_TRY(host_list_folder(d, folder, &names, err));
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.items[i], *dot = strrchr(name, '.');
        if (name[0] != '.' && dot != NULL && strcmp(dot, ".deb") == 0) {
            CHASSIS_TRY(read_package(d, DEPLOY_TEXT(d, "%s/%s", folder, name), &list, err));
        }
    }
    if (list == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "'%s' has none of Draft's packages",
                                 folder);
    }
    *ret_list = list;
    return 0;
}

/* What one machine gets. */
struct staging {
    const char *plan;
    const char **paths; /* of the files that it lacks */
    size_t n_paths;
    bool changes;
};

/* False if the machine lacks the file and the folder does too. */
static bool provide(const struct rolling_machine *m, struct staging *s,
                    const struct rolling_package *folder, const char *file)
{
    const struct rolling_package *here = find_file(folder, file),
                                 *there = find_file(m->stored, file);
    if (here != NULL && (there == NULL || strcmp(here->digest, there->digest) != 0)) {
        s->paths[s->n_paths++] = here->path;
    }
    return here != NULL || there != NULL;
}

static int check_newer(struct dctl *d, const struct rolling_machine *m,
                       const struct rolling_package *installed, const char *version,
                       struct chassis_error *err)
{
    struct host_run run = {.argv = (const char *[]){"dpkg", "--compare-versions", version, "gt",
                                                    installed->version, NULL}};
    return host_run(d, &run, err) == 0
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "%s has %s %s, and %s is not newer; --undo is the way back from "
                                   "an unfinished upgrade",
                                   m->at.name, installed->name, installed->version, version);
}

/* A machine gets the packages that it has, and no others. A plan for the same version keeps its way
 * back, because the machine may have left it. */
static int make_plan(struct dctl *d, const struct rolling_machine *m,
                     const struct rolling_package *packages, const struct rolling_package *previous,
                     struct staging *s, struct chassis_error *err)
{
    const char *version = packages->version;
    bool continued = m->planned != NULL && strcmp(m->planned, version) == 0;
    size_t n = 0;
    for (const struct rolling_package *p = m->installed; p != NULL; p = p->next) {
        n++;
    }
    s->paths = chassis_arena_zalloc(&d->arena, 2 * n * sizeof *s->paths);
    s->plan = DEPLOY_TEXT(d, "format " ROLLING_PLAN_FORMAT "\nto %s\n", version);
    for (const struct rolling_package *p = m->installed; p != NULL; p = p->next) {
        const char *file = DEPLOY_TEXT(d, "%s_%s_%s.deb", p->name, version, p->architecture);
        const struct rolling_package *old =
            continued ? rolling_package_find(m->way_back, p->name) : NULL;
        bool provided = provide(m, s, packages, file);
        if (old == NULL && strcmp(p->version, version) == 0) {
            continue;
        }
        old = old != NULL ? old : p;
        if (check_newer(d, m, old, version, err) != 0) {
            return dctl_code_of(err);
        }
        if (!provided) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s has %s, and --packages lacks %s", m->at.name, p->name,
                                     file);
        }
        if (!provide(m, s, previous, old->file)) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "undoing the upgrade on %s would need %s: give --previous, a folder with "
                "the packages that run now",
                m->at.name, old->file);
        }
        s->plan = DEPLOY_TEXT(d, "%snew %s\nold %s\n", s->plan, file, old->file);
        s->changes = true;
    }
    return 0;
}

static int stage(struct rolling *r, struct rolling_machine *m, const struct staging *s,
                 struct chassis_error *err)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < s->n_paths; i++) {
        struct stat st;
        if (rolling_send(r, m, s->paths[i], err) != 0) {
            return dctl_code_of(err);
        }
        bytes += stat(s->paths[i], &st) == 0 ? (uint64_t)st.st_size : 0;
    }
    deploy_progress(r->d, "%s fetches what the packages depend on", m->at.name);
    if (rolling_step(r, m, "plan", s->plan, NULL, err) != 0) {
        return chassis_error_wrap(err, "nothing was installed");
    }
    if (bytes != 0) {
        rolling_say(r, "%s  sent %.1f MB\n", m->at.name, (double)bytes / 1e6);
    }
    return rolling_inspect(r, m, err);
}

int rolling_stage(struct rolling *r, struct rolling_package *packages,
                  struct rolling_package *previous, struct chassis_error *err)
{
    struct staging *all = chassis_arena_zalloc(&r->d->arena, r->n_machines * sizeof *all);
    bool changes = false;
    for (size_t i = 0; i < r->n_machines; i++) {
        if (make_plan(r->d, &r->machines[i], packages, previous, &all[i], err) != 0) {
            return dctl_code_of(err);
        }
        changes = changes || all[i].changes;
    }
    for (size_t i = 0; changes && i < r->n_machines; i++) {
        if (stage(r, &r->machines[i], &all[i], err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}
