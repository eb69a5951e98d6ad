#include "outside.h"

#include <fnmatch.h>

#include "apps/data.h"
#include "apps/restored.h"
#include "apps/servers.h"

/* Many programs put only settings into a dot folder, so that is no finding. */
static void note_data_in_tmp(struct dctl *d, struct archive *a, const deploy_instance *instance)
{
    const char *service = instance->deployment->service;
    bool is_database;
    const char *file = app_find_data_in_tmp(d, instance, &is_database);
    if (file != NULL) {
        archive_note(d, a, is_database ? ARCHIVE_WARNING : ARCHIVE_LACKS, service,
                     MACHINE_TEXT(d,
                                  "%.200s, which is outside the data directory of %s, and is "
                                  "deleted at its next stop",
                                  file, service));
    }
}

void outside_note_databases(struct dctl *d, struct archive *a, const deploy_instance *instance)
{
    const deploy_deployment *p = instance->deployment;
    const char *inside = MACHINE_TEXT(d, "sqlite:*%s/*", app_path(d, p->service, "data"));
    for (const struct deploy_key *key = app_read_keys(d, p); key->variable != NULL; key++) {
        if (fnmatch("sqlite:@(/|../)*", key->value, FNM_EXTMATCH) == 0 &&
            fnmatch(inside, key->value, 0) != 0) {
            archive_note(d, a, ARCHIVE_WARNING, p->service,
                         MACHINE_TEXT(d, "%s, which is outside the data directory of %s",
                                      key->value, p->service));
        }
    }
    note_data_in_tmp(d, a, instance);
    struct host_words servers = app_find_servers_without_dump(d, instance);
    for (size_t i = 0; i < servers.n; i++) {
        archive_note(d, a, ARCHIVE_LACKS, p->service,
                     MACHINE_TEXT(d, "the %s database of %s: its server needs a backup of its own",
                                  servers.items[i], p->service));
    }
}
