/* The steps of dctl release: build, check, pack. See build.h. */
#include "build.h"

#include <stdlib.h>
#include <time.h>

#include "base/view.h"
#include "cmake.h"
#include "debug.h"
#include "folder.h"
#include "layout.h"
#include "member/member.h"
#include "pack.h"

/* One service, with a target for each architecture. */
struct plan {
    struct release_target targets[RELEASE_IMAGES_MAX];
    size_t n_targets;
};

static int find_builds(struct dctl *d, const struct release_request *request,
                       struct host_words *builds, struct chassis_error *err)
{
    for (const char *const *one = request->builds; one != NULL && *one != NULL; one++) {
        host_words_add(d, builds, *one);
    }
    if (builds->n > RELEASE_IMAGES_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "there are too many --from");
    }
    if (builds->n != 0) {
        return 0;
    }
    bool cross =
        request->architecture != NULL && strcmp(request->architecture, release_architecture()) != 0;
    int rc = 0;
    for (int i = 0; rc == 0 && i < (cross ? 2 : 1); i++) {
        const char *build = NULL;
        rc = release_cmake_build(d, request, i == 1, &build, err);
        host_words_add(d, builds, build);
    }
    return rc;
}

static int by_architecture(const void *a, const void *b)
{
    return strcmp(((const struct release_target *)a)->elf.architecture,
                  ((const struct release_target *)b)->elf.architecture);
}

/* The contract is read from one image, so all must have the same. */
static int check_targets(struct dctl *d, const struct plan *plan, struct chassis_error *err)
{
    for (size_t i = 1; i < plan->n_targets; i++) {
        const struct release_target *a = &plan->targets[i - 1], *b = &plan->targets[i];
        struct release_changes changes = {0};
        if (by_architecture(a, b) == 0) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "two builds of %s are for %s: check the toolchain", a->name,
                                     a->elf.architecture);
        }
        int rc = release_compare(d, &a->contract, &b->contract, NULL, &changes, err);
        if (rc != 0) {
            return rc;
        }
        if (strcmp(a->version, b->version) != 0 || changes.n != 0 ||
            changes.new_migrations[0] != NULL) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "the builds of %s for %s and %s differ in their version, "
                                     "contract or migrations: build both from the same sources",
                                     a->name, a->elf.architecture, b->elf.architecture);
        }
    }
    return 0;
}

static int read_plan(struct dctl *d, const struct host_words *builds, const char *name,
                     const char *work, struct plan *plan, struct chassis_error *err)
{
    for (; plan->n_targets < builds->n; plan->n_targets++) {
        int rc = release_target_read(d, builds->items[plan->n_targets], name, work,
                                     &plan->targets[plan->n_targets], err);
        if (rc != 0) {
            return rc;
        }
    }
    qsort(plan->targets, plan->n_targets, sizeof *plan->targets, by_architecture);
    return check_targets(d, plan, err);
}

static int check_contract(struct dctl *d, const struct release_request *request,
                          const struct release_layout *running, const struct release_target *next,
                          struct release_changes *ret_changes, struct chassis_error *err)
{
    static const char *no_migrations[1];
    const struct release *before = release_find(running, next->name, NULL);
    struct release_contents contents = {0};
    if (before == NULL) {
        *ret_changes =
            (struct release_changes){.summary = "a new service", .new_migrations = no_migrations};
        return 0;
    }
    int rc = release_contents_read(d, before, &before->images[0], &contents, err);
    return rc != 0 ? rc
                   : release_compare(d, &contents.contract, &next->contract, request->allowed,
                                     ret_changes, err);
}

/* NULL if git fails, as it does outside a repository. */
static const char *ask_git(struct dctl *d, const char *const *argv)
{
    struct chassis_error ignored = {0};
    struct host_run run = {.argv = argv};
    return host_run(d, &run, &ignored) == 0 ? run.printed : NULL;
}

/* The date is that of the commit, so that a second build of it has the same digests too. */
static void find_commit(struct release_packer *p, const char *project)
{
    struct dctl *d = p->d;
    const char *head = ask_git(d, RELEASE_WORDS("git", "-C", project, "log", "-1",
                                                "--no-show-signature", "--format=%H %ct"));
    const char *changed = ask_git(d, RELEASE_WORDS("git", "-C", project, "status", "--porcelain"));
    const char *epoch = getenv("SOURCE_DATE_EPOCH"), *space = head ? strchr(head, ' ') : NULL;
    if (space != NULL && changed != NULL && space - head == 40) {
        p->commit = RELEASE_TEXT(d, "%.40s%s", head, changed[0] != '\0' ? "-dirty" : "");
        epoch = epoch == NULL && changed[0] == '\0' ? space + 1 : epoch;
    }
    uint64_t seconds = (uint64_t)time(NULL);
    chassis_view_decimal(chassis_view_str(epoch), UINT32_MAX, &seconds);
    char text[32];
    struct tm fields;
    time_t when = (time_t)seconds;
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&when, &fields));
    p->created = chassis_arena_strdup(&d->arena, text);
}

