/* Our side of the overload benchmark: a service with nothing switched on. BENCH_WORK in the
 * environment is a kind of work.h, or "sql". */
#include <stdlib.h>

#include <chassis/chassis.h>
#include <chassis/sql.h>

#include "bench.chassis.h"
#include "work.h"

static const char *kind;
static struct chassis_sql *db;

static void echo(struct chassis_call *call, const Draft__Bench__V1__Payload *req)
{
    struct chassis_error err = {0};
    if (db != NULL && chassis_sql_exec(db, CHASSIS_SQL("SELECT pg_sleep(0.01)"), &err) != 0) {
        chassis_call_fail(call, err.code, "%s", err.text);
    } else if (db == NULL && !work(kind, chassis_call_time_left_ns(call))) {
        chassis_call_fail(call, CHASSIS_DEADLINE_EXCEEDED, "no free connection");
    } else {
        bench_echo_reply(call, req);
    }
}

int main(int argc, char **argv)
{
    static const struct bench_handlers handlers = {.echo = echo};
    struct chassis *c = chassis_new("overload", argc, argv);
    const char *given = getenv("BENCH_WORK");
    kind = given != NULL ? given : "wait";
    db = strcmp(kind, "sql") == 0 ? chassis_database(c, "main") : NULL;
    chassis_with_rpc_handler(c, bench_service(&handlers, NULL));
    return chassis_run(c);
}
