/* A service that publishes and handles events as its environment says. lib/couriers.py drives it.
 *
 * TYPES         one subscription for each, with GROUP, STREAM, PARALLEL, DELIVERIES, ORDERED, LATEST
 * SUBJECT       they take only events with this subject
 * LEDGER        a file that gets a line for each numbered event: "acknowledged|handled SUBJECT DATA"
 * LOAD          publishes numbered events every EVERY_MS, under subjects that begin with this text,
 *               until the file LEDGER.stop exists
 * REGISTER      it registers with Blueprint
 * SQL           those events go through the outbox, and through the inbox into the table `applied`
 *
 * Other events are logged. One whose data begins with "poison" fails, and one with "hold FILE" waits
 * for that file. POST /publish?type=…&subject=…&stream=…&NAME=… publishes its body.
 * With `outbox` in the query, it stores the event there. */
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <chassis/chassis.h>

enum { KEYS = 24, ATTRIBUTES_MAX = 8, LINE_SIZE = 200 };

static struct chassis *service;
static struct chassis_sql *db;
static int ledger = -1;
static atomic_uint n_running, n_published;
static unsigned parallel;

static unsigned read_number(const char *name, unsigned otherwise)
{
    return getenv(name) != NULL ? (unsigned)strtoul(getenv(name), NULL, 10) : otherwise;
}

static void write_ledger(const char *what, struct chassis_view subject, struct chassis_view data)
{
    dprintf(ledger, "%s %.*s %.*s\n", what, CHASSIS_VIEW_ARG(subject), CHASSIS_VIEW_ARG(data));
}

/* --- handling --- */

static int apply(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const struct chassis_event *e = data;
    return chassis_sql_exec(
        txn, CHASSIS_SQL("INSERT INTO applied VALUES ($1, $2)", e->subject, e->data), err);
}

static void log_event(const char *message, const struct chassis_event *e, const char *handler)
{
    struct chassis_buf attributes = {0};
    for (size_t i = 0; i < e->n_attributes; i++) {
        chassis_buf_printf(&attributes, "%.*s=%.*s\n", CHASSIS_VIEW_ARG(e->attributes[i].name),
                           CHASSIS_VIEW_ARG(e->attributes[i].value));
    }
    chassis_log_info(chassis_log_module("courier"), message, chassis_f_str("handler", handler),
                     chassis_f_view("id", e->id), chassis_f_view("source", e->source),
                     chassis_f_view("type", e->type), chassis_f_view("subject", e->subject),
                     chassis_f_hex("data", chassis_view(e->data.data, e->data.len % 1000)),
                     chassis_f_view("content_type", e->content_type),
                     chassis_f_view("attributes", chassis_buf_view(&attributes)),
                     chassis_f_i64("time_ns", e->time_ns), chassis_f_u64("attempt", e->attempt),
                     chassis_f_str("in_trace", chassis_call_trace_id(chassis_current())));
    chassis_buf_fini(&attributes);
}

static int handle_numbered(const struct chassis_event *e)
{
    struct chassis_event copy = *e;
    write_ledger("handled", e->subject, e->data);
    return db != NULL ? chassis_sql_transaction_once(db, e, apply, &copy, NULL) : 0;
}

static int handle_other(const struct chassis_event *e, const char *handler)
{
    if (chassis_view_starts_with(e->data, chassis_view_str("hold "))) {
        log_event("holding", e, handler);
        while (access((const char *)e->data.data + strlen("hold "), F_OK) != 0) {
            poll(NULL, 0, 20);
        }
    }
    bool fails = chassis_view_starts_with(e->data, chassis_view_str("poison")) &&
                 chassis_event_attribute(e, "deadreason").len == 0;
    log_event(fails ? "failed" : "handled", e, handler);
    return fails ? CHASSIS_INTERNAL : 0;
}

static int handle(const struct chassis_event *e, void *handler)
{
    if (++n_running > parallel) {
        chassis_log_error(chassis_log_module("courier"), "too many handlers");
    }
    int rc = chassis_view_eq(e->type, chassis_view_str("order.numbered"))
                 ? handle_numbered(e)
                 : handle_other(e, handler);
    n_running--;
    return rc;
}

/* --- publishing --- */

static void note_answer(int status, const char *text, void *line)
{
    if (status == 0) {
        dprintf(ledger, "acknowledged %s\n", (char *)line);
    }
    free(line);
}

static int store(struct chassis_sql *txn, void *event, struct chassis_error *err)
{
    return chassis_sql_publish(txn, event, err);
}

