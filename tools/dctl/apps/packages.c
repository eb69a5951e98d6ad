/* Compares the parts of a release with the Debian packages of this machine. */
#include "internal.h"

/* Lines of "NAME VERSION", with a line end before each. Empty without dpkg. */
static const char *installed_packages(struct dctl *d, const struct release_contents *c)
{
    const char **argv = chassis_arena_zalloc(&d->arena, (c->n_packages + 5) * sizeof *argv);
    argv[0] = "dpkg-query";
    argv[1] = "--show";
    argv[2] = "--showformat=\\n${db:Status-Status} ${Package} ${Version}";
    argv[3] = "--";
    for (size_t i = 0; i < c->n_packages; i++) {
        argv[4 + i] = c->packages[i].name;
    }
    struct host_run run = {.argv = argv, .printed = ""};
    (void)host_run(d, &run, &(struct chassis_error){0}); /* it fails if one is unknown */
    return run.printed;
}

/* NULL if it is not installed. */
static const char *version_of(struct dctl *d, const char *installed, const char *name)
{
    const char *key = DEPLOY_TEXT(d, "\ninstalled %s ", name), *at = strstr(installed, key);
    if (at == NULL) {
        return NULL;
    }
    at += strlen(key);
    return DEPLOY_TEXT(d, "%.*s", (int)strcspn(at, "\n"), at);
}

static bool is_older(struct dctl *d, const char *a, const char *b)
{
    struct host_run run = {.argv =
                               (const char *[]){"dpkg", "--compare-versions", a, "lt", b, NULL}};
    return strcmp(a, b) != 0 && host_run(d, &run, &(struct chassis_error){0}) == 0;
}

/* A revision of Debian rarely adds a function. The check of the configuration finds those. */
static const char *upstream_of(struct dctl *d, const char *version)
{
    const char *dash = strrchr(version, '-');
    return dash != NULL ? DEPLOY_TEXT(d, "%.*s", (int)(dash - version), version) : version;
}

static bool is_linked(const struct release_contents *c, const struct release_package *package)
{
    for (const struct release_file *f = c->files; f != c->files + c->n_files; f++) {
        if (f->package == package && f->library && f->layer == RELEASE_LIBRARIES) {
            return true;
        }
    }
    return false;
}

int app_packages_check(struct dctl *d, const struct release_contents *c, struct chassis_error *err)
{
    const char *installed = installed_packages(d, c), *lacking = NULL;
    for (const struct release_package *p = c->packages; p != c->packages + c->n_packages; p++) {
        const char *here = version_of(d, installed, p->name), *wanted = upstream_of(d, p->version);
        if (is_linked(c, p) && (here == NULL || is_older(d, upstream_of(d, here), wanted))) {
            lacking = DEPLOY_TEXT(d, "%s%s%s %s", lacking != NULL ? lacking : "",
                                  lacking != NULL ? ", " : "", p->name, wanted);
        }
    }
    return lacking == NULL
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "with libraries: machine, install these packages first: %s",
                                   lacking);
}

void app_packages_outdated(struct dctl *d, const struct release_contents *c, deploy_report *report)
{
    const char *installed = installed_packages(d, c);
    for (const struct release_package *p = c->packages; p != c->packages + c->n_packages; p++) {
        const char *here = version_of(d, installed, p->name);
        if (here != NULL && is_older(d, p->version, here)) {
            deploy_add_line(d, &report->outdated, &report->n_outdated,
                            DEPLOY_TEXT(d, "%s %s (%s)", p->name, p->version, here));
        }
    }
}