/* If only some services were named, the others keep their releases. */
static int commit(struct release_packer *p, const struct release_request *request,
                  const struct host_words *names, const struct release_results *results,
                  struct chassis_error *err)
{
    bool partial = request->services != NULL && request->services[0] != NULL;
    struct release *all =
        chassis_arena_alloc(&p->d->arena, (results->n + p->before.n_releases) * sizeof *all);
    size_t n = 0;
    for (; n < results->n; n++) {
        all[n] = results->items[n].release;
    }
    for (size_t i = 0; partial && i < p->before.n_releases; i++) {
        if (!host_words_have(names, p->before.releases[i].service)) {
            all[n++] = p->before.releases[i];
        }
    }
    return release_packer_commit(p, all, n, err);
}

static int make_with(struct release_packer *p, const struct release_request *request,
                     struct host_words builds, struct host_words names,
                     const struct release_folders *folders, const struct release_layout *running,
                     struct release_results *results, struct chassis_error *err)
{
    struct dctl *d = p->d;
    int rc = 0;
    struct plan *plans = chassis_arena_zalloc(&d->arena, (names.n + 1) * sizeof *plans);
    results->items =
        chassis_arena_zalloc(&d->arena, (names.n + folders->n) * sizeof *results->items);
    results->n = names.n;
    for (size_t i = 0; rc == 0 && i < names.n; i++) {
        struct release_result *r = &results->items[i];
        r->release.service = names.items[i];
        rc = read_plan(d, &builds, names.items[i], p->work, &plans[i], err);
        if (rc == 0 && running != NULL) {
            rc = check_contract(d, request, running, plans[i].targets, &r->changes, err);
        }
        results->refused |= r->changes.n_breaking != 0;
    }
    if (rc != 0 || results->refused) {
        return rc;
    }
    find_commit(p, request->project);
    for (size_t i = 0; i < names.n; i++) {
        struct release_result *r = &results->items[i];
        rc = release_pack(p, plans[i].targets, plans[i].n_targets, &r->release, r->new_bytes, err);
        if (rc != 0) {
            chassis_error_wrap(err, "pack %s", names.items[i]);
            return rc;
        }
        for (size_t k = 0; k < plans[i].n_targets; k++) {
            struct chassis_error why = {0};
            if (release_keep_debug(p, &plans[i].targets[k], &why) != 0) {
                dctl_printf(d->err, "warning: crashes of %s will show no lines: %s\n",
                            names.items[i], chassis_error_text(&why));
            }
        }
    }
    for (size_t i = 0; i < folders->n; i++) {
        if (release_folder_pack(p, &folders->items[i], &results->items[results->n++], err) != 0) {
            return chassis_error_wrap(err, "pack %s", folders->items[i].service);
        }
        host_words_add(d, &names, folders->items[i].service);
    }
    return commit(p, request, &names, results, err);
}

int release_make(struct dctl *d, const struct release_request *request,
                 struct release_results *ret_results, struct chassis_error *err)
{
    struct release_layout running = {0};
    struct release_results results = {0};
    struct host_words builds = {0}, names = {0};
    struct release_packer packer;
    bool checks = request->check_against != NULL;
    int rc = checks ? release_layout_open(d, request->check_against, &running, err) : 0;
    if (rc != 0) {
        return rc;
    }
    struct release_folders folders = {0};
    CHASSIS_TRY(release_folders_build(d, request, &folders, err));
    if (folders.needs_cmake) {
        struct release_request rest = *request;
        rest.services = folders.others.items;
        CHASSIS_TRY(find_builds(d, &rest, &builds, err));
        CHASSIS_TRY(release_select(d, &rest, builds.items[0], &names, err));
    }
    rc = release_packer_open(d, request->folder, &packer, err);
    if (rc != 0) {
        return rc;
    }
    rc = make_with(&packer, request, builds, names, &folders, checks ? &running : NULL, &results,
                   err);
    release_packer_close(&packer);
    if (rc == 0) {
        *ret_results = results;
    }
    return rc;
}
