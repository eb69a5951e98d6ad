/* dctl deploy key and publish: a folder from which machines update themselves. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "deploy/environment.h"
#include "download.h"
#include "member/member.h"
#include "update.h"
#include "host/words.h"

struct publishing {
    struct chassis_auth_key *key;
    const char *folder; /* TO/ENVIRONMENT */
    struct release_layout layout;
    struct update next, last; /* last.number 0 = there is none */
    bool same_key;            /* has signed `last` */
    uint64_t copied;          /* bytes */
};

static int cmd_key(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *private = MACHINE_TEXT(d, "%s.key", argv[0]);
    const char *public = MACHINE_TEXT(d, "%s.pub", argv[0]);
    if (access(private, F_OK) == 0 || access(public, F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                 "'%s' exists, and machines may trust it: choose another name",
                                 access(private, F_OK) == 0 ? private : public);
    }
    struct chassis_buf pem = {0};
    int rc = signature_key_create(private, &pem, err);
    if (rc == 0) {
        rc = host_write(public, chassis_buf_view(&pem), 0644, false, err);
    }
    chassis_buf_fini(&pem);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "signing_key", private);
    dctl_add_text(&d->arena, map, "public_key", public);
    return dctl_print(d, map, NULL);
}

static int make_deployments(struct dctl *d, struct publishing *p,
                            const struct deploy_environment *e, struct chassis_error *err)
{
    const char *release = dctl_string(d, "release");
    if (e->n_services == 0) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "the environment %s has no service: add one to its `services` in %s", e->name, e->file);
    }
    if (e->n_services > UPDATE_SERVICES_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE, "an update has at most %d services",
                                 UPDATE_SERVICES_MAX);
    }
    if (release == NULL) {
        release = MACHINE_TEXT(d, "%s/dist", e->root);
        if (deploy_build(d, e, release, err) != 0) {
            return dctl_code_of(err);
        }
    }
    if (release_layout_open(d, release, &p->layout, err) != 0) {
        return dctl_code_of(err);
    }
    p->next.environment = e->name;
    for (size_t i = 0; i < e->n_services; i++) {
        if (e->services[i].machines != NULL) {
            return chassis_error_set(
                err, CHASSIS_CONFIG,
                "'%s' names machines, but every machine that follows '%s' gets "
                "all its services: make an environment for each group",
                e->services[i].settings->service, e->name);
        }
        if (deploy_make(d, &e->services[i], &p->layout, &p->next.deployments[i], err) != 0) {
            return dctl_code_of(err);
        }
        p->next.deployments[i]->leave_data = dctl_flag(d, "leave-data");
    }
    p->next.n_deployments = e->n_services;
    return 0;
}

/* The number continues from the folder's present update. With --number that one may be unreadable. */
static int read_last(struct dctl *d, struct publishing *p, struct chassis_error *err)
{
    const char *path = MACHINE_TEXT(d, "%s/" UPDATE_FILE, p->folder);
    struct download folder = {.d = d, .source = p->folder};
    struct chassis_buf file = {0};
    struct signature_key public;
    chassis_auth_key_public(p->key, public.bytes);
    int rc = download_file(&folder, UPDATE_FILE, UPDATE_BYTES_MAX, &file, err);
    if (rc == 0) {
        rc = update_read(d, chassis_buf_view(&file), &public, 1, &p->last, err);
        p->same_key = rc == 0;
    }
    if (rc == CHASSIS_UNAUTHENTICATED) {
        rc = update_read_unverified(d, chassis_buf_view(&file), &p->last, err);
    }
    chassis_buf_fini(&file);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND && !dctl_flag(d, "number")) {
        return chassis_error_wrap(err, "give --number, because '%s' cannot be read", path);
    }
    chassis_error_clear(err);
    if (rc == 0 && !p->same_key) {
        dctl_printf(d->err,
                    "dctl: this key has not signed update %" PRIu64 "; machines that lack its "
                    "public key will refuse the new one\n",
                    p->last.number);
    }
    return 0;
}

static bool has_blobs(struct dctl *d, const char *folder, const deploy_deployment *deployment)
{
    for (size_t i = 0; i < deployment->n_images; i++) {
        for (size_t k = 0; k < deployment->images[i]->n_blobs; k++) {
            if (release_blob_verify(d, folder, update_blob(deployment->images[i]->blobs[k]),
                                    &(struct chassis_error){0}) != 0) {
                return false;
            }
        }
    }
    return true;
}

/* Other limits of a trial are a change too: they may let a failed deployment pass. */
static bool is_same(struct dctl *d, const deploy_deployment *a, const deploy_deployment *b)
{
    return deploy_same(d, a, b) && a->overlap == b->overlap && a->watch_ms == b->watch_ms &&
           a->ready_within_ms == b->ready_within_ms && a->min_calls == b->min_calls &&
           a->allow_worse == b->allow_worse && a->leave_data == b->leave_data;
}

