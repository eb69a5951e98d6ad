/* examples/counter with a Get that answers, stops the service and goes on reading.
 * The name in the request says how it reads: by the "kit", or in a task of its own from the store of
 * "consensus", a "repository" or a "database". */
#include <base/assert.h>
#include <chassis/sql.h>
#include <poll.h>
#include <replica/service.h>
#include <stdatomic.h>

static void with_lingering_get(struct chassis *c, struct chassis_service service);
#define chassis_with_rpc_handler with_lingering_get
#include "../../examples/counter/main.c" /* NOLINT(bugprone-suspicious-include) */
#undef chassis_with_rpc_handler

enum { LINGER_MS = 500 }; /* a stop that waits for nobody takes less */

static struct chassis *process;
static struct chassis_sql *database;
static struct chassis_call *open_call;
static atomic_bool runner_stopped;

static bool asks_for(const char *name)
{
    const Examples__Counter__V1__GetRequest *req = chassis_call_request(open_call);
    return strcmp(req->name, name) == 0;
}

static void answer_and_stop(void)
{
    reply(open_call, &(struct count){.name = chassis_view_str("none")});
    chassis_stop(process);
    poll(NULL, 0, LINGER_MS);
}

static int linger(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    uint64_t rows = chassis_txn_count(txn, 0);
    answer_and_stop();
    CHASSIS_ASSERT(chassis_txn_count(txn, 0) == rows);
    return 0;
}

static int linger_in_sql(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    answer_and_stop();
    return chassis_sql_exec(txn, CHASSIS_SQL("CREATE TABLE late (n INTEGER)"), err);
}

static int read_by_kit(struct chassis_call *call, struct chassis_txn *txn,
                       struct chassis_error *err)
{
    int rc = linger(txn, NULL, err);
    CHASSIS_ASSERT(!atomic_load(&runner_stopped));
    return rc;
}

static void read_in_task(struct chassis_task *task)
{
    if (asks_for("consensus")) {
        replica_store_read(chassis_consensus(process), linger, NULL, NULL);
        return;
    }
    if (asks_for("database")) {
        struct chassis_error err = {0};
        CHASSIS_ASSERT(chassis_sql_transaction(database, linger_in_sql, NULL, &err) == 0);
        return;
    }
    struct chassis_txn *txn;
    int rc = chassis_store_begin(chassis_repository(process, "lmdb"), false, &txn, NULL);
    CHASSIS_ASSERT(rc == 0);
    linger(txn, NULL, NULL);
    chassis_txn_abort(txn);
}

static void lingering_get(struct chassis_call *call, const Examples__Counter__V1__GetRequest *req)
{
    static struct chassis_task task = {.run = read_in_task};
    open_call = call;
    if (asks_for("kit")) {
        replica_read(call, false, read_by_kit);
    } else {
        chassis_post(chassis_workers(process), &task);
    }
}

static void stop_runner(struct chassis *c, void *data)
{
    atomic_store(&runner_stopped, true);
}

static void with_lingering_get(struct chassis *c, struct chassis_service service)
{
    static const char *const tables[] = {"rows"};
    static const struct counter_handlers lingering = {.get = lingering_get};
    process = c;
    database = chassis_database(c, "main");
    service.handlers = &lingering;
    chassis_with_repository(c, &chassis_repository_lmdb, tables, 1);
    chassis_with_runner(c, &(struct chassis_runner){.stop = stop_runner});
    chassis_with_rpc_handler(c, service);
}
