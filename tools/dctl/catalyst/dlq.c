/* dctl dlq list, peek, replay, purge: events a group could not handle. */
#include "cli/connect.h"
#include "dlq.h"
#include "event.h"

static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    return dctl_message_node(&d->arena, item);
}

void dctl_note_orphaned_dead_letters(struct dctl *d, char *stream)
{
    Draft__Events__V1__ListDeadLettersRequest req =
        DRAFT__EVENTS__V1__LIST_DEAD_LETTERS_REQUEST__INIT;
    Draft__Events__V1__ListDeadLettersResponse *res;
    struct chassis_error err = {0};
    req.stream = stream;
    if (DCTL_READ(d, events_dead_letter_service_list, &req, &res, &err) != 0) {
        return;
    }
    for (size_t i = 0; i < res->n_orphaned_streams; i++) {
        dctl_printf(d->err,
                    "dctl: stream '%s' keeps the dead letters of a deleted group; make the group "
                    "again to replay them, or remove them with dctl streams delete\n",
                    res->orphaned_streams[i]);
    }
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] =
        "STREAM,GROUP,EVENTS,FIRST=first_time,LAST=last_time,KEPT IN=dead_letter_stream";
    Draft__Events__V1__ListDeadLettersRequest req =
        DRAFT__EVENTS__V1__LIST_DEAD_LETTERS_REQUEST__INIT;
    req.stream = argc != 0 ? argv[0] : req.stream;
    CHASSIS_TRY(dctl_print_all(d, &events_dead_letter_service_list_method, &req, "dead_letters",
                               row_of, columns, err));
    dctl_note_orphaned_dead_letters(d, req.stream);
    return 0;
}

/* A dead letter as a node. A table row also gets the reason. */
static struct dctl_node *letter_of(struct dctl *d, const void *item)
{
    const event_delivery *delivery = item;
    struct dctl_node *row = dctl_delivery_node(d, &d->arena, delivery);
    if (d->format == DCTL_TABLE && delivery->event != NULL) {
        const struct dctl_node *reason =
            dctl_find(dctl_event_node(&d->arena, delivery->event), "deadreason");
        dctl_add_view(&d->arena, row, "reason",
                      reason != NULL ? reason->text : chassis_view_str(""));
        dctl_add_text(&d->arena, row, "id", delivery->event->id);
    }
    return row;
}

static int cmd_peek(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] = "SEQUENCE,TIME,ID,TYPE,REASON,DATA";
    Draft__Events__V1__PeekDeadLettersRequest req =
        DRAFT__EVENTS__V1__PEEK_DEAD_LETTERS_REQUEST__INIT;
    uint64_t limit = dctl_number(d, "limit", 100);
    if (limit == 0 || limit > 1000) {
        return dctl_usage(d, "--limit is 1 to 1000");
    }
    dctl_group_name(d, argv[0], &req.stream, &req.group);
    req.limit = (uint32_t)limit;
    req.from_sequence = dctl_number(d, "from", 0);
    return dctl_print_all(d, &events_dead_letter_service_peek_method, &req, "deliveries", letter_of,
                          columns, err);
}

/* Prints the count, as a sentence or as a map. */
static int done(struct dctl *d, const char *word, uint64_t n)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_u64(&d->arena, map, word, n);
    return dctl_print_or(d, map, "%llu dead letters %s\n", (unsigned long long)n, word);
}

static int cmd_replay(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__ReplayDeadLettersRequest req =
        DRAFT__EVENTS__V1__REPLAY_DEAD_LETTERS_REQUEST__INIT;
    Draft__Events__V1__ReplayDeadLettersResponse *res;
    dctl_group_name(d, argv[0], &req.stream, &req.group);
    req.sequences = chassis_arena_alloc(&d->arena, (size_t)argc * sizeof *req.sequences);
    for (int i = 1; i < argc; i++) {
        if (dctl_parse_number(argv[i], &req.sequences[req.n_sequences++]) != 0) {
            return dctl_usage(d, "SEQUENCE is a number, not '%s'", argv[i]);
        }
    }
    int rc = DCTL_WRITE(d, events_dead_letter_service_replay, &req, &res, err);
    return rc != 0 ? rc : done(d, "replayed", res->replayed);
}

static int cmd_purge(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__PurgeDeadLettersRequest req =
        DRAFT__EVENTS__V1__PURGE_DEAD_LETTERS_REQUEST__INIT;
    Draft__Events__V1__PurgeDeadLettersResponse *res;
    dctl_group_name(d, argv[0], &req.stream, &req.group);
    req.through_sequence = dctl_number(d, "through", 0);
    if (dctl_flag(d, "through") && req.through_sequence == 0) { /* to the server, 0 means all */
        return dctl_usage(d, "--through: sequences begin at 1");
    }
    int rc = DCTL_WRITE(d, events_dead_letter_service_purge, &req, &res, err);
    return rc != 0 ? rc : done(d, "purged", res->purged);
}

/* clang-format off */
static const struct dctl_option dlq_peek_options[] = {
    {"limit", 'n', DCTL_NUMBER, "COUNT", "At most this many, 1 to 1000 (100).", NULL, false},
    {"from", 0, DCTL_NUMBER, "SEQUENCE", "Begin at this sequence of the dead letters.", NULL,
     false},
    {0},
};
static const struct dctl_option dlq_purge_options[] = {
    {"through", 0, DCTL_NUMBER, "SEQUENCE", "Only those up to this sequence.", NULL, false},
    {0},
};

const struct dctl_command dctl_dlq_commands[] = {
    {"dlq list", "[STREAM]", "List groups that have dead letters.", NULL, 0, 1, NULL, cmd_list},
    {"dlq peek", "[STREAM/]GROUP", "Print dead letters of a group and why they are.", NULL, 1,
     1, dlq_peek_options, cmd_peek},
    {"dlq replay", "[STREAM/]GROUP [SEQUENCE…]", "Put dead letters before their group again.",
     "Without a SEQUENCE: all of them.", 1, 10001, NULL, cmd_replay},
    {"dlq purge", "[STREAM/]GROUP", "Remove dead letters.", NULL, 1, 1, dlq_purge_options,
     cmd_purge},
    {0},
};
/* clang-format on */
