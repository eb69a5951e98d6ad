/* Where a configuration puts the databases and repositories of a service on the chassis. */
#include <fnmatch.h>
#include <strings.h>

#include "apps/apps.h"
#include "base/array.h"
#include "rollout.h"

#define SERVER "a database server" /* its URL may hold a password */

/* The variable of a store's key is PREFIX NAME SUFFIX. By default the store is NAME EXTENSION. */
static const struct store_kind {
    const char *prefix, *suffix, *scheme, *extension;
} kinds[] = {{"DRAFT_DATABASES_", "_URL", "sqlite:", ".sqlite"},
             {"DRAFT_REPOSITORIES_", "_PATH", "", ""}};

struct store {
    const struct store_kind *kind; /* NULL = the key is of no store */
    const char *variable, *default_name;
};

static struct store find_store(struct dctl *d, const char *variable)
{
    for (const struct store_kind *k = kinds; k != kinds + ARRAY_LEN(kinds); k++) {
        if (fnmatch(DEPLOY_TEXT(d, "%s?*%s", k->prefix, k->suffix), variable, 0) == 0) {
            const char *name = dctl_lower(&d->arena, variable + strlen(k->prefix));
            int len = (int)(strlen(name) - strlen(k->suffix));
            return (struct store){k, variable, DEPLOY_TEXT(d, "%.*s%s", len, name, k->extension)};
        }
    }
    return (struct store){0};
}

static const struct deploy_key *read_keys(struct dctl *d, const deploy_deployment *p)
{
    static const struct deploy_key none;
    const struct deploy_key *keys = &none;
    (void)deploy_keys_read(d, p->config, p->service, &keys, &(struct chassis_error){0});
    return keys;
}

static const char *skip_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : text;
}

/* Returns SERVER, ":memory:", or a path, which is relative if it lies in the data directory. */
static const char *locate_store(struct dctl *d, const struct store *s, const deploy_deployment *p)
{
    const char *value = deploy_key_value(read_keys(d, p), s->variable);
    if (value == NULL || value[0] == '\0') {
        return s->default_name;
    }
    if (strncmp(value, s->kind->scheme, strlen(s->kind->scheme)) != 0) {
        return SERVER;
    }
    const char *path = skip_prefix(value + strlen(s->kind->scheme), "//");
    path =
        skip_prefix(skip_prefix(path, DEPLOY_TEXT(d, APP_FOLDERS "/%s/data/", p->service)), "./");
    return chassis_arena_strndup(&d->arena, path, strcspn(path, "?"));
}

/* A store that had no key may be new to the program. So its file must be there. */
static bool has_data_at(struct dctl *d, const deploy_report *report, const struct store *s,
                        const char *location)
{
    if (strcmp(location, s->default_name) != 0) {
        return strcmp(location, ":memory:") != 0;
    }
    for (size_t i = 0; i < report->n_data_names; i++) {
        if (strcasecmp(deploy_replace(d, report->data_names[i], "-", "_"), location) == 0) {
            return true;
        }
    }
    return false;
}

static int compare_stores(struct dctl *d, const deploy_report *report, const deploy_deployment *old,
                          const deploy_deployment *new, const struct deploy_key *keys,
                          struct chassis_error *err)
{
    for (; keys->variable != NULL; keys++) {
        const struct store s = find_store(d, keys->variable);
        if (s.kind == NULL) {
            continue;
        }
        const char *from = locate_store(d, &s, old), *to = locate_store(d, &s, new);
        if (strcmp(from, to) != 0 && has_data_at(d, report, &s, from)) {
            const char *key = dctl_lower(&d->arena, s.variable + strlen("DRAFT_"));
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s has its data in %.100s, and would use %.100s instead: "
                                     "correct %s in its configuration, or give --leave-data",
                                     new->service, from, to, deploy_replace(d, key, "_", "."));
        }
    }
    return 0;
}

/* The instance that runs, or that ran last. NULL if there is none. */
static const deploy_instance *find_last_instance(const deploy_report *report)
{
    if (report == NULL) {
        return NULL;
    }
    const deploy_state *state = report->state;
    return state->good == NULL && state->n_kept != 0 ? state->kept[0] : state->good;
}

int deploy_check_databases(struct dctl *d, const deploy_deployment *new,
                           const deploy_report *report, struct chassis_error *err)
{
    const deploy_instance *last = find_last_instance(report);
    if (last == NULL || new->program != NULL) {
        return 0;
    }
    const deploy_deployment *old = last->deployment;
    CHASSIS_TRY(compare_stores(d, report, old, new, read_keys(d, old), err));
    return compare_stores(d, report, old, new, read_keys(d, new), err);
}

static bool predict_sqlite(const struct deploy_rollout *r, const struct release_contents *contents)
{
    struct dctl *d = r->run->d;
    bool has_engine = false, has_url = false, has_file = false;
    for (size_t i = 0; i < r->targets.n; i++) { /* a machine's variables may set the URL too */
        const deploy_instance *last = find_last_instance(r->targets.items[i].report);
        if (last != NULL && last->database &&
            strcmp(last->deployment->config, r->deployment->config) == 0) {
            return last->sqlite;
        }
    }
    for (size_t i = 0; i < contents->n_files; i++) {
        has_engine |= fnmatch("*/sql-sqlite.so", contents->files[i].path, 0) == 0;
    }
    for (const struct deploy_key *key = read_keys(d, r->deployment); key->variable != NULL; key++) {
        if (fnmatch("DRAFT_DATABASES_*_URL", key->variable, 0) == 0) {
            has_url = true;
            has_file |= fnmatch("sqlite:[!:]*", key->value, 0) == 0;
        }
    }
    return has_engine && (has_file || !has_url);
}

deploy_instance *deploy_predict_data(const struct deploy_rollout *r,
                                     const struct release_contents *contents)
{
    deploy_instance *instance = DEPLOY_NEW(r->run->d, instance);
    instance->repository = contents->repository && !contents->replicated;
    instance->sqlite = predict_sqlite(r, contents);
    return instance;
}
