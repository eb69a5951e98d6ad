/* The boot stages of chassis/sql. chassis_database sets them, so that other services link no SQL. */
#ifndef CHASSIS_RUNTIME_DATABASES_H
#define CHASSIS_RUNTIME_DATABASES_H

#include <chassis/chassis.h>

struct runtime_databases {
    int (*check)(struct chassis *c, struct chassis_buf *problems); /* of the keys, one per line */
    int (*open)(struct chassis *c, struct chassis_error *err);     /* and migrate */
    void (*close)(struct chassis *c);
    int (*start)(struct chassis *c, struct chassis_error *err); /* the work between the calls */
    void (*stop)(struct chassis *c);
    void (*free)(struct chassis *c);
    /* Under the test kit: the URL of an empty database that is this run's own. NULL = one in memory. */
    const char *(*test_url)(const char *name);
    const struct chassis_sql_migration *migrations; /* may be NULL */
    bool migrate_only;                              /* --migrate: the boot ends after `open` */
};

#endif