/* A folder with a damaged blob gets a new update, which repairs it. */
static bool is_unchanged(struct dctl *d, const struct publishing *p)
{
    bool same = p->same_key && p->last.n_deployments == p->next.n_deployments &&
                strcmp(p->last.environment, p->next.environment) == 0;
    for (size_t i = 0; same && i < p->next.n_deployments; i++) {
        same = is_same(d, p->last.deployments[i], p->next.deployments[i]) &&
               has_blobs(d, p->folder, p->last.deployments[i]);
    }
    return same;
}

static int read_contract(struct dctl *d, const char *folder, const deploy_deployment *deployment,
                         struct release_contract *ret_contract, struct chassis_error *err)
{
    struct release release;
    struct release_contents contents;
    if (release_open(d, folder, deployment->index, &release, err) != 0 ||
        release_contents_read(d, &release, &release.images[0], &contents, err) != 0) {
        return dctl_code_of(err);
    }
    *ret_contract = contents.contract;
    return 0;
}

/* Machines that are up to date run the last update, so its contract is the one to keep. */
static int check_contract(struct dctl *d, const struct publishing *p, const deploy_deployment *next,
                          struct chassis_error *err)
{
    const deploy_deployment *last = update_find(&p->last, next->service);
    struct release_contract before, after;
    struct release_changes changes;
    const char *allowed[DCTL_GIVEN_MAX + 1] = {0};
    if (last == NULL || strcmp(last->release, next->release) == 0) {
        return 0;
    }
    for (unsigned i = 0; i < DCTL_GIVEN_MAX; i++) {
        allowed[i] = dctl_repeated(d, "allow-breaking", i);
    }
    if (read_contract(d, p->folder, last, &before, err) != 0) {
        dctl_printf(d->err, "dctl: the contract of %s is not checked: %s\n", next->service,
                    chassis_error_text(err));
        chassis_error_clear(err);
        return 0;
    }
    if (read_contract(d, p->layout.folder, next, &after, err) != 0 ||
        release_compare(d, &before, &after, allowed, &changes, err) != 0) {
        return dctl_code_of(err);
    }
    release_changes_print(d->err, &changes);
    return changes.n_breaking == 0
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "%s has %s against update %" PRIu64 "; nothing was published",
                                   next->service, changes.summary, p->last.number);
}

static int copy_blobs(struct dctl *d, struct publishing *p, const deploy_deployment *deployment,
                      struct chassis_error *err)
{
    struct download layout = {.d = d, .source = p->layout.folder};
    for (size_t i = 0; i < deployment->n_images; i++) {
        const deploy_image *image = deployment->images[i];
        for (size_t k = 0; k < image->n_blobs; k++) {
            if (download_blob(&layout, p->folder, update_blob(image->blobs[k]), err) != 0) {
                return dctl_code_of(err);
            }
        }
    }
    p->copied += layout.received;
    return 0;
}

/* The blobs of the last update stay, because a machine may be in the middle of them. */
static void remove_old_blobs(struct dctl *d, const struct publishing *p)
{
    const char *blobs = MACHINE_TEXT(d, "%s/blobs/sha256", p->folder);
    struct host_words names = {0};
    (void)host_list_folder(d, blobs, &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.items[i];
        if (strspn(name, "0123456789abcdef") == RELEASE_DIGEST_DIGITS &&
            !update_has_blob(&p->next, name) && !update_has_blob(&p->last, name)) {
            unlink(MACHINE_TEXT(d, "%s/%s", blobs, name));
        }
    }
}

static void add_service(struct dctl *d, struct dctl_node *list, const deploy_deployment *deployment,
                        const char *change)
{
    struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
    dctl_add_text(&d->arena, row, "service", deployment->service);
    dctl_add_text(&d->arena, row, "release", deploy_release_name(d, deployment));
    dctl_add_text(&d->arena, row, "change", change);
}

static int print(struct dctl *d, const struct publishing *p)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a);
    bool is_new = p->next.number != p->last.number;
    dctl_add_text(a, map, "environment", p->next.environment);
    dctl_add_u64(a, map, "number", p->next.number);
    dctl_add_bool(a, map, "changed", is_new);
    dctl_add_text(a, map, "folder", p->folder);
    dctl_add_u64(a, map, "new_bytes", p->copied);
    struct dctl_node *list = dctl_add(map, "services", dctl_list(a));
    for (size_t i = 0; i < p->next.n_deployments; i++) {
        const deploy_deployment *next = p->next.deployments[i];
        const deploy_deployment *last = update_find(&p->last, next->service);
        add_service(d, list, next,
                    last == NULL                                ? "new"
                    : is_same(d, last, next)                    ? "none"
                    : strcmp(last->release, next->release) != 0 ? "release"
                                                                : "configuration");
    }
    for (size_t i = 0; i < p->last.n_deployments; i++) {
        if (update_find(&p->next, p->last.deployments[i]->service) == NULL) {
            add_service(d, list, p->last.deployments[i], "removed");
        }
    }
    if (d->format == DCTL_TABLE) {
        dctl_print_table(d, list, "SERVICE,RELEASE,CHANGE");
    }
    return is_new ? dctl_print_or(d, map, "update %" PRIu64 " written to %s; %.1f MB are new\n",
                                  p->next.number, p->folder, (double)p->copied / 1e6)
                  : dctl_print_or(d, map, "%s has this already, as update %" PRIu64 "\n", p->folder,
                                  p->next.number);
}

