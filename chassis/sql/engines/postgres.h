/* The engine sql-postgres.so, from inside. */
#ifndef CHASSIS_SQL_ENGINES_POSTGRES_H
#define CHASSIS_SQL_ENGINES_POSTGRES_H

#include <libpq-fe.h>

#include "sql/engine.h"
#include "sql/engines/prepared.h"

struct errand;

struct sql_connection {
    struct errand *connecting; /* NULL once it is over */
    PGconn *pg;
    bool broken;
    bool direct; /* no pooler stands between: prepared statements stay with this connection */
    struct chassis_table prepared;
    unsigned n_prepared; /* ever */
};

/* postgres_errand.c. libpq can limit neither the lookup of a name nor a request to cancel, and it
 * tries further hosts in time only when it may block. So each of these gets a thread, which nobody
 * has to wait for. */
int errand_connect(const struct sql_address *address, struct errand **ret_errand,
                   struct chassis_error *err);
struct errand *errand_cancel(PGconn *pg); /* NULL if too many are under way */
bool errand_wait(struct errand *errand, int ms);
/* Of a finished errand_connect. The caller owns it; it may have failed. */
PGconn *errand_take(struct errand *errand);
void errand_release(struct errand *errand); /* NULL is fine */

/* postgres_values.c */
struct parameters {
    int n;
    Oid *types;
    const char **values;
    int *lengths, *formats;
};
void parameters_init(struct parameters *p, const struct chassis_sql_query *query,
                     struct chassis_arena *arena);
int result_take_rows(const PGresult *result, struct sql_rows *rows);
int result_status(const PGresult *result);

#endif
