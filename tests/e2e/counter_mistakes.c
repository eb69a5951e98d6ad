/* examples/counter with the mistake that the variable MISTAKE names. */
#include <replica/service.h>
#include <stdlib.h>

static void mistaken_handler(struct chassis *c, struct chassis_service service);
static int mistaken_main(struct replica *replica, int argc, char **argv,
                         void (*parts)(struct chassis *c, struct replica *replica));
#define chassis_with_rpc_handler mistaken_handler
#define replica_main             mistaken_main
#include "../../examples/counter/main.c" /* NOLINT(bugprone-suspicious-include) */
#undef chassis_with_rpc_handler
#undef replica_main

#define LONGER(FIELD, RECORD, LIST, LOCAL) ADD(FIELD, RECORD, LIST, LOCAL) FIELD(unit, TEXT, 1, 16)
RECORD_DEFINE(longer, 1, "add command", LONGER);
#define NARROW(FIELD, RECORD, LIST, LOCAL) FIELD(name, TEXT, 1, 3) FIELD(amount, I64, 1, 0)
RECORD_DEFINE(narrow, 1, "add command", NARROW);

static bool is(const char *mistake)
{
    const char *chosen = getenv("MISTAKE");
    return chosen != NULL && strcmp(chosen, mistake) == 0;
}

/* The key is the name three times. An amount of 2 or 3 adds another mistake. */
static int apply_unchecked(struct replica_change *change, const void *command)
{
    const struct add *a = command;
    struct replica_key key = {0}, found;
    for (int i = 0; i < 3; i++) {
        replica_key_append(&key, a->name.data, a->name.len);
    }
    struct count count = {.name = a->name};
    if (a->amount == 2) {
        replica_history_append(change, &history, &count);
    }
    replica_change_seek(change, &counts, replica_key_view(&key), &found);
    replica_change_del(change, &counts, replica_key_view(&key));
    replica_change_put(change, &counts, replica_key_view(&key), &count);
    if (a->amount == 3) {
        return replica_change_refuse(change, CHASSIS_ABORTED, "too late");
    }
    replica_history_append(change, &history, &count);
    count.revision = change->revision;
    return replica_change_reply(change, &count);
}

static void mistaken_handler(struct chassis *c, struct chassis_service service)
{
    replica_with_shared_file(c, "rates"); /* no mistake: for a test of joining */
    service.data = is("data") ? NULL : service.data;
    service.options = is("loop") ? NULL : service.options;
    chassis_with_rpc_handler(c, service);
}

static int mistaken_main(struct replica *replica, int argc, char **argv,
                         void (*parts)(struct chassis *c, struct replica *replica))
{
    static const struct replica_table added = {3, "added", .layout = &count_layout};
    static struct replica_schema schema;
    static struct replica_command commands[2];
    schema = *replica->schema;
    commands[0] = schema.commands[0][0];
    commands[0].layout = is("since") ? &longer_layout : is("bound") ? &narrow_layout : &add_layout;
    commands[0].apply = is("unchecked") ? apply_unchecked : apply_add;
    schema.commands[0] = commands;
    schema.tables[1] = is("order") ? &changes : &counts;
    schema.tables[3] = is("table") ? &added : NULL;
    replica->schema = &schema;
    return replica_main(replica, argc, argv, parts);
}
