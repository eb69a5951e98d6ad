/* The engine sql-postgres.so, from inside. */
#ifndef CHASSIS_SQL_ENGINES_POSTGRES_H
#define CHASSIS_SQL_ENGINES_POSTGRES_H

#include <libpq-fe.h>

#include "sql/engine.h"
#include "sql/engines/prepared.h"

struct job;

struct sql_connection {
    struct job *connecting; /* NULL once it is over */
    PGconn *pg;
    bool broken;
    bool direct; /* no pooler stands between: prepared statements stay with this connection */
    struct chassis_table prepared;
    unsigned n_prepared; /* ever */
};

/* postgres_job.c. libpq can limit neither the lookup of a name nor a request to cancel, and it
 * tries further hosts in time only when it may block. So each of these gets a thread, which nobody
 * has to wait for. */
int job_connect(const struct sql_address *address, struct job **ret_job, struct chassis_error *err);
struct job *job_cancel(PGconn *pg); /* NULL if too many are under way */
bool job_wait(struct job *job, int ms);
/* Of a finished job_connect. The caller owns it; it may have failed. */
PGconn *job_take(struct job *job);
void job_release(struct job *job); /* NULL is fine */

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