/* The signed file is replaced last, so the folder is complete at every instant. */
static int publish(struct dctl *d, struct publishing *p, struct chassis_error *err)
{
    if (read_last(d, p, err) != 0) {
        return dctl_code_of(err);
    }
    bool unchanged = !dctl_flag(d, "number") && is_unchanged(d, p);
    p->next.number = dctl_number(d, "number", p->last.number + !unchanged);
    if (unchanged) {
        return print(d, p);
    }
    if (p->next.number <= p->last.number || p->next.number > UPDATE_NUMBER_MAX) {
        return dctl_usage(d, "--number must be above %" PRIu64 " and below 2^53", p->last.number);
    }
    for (size_t i = 0; i < p->next.n_deployments; i++) {
        p->next.deployments[i]->number = p->next.number;
        if (check_contract(d, p, p->next.deployments[i], err) != 0) {
            return dctl_code_of(err);
        }
    }
    for (size_t i = 0; i < p->next.n_deployments; i++) {
        if (copy_blobs(d, p, p->next.deployments[i], err) != 0) {
            return dctl_code_of(err);
        }
    }
    const char *text = update_sign(d, &p->next, p->key, err);
    if (text == NULL || host_write(MACHINE_TEXT(d, "%s/" UPDATE_FILE, p->folder),
                                   chassis_view_str(text), 0644, false, err) != 0) {
        return dctl_code_of(err);
    }
    remove_old_blobs(d, p);
    if (p->last.number == 0 && !dctl_flag(d, "number")) {
        dctl_printf(d->err, "dctl: this is the folder's first update; if machines have had earlier "
                            "ones, give a higher --number\n");
    }
    return print(d, p);
}

static int publish_locked(struct dctl *d, struct publishing *p, const char *environment,
                          struct chassis_error *err)
{
    struct deploy_environment e;
    if (deploy_environment_load(d, dctl_string(d, "file"), environment, &e, err) != 0 ||
        make_deployments(d, p, &e, err) != 0) {
        return dctl_code_of(err);
    }
    p->folder = MACHINE_TEXT(d, "%s/%s", dctl_string(d, "to"), e.name);
    if (host_make_folder(d, p->folder, 0755, err) != 0) {
        return dctl_code_of(err);
    }
    int fd = open(p->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open '%s'", p->folder);
    }
    int rc = flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
                 ? chassis_error_set(err, CHASSIS_BUSY, "another dctl publishes to '%s'", p->folder)
                 : publish(d, p, err);
    close(fd);
    return rc;
}

static int cmd_publish(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *key = dctl_string(d, "signing-key"), *to = dctl_string(d, "to");
    struct publishing p = {0};
    if (key == NULL) {
        return dctl_usage(d, "deploy publish needs --signing-key FILE; dctl deploy key makes one");
    }
    if (to == NULL || to[0] == '\0' || download_is_url(to)) {
        return dctl_usage(d, "deploy publish needs --to, a folder on this machine");
    }
    if (signature_key_load(key, &p.key, err) != 0) {
        return dctl_code_of(err);
    }
    int rc = publish_locked(d, &p, argv[0], err);
    chassis_auth_key_close(p.key);
    return rc;
}

/* clang-format off */
static const struct dctl_option publish_options[] = {
    {"to", 0, DCTL_FILE, "DIRECTORY", "The update goes into its folder ENVIRONMENT.", NULL, false},
    {"signing-key", 0, DCTL_FILE, "FILE", "The private key of dctl deploy key.", NULL, false},
    {"release", 0, DCTL_FILE, "DIRECTORY", "Take this finished release, and build nothing.", NULL, false},
    {"number", 0, DCTL_NUMBER, "NUMBER", "The update's number (one above that in the folder).", NULL, false},
    {"allow-breaking", 0, DCTL_STRING, "NAME", "Permit this breaking change of a contract.", NULL, true},
    {"leave-data", 0, DCTL_FLAG, NULL, "Let the services start without the data that they had.", NULL, false},
    {"file", 'f', DCTL_FILE, "FILE", "The project's file (the nearest draft.yaml upward).", NULL, false},
    {0},
};

const struct dctl_command dctl_publish_commands[] = {
    {"deploy key", "NAME", "Make the pair of keys that signs updates.",
     "Writes NAME.key, which stays with you, and NAME.pub, which goes to the machines.",
     1, 1, NULL, cmd_key},
    {"deploy publish", "ENVIRONMENT", "Write a signed update, for machines that fetch it themselves.",
     "Serve the folder by any web server, or carry it on a disk. Whoever can read it can read the\n"
     "programs and their configuration. See dctl machine follow.",
     1, 1, publish_options, cmd_publish},
    {0},
};
/* clang-format on */
