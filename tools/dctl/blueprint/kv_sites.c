/* The warning about a record of site/ or site-class/ that reaches no site. */
#include <string.h>

#include "cli/connect.h"
#include "draft/site/v1/sites.chassis.h"
#include "kv.h"

enum { ASK_MS = 3000 };

/* NAME of a key PREFIX NAME/…; else NULL. */
static char *name_in(struct dctl *d, const char *key, const char *prefix)
{
    size_t n = strlen(prefix);
    const char *end = strncmp(key, prefix, n) == 0 ? strchr(key + n, '/') : NULL;
    return end != NULL ? chassis_arena_strndup(&d->arena, key + n, (size_t)(end - key) - n) : NULL;
}

static void check_class(struct dctl *d, const Draft__Site__V1__ListClassesResponse *all,
                        const char *name, const char *kind)
{
    const char *why = "does not exist";
    for (size_t i = 0; i < all->n_classes; i++) {
        if (strcmp(all->classes[i]->name, name) != 0) {
            continue;
        }
        why = "does not copy its type";
        for (size_t k = 0; k < all->classes[i]->n_kinds; k++) {
            if (strcmp(all->classes[i]->kinds[k], kind) == 0) {
                return;
            }
        }
    }
    dctl_printf(d->err, "dctl: no site gets this record: class '%s' %s\n", name, why);
}

/* A platform without classes may use these keys for something else. */
void dctl_kv_check_site_record(struct dctl *d, const char *key, const char *kind)
{
    const Draft__Site__V1__ListClassesRequest list = DRAFT__SITE__V1__LIST_CLASSES_REQUEST__INIT;
    Draft__Site__V1__GetRequest get = DRAFT__SITE__V1__GET_REQUEST__INIT;
    Draft__Site__V1__ListClassesResponse *all;
    Draft__Site__V1__GetResponse *res;
    struct chassis_error err = {0};
    const char *class = name_in(d, key, "site-class/");
    get.name = name_in(d, key, "site/");
    if (class == NULL && get.name == NULL) {
        return;
    }
    d->timeout_ms = ASK_MS;
    if (dctl_client_switch(d, "catalyst", &err) != 0 ||
        DCTL_READ(d, sites_list_classes, &list, &all, &err) != 0 || all->n_classes == 0) {
        return;
    }
    if (class != NULL) {
        check_class(d, all, class, kind);
    } else if (DCTL_READ(d, sites_get, &get, &res, &err) == 0) {
        check_class(d, all, res->site->class_, kind);
    } else if (err.code == CHASSIS_NOT_FOUND) {
        dctl_printf(d->err, "dctl: no site gets this record: site '%s' does not exist\n", get.name);
    }
}