static void publish_numbered(void)
{
    char stop[4096];
    snprintf(stop, sizeof stop, "%s.stop", getenv("LEDGER"));
    if (access(stop, F_OK) == 0) {
        return;
    }
    unsigned n = n_published++;
    char *line = malloc(LINE_SIZE);
    snprintf(line, LINE_SIZE, "%s-%u %u", getenv("LOAD"), n % KEYS, n);
    struct chassis_event event = {.type = chassis_view_str("order.numbered"),
                                  .subject = chassis_view(line, strcspn(line, " ")),
                                  .data = chassis_view_str(strchr(line, ' ') + 1)};
    int rc = db != NULL ? chassis_sql_transaction(db, store, &event, NULL)
                        : chassis_publish(chassis_broker(service, "catalyst"), &event, NULL,
                                          note_answer, line, NULL);
    if (db != NULL || rc != 0) {
        note_answer(rc, "", line);
    }
}

static pthread_t loader;
static atomic_bool is_loading;

static void *run_load(void *data)
{
    while (is_loading) {
        publish_numbered();
        poll(NULL, 0, (int)read_number("EVERY_MS", 10));
    }
    return NULL;
}

static int start_load(struct chassis *c, void *data, struct chassis_error *err)
{
    is_loading = true;
    return -pthread_create(&loader, NULL, run_load, NULL);
}

static void stop_load(struct chassis *c, void *data)
{
    if (atomic_exchange(&is_loading, false)) {
        pthread_join(loader, NULL);
    }
}

static void publish_body(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct chassis_event_attribute attributes[ATTRIBUTES_MAX];
    struct chassis_event event = {.data = request->body, .attributes = attributes};
    struct chassis_publish_options options = {0};
    struct chassis_error err = {0};
    const char *name;
    for (size_t i = 0; i < ATTRIBUTES_MAX && (name = chassis_http_query_name(call, i)) != NULL;
         i++) {
        struct chassis_view value = chassis_view_str(chassis_http_query(call, name));
        if (strcmp(name, "type") == 0) {
            event.type = value;
        } else if (strcmp(name, "subject") == 0) {
            event.subject = value;
        } else if (strcmp(name, "datacontenttype") == 0) {
            event.content_type = value;
        } else if (strcmp(name, "stream") == 0) {
            options.stream = (const char *)value.data;
        } else if (strcmp(name, "outbox") != 0) {
            attributes[event.n_attributes++] =
                (struct chassis_event_attribute){chassis_view_str(name), value};
        }
    }
    int rc = chassis_http_query(call, "outbox") != NULL
                 ? chassis_sql_transaction(db, store, &event, &err)
                 : chassis_publish_wait(chassis_broker(service, "catalyst"), &event, &options,
                                        90000, &err);
    chassis_http_answer(call, rc == 0 ? 200 : 400, "text/plain", chassis_view_str(err.text));
}

int main(int argc, char **argv)
{
    static const uint32_t backoff_ms[] = {200};
    struct chassis_subscribe_options options = {.group = getenv("GROUP"),
                                                .stream = getenv("STREAM"),
                                                .earliest = getenv("LATEST") == NULL,
                                                .parallel = read_number("PARALLEL", 1),
                                                .ordered_by_key = getenv("ORDERED") != NULL};
    if (getenv("DELIVERIES") != NULL) {
        options.deliveries = read_number("DELIVERIES", 0);
        options.backoff_ms = backoff_ms;
        options.n_backoff_ms = 1;
    }
    struct chassis_event_attribute tag = {.name = chassis_view_str("subject")};
    if (getenv("SUBJECT") != NULL) {
        tag.value = chassis_view_str(getenv("SUBJECT"));
        options.tags = &tag;
        options.n_tags = 1;
    }
    struct chassis *c = service = chassis_new("courier", argc, argv);
    if (getenv("LEDGER") != NULL) {
        ledger = open(getenv("LEDGER"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    }
    struct chassis_sql *main_db = chassis_database(c, "main");
    db = getenv("SQL") != NULL ? main_db : NULL;
    chassis_with_broker(c, &chassis_broker_catalyst);
    for (char *types = getenv("TYPES"), *type; (type = strsep(&types, " ")) != NULL;) {
        chassis_with_subscription(c, "catalyst", type, &options, handle, type);
        parallel += options.parallel;
    }
    if (getenv("LOAD") != NULL) {
        chassis_with_runner(c, &(struct chassis_runner){.prepare = start_load, .stop = stop_load});
    }
    chassis_with_http_route(c, &(struct chassis_http_route){
                                   .method = "POST", .path = "/publish", .handle = publish_body});
    if (getenv("REGISTER") != NULL) {
        chassis_register(c, "test", NULL, 0);
    }
    return chassis_run(c);
}
