/* The engine sql-postgres.so, from inside. */
#ifndef CHASSIS_SQL_ENGINES_POSTGRES_H
#define CHASSIS_SQL_ENGINES_POSTGRES_H

#include <libpq-fe.h>

#include "sql/engine.h"
#include "sql/engines/prepared.h"

/* Of the catalog pg_type. They never change. */
enum {
    OID_BOOL = 16,
    OID_BYTEA = 17,
    OID_INT8 = 20,
    OID_INT2 = 21,
    OID_INT4 = 23,
    OID_TEXT = 25,
    OID_FLOAT4 = 700,
    OID_FLOAT8 = 701,
    OID_TIMESTAMP = 1114,
    OID_TIMESTAMPTZ = 1184,
};

struct job;

struct sql_connection {
    struct job *connecting; /* NULL once it is over */
    PGconn *pg;
    bool broken;
    uint64_t looked_ns; /* when its socket was last read, or found to have nothing */
    bool direct; /* no pooler stands between: prepared statements stay with this connection */
    bool rounds_floats; /* by the server's setting, which we cannot change for a pooler's session */
    struct chassis_table prepared;
    unsigned n_prepared; /* ever */
    struct chassis_table
        chosen_types;  /* of struct prepared; each handle has the Oids and the text */
    bool unreplicated; /* in this exchange the server has stopped waiting for its standby */
    struct chassis_sql_violation violation; /* by the last failure */
    char last_words[128];                   /* why the server has closed it while it was idle */
};

/* postgres.c */
int postgres_run(struct sql_connection *c, const char *text, struct sql_limit *limit,
                 struct chassis_error *err);
/* The types that the values of a statement get. Those that are 0 in `types` are inferred. */
int postgres_describe(struct sql_connection *c, const struct chassis_sql_query *query,
                      const Oid *types, struct sql_limit *limit, Oid *ret_types,
                      struct chassis_error *err);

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
    const char *text; /* of the statement, as it is sent */
    int n;
    Oid *types;
    const char **values;
    int *lengths, *formats;
};
void parameters_init(struct parameters *p, const struct chassis_sql_query *query,
                     struct chassis_arena *arena);
int result_take_rows(const PGresult *result, struct sql_rows *rows);
int result_status(const PGresult *result);
struct chassis_sql_violation result_violation(const PGresult *result);

/* postgres_types.c. It sets the types of the numbers that the server would take for text. */
int types_choose(struct sql_connection *c, const struct chassis_sql_query *query,
                 struct parameters *p, struct sql_limit *limit, struct chassis_arena *arena,
                 struct chassis_error *err);
void types_forget(struct sql_connection *c);

#endif
