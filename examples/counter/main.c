/* Replicated counters. History, watch, backup, verification and change events are the kit's. */
#include <examples/counter/v1/counter.chassis.h>
#include <replica/service.h>

#define ADD(FIELD, RECORD, LIST, LOCAL) FIELD(name, TEXT, 1, 255) FIELD(amount, I64, 1, 0)
RECORD_DEFINE(add, 1, "add command", ADD);
#define COUNT(FIELD, RECORD, LIST, LOCAL)                                                          \
    FIELD(name, TEXT, 1, 255) FIELD(value, I64, 1, 0) FIELD(revision, U64, 1, 0)
RECORD_DEFINE(count, 2, "counter", COUNT);

static const struct replica_table counts = {1, "counts", .layout = &count_layout};
static const struct replica_table changes = {2, "changes", .layout = &count_layout};
static const struct replica_history history = {&changes, .keep = 10000};

/* Runs on every node, in the same order. */
static int apply_add(struct replica_change *change, const void *command)
{
    const struct add *add = command;
    struct count old = {0}, count = {.name = add->name, .revision = change->revision + 1};
    if (add->name.len == 0) {
        return replica_change_refuse(change, CHASSIS_INVALID_ARGUMENT, "a counter needs a name");
    }
    replica_change_get(change, &counts, add->name, false, &old);
    if (__builtin_add_overflow(old.value, add->amount, &count.value)) {
        return replica_change_refuse(change, CHASSIS_OUT_OF_RANGE, "the sum does not fit 64 bits");
    }
    replica_change_put(change, &counts, add->name, &count);
    replica_history_append(change, &history, &count);
    return replica_change_reply(change, &count);
}

static const void *message_of(struct chassis_arena *arena, const struct count *count)
{
    char *name = chassis_arena_strndup(arena, count->name.data, count->name.len);
    return chassis_message_copy(
        counter_Count(.name = name, .value = count->value, .revision = count->revision), arena);
}

static void reply(struct chassis_call *call, const void *count)
{
    chassis_call_reply(call, message_of(chassis_call_answer_arena(call), count));
}

static void add(struct chassis_call *call, const counter_AddRequest *req)
{
    struct add command = {chassis_view_str(req->name), req->amount};
    replica_write(call, &add_layout, &command, reply);
}

static int read_count(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    const counter_GetRequest *req = chassis_call_request(call);
    struct count count;
    int r = replica_store_get(txn, &counts, chassis_view_str(req->name), NULL, &count, err);
    if (r == 0) {
        reply(call, &count);
    }
    return r;
}

static void get(struct chassis_call *call, const counter_GetRequest *req)
{
    replica_read(call, false, read_count);
}

static const void *watched(struct chassis_arena *arena, const void *row)
{
    return message_of(arena, ((const struct replica_row *)row)->record);
}

static void watch(struct chassis_call *call, const counter_WatchRequest *req)
{
    struct replica_watch_options options = {&history, .start_revision = req->start_revision,
                                            .event_message = watched};
    replica_watch(call, &options);
}

static int describe(struct chassis_txn *txn, const struct replica_row *row,
                    struct chassis_arena *arena, struct chassis_event *event,
                    struct chassis_error *err)
{
    event->type = chassis_view_str("counter.changed");
    event->data = replica_json(arena, message_of(arena, row->record), NULL);
    return 0;
}

static void setup(struct chassis *c, struct replica *replica)
{
    static const struct counter_handlers handlers = {.add = add, .get = get, .watch = watch};
    static const struct chassis_method_options options[] = {{"Watch", .runs_on = CHASSIS_ON_LOOP},
                                                            {0}};
    struct chassis_service service = counter_service(&handlers, replica);
    service.options = options;
    chassis_with_rpc_handler(c, service);
}

int main(int argc, char **argv)
{
    struct replica_command commands[] = {{&add_layout, apply_add, .result = &count_layout}, {0}};
    struct replica_schema schema = {.name = "counter",
                                    .tables = {&replica_meta, &counts, &changes},
                                    .meta = &replica_meta,
                                    .histories = {&history},
                                    .commands = {commands}};
    struct replica_events events = {"changes of counters", .describe = describe};
    return replica_main(&(struct replica){&schema, .events = &events}, argc, argv, setup);
}
