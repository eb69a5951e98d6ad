/* dctl streams create, list, get, update, purge, delete: what the broker keeps. */
#include <string.h>

#include "catalyst/dlq.h"
#include "catalyst/sites.h"
#include "cli/connect.h"
#include "streams.h"

typedef Draft__Events__V1__Stream stream_message;
typedef Draft__Events__V1__StreamConfig stream_config;
typedef Draft__Events__V1__Selection selection;

enum { TAKES_MAX = 64, PAGE = 500 };

static const char *const durabilities[] = {"fsync", "interval", "memory", NULL};
static const char *const streams_when_full[] = {"discard-old", "refuse-new", NULL};

/* "type=order.*,source=/shop": a rule, or CHASSIS_INVALID_ARGUMENT. */
static int parse_rule(struct dctl *d, const char *text, selection *rule)
{
    struct {
        const char *name;
        char **to;
    } fields[] = {{"source", &rule->source}, {"type", &rule->type}, {"subject", &rule->subject}};
    for (const char *p = text; *p != '\0';) {
        size_t len = strcspn(p, ","), name = strcspn(p, "="), i = 0;
        while (i < 3 && (strlen(fields[i].name) != name || strncmp(fields[i].name, p, name) != 0)) {
            i++;
        }
        if (i == 3 || name >= len) {
            return CHASSIS_INVALID_ARGUMENT;
        }
        *fields[i].to = chassis_arena_strndup(&d->arena, p + name + 1, len - name - 1);
        p += len + (p[len] == ',');
    }
    return 0;
}

int streams_take_rules(struct dctl *d, stream_config *config)
{
    const char *text;
    selection **list = chassis_arena_alloc(&d->arena, TAKES_MAX * sizeof *list);
    size_t n = 0;
    for (; (text = dctl_repeated(d, "take", (unsigned)n)) != NULL; n++) {
        list[n] = chassis_arena_alloc(&d->arena, sizeof *list[n]);
        draft__events__v1__selection__init(list[n]);
        if (n + 1 == TAKES_MAX || parse_rule(d, text, list[n]) != 0) {
            return dctl_usage(
                d, "--take is type=…,source=…,subject=… (each at most once), not '%s'", text);
        }
    }
    if (n != 0) {
        config->takes = list;
        config->n_takes = n;
    }
    return 0;
}

/* Overrides `config` with the given options. Returns 0 or the exit code. */
static int apply_options(struct dctl *d, char *name, stream_config *config)
{
    if (dctl_check_32_bits(d, (const char *[]){"interval", "max-event", NULL}) != 0) {
        return DCTL_USAGE;
    }
    config->name = name;
    /* Of these enums, 0 is "unspecified". */
    config->durability = dctl_choice(d, "durability", 1, config->durability);
    config->when_full = dctl_choice(d, "when-full", 1, config->when_full);
    config->interval_ms = (uint32_t)dctl_duration_ms(d, "interval", config->interval_ms);
    config->age_max_ms = dctl_duration_ms(d, "max-age", config->age_max_ms);
    config->bytes_max = dctl_size(d, "max-bytes", config->bytes_max);
    config->events_max = dctl_number(d, "max-events", config->events_max);
    config->event_bytes_max = (uint32_t)dctl_size(d, "max-event", config->event_bytes_max);
    if (dctl_flag(d, "dedupe")) {
        config->_dedupe_ms_case = DRAFT__EVENTS__V1__STREAM_CONFIG___DEDUPE_MS_DEDUPE_MS;
        config->dedupe_ms = dctl_duration_ms(d, "dedupe", 0);
    }
    config->description = dctl_field_or(d, "description", config->description);
    return streams_take_rules(d, config);
}

static int print_configured(struct dctl *d, const stream_message *stream,
                            const Draft__Events__V1__Bypassed *bypassed)
{
    struct chassis_buf who = {0};
    for (size_t i = 0; bypassed != NULL && i < bypassed->n_groups; i++) {
        chassis_buf_printf(&who, "%sgroup '%s'", i != 0 ? ", " : "", bypassed->groups[i]);
    }
    if (bypassed != NULL && bypassed->subscriptions != 0) {
        chassis_buf_printf(&who, "%s%u subscription%s without a group", who.len != 0 ? ", " : "",
                           bypassed->subscriptions, bypassed->subscriptions == 1 ? "" : "s");
    }
    if (who.len != 0) {
        dctl_printf(
            d->err,
            "dctl: warning: the events that '%s' takes do not reach these consumers of the "
            "stream 'default': %s. Move them to '%s', or give 'default' the same rules with "
            "'dctl streams update default --take RULE'\n",
            stream->config->name, (const char *)who.data, stream->config->name);
    }
    chassis_buf_fini(&who);
    return dctl_print_message(d, stream);
}

static int cmd_create(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__CreateStreamRequest req = DRAFT__EVENTS__V1__CREATE_STREAM_REQUEST__INIT;
    Draft__Events__V1__CreateStreamResponse *res;
    stream_config none = DRAFT__EVENTS__V1__STREAM_CONFIG__INIT;
    void *config = &none;
    int rc = dctl_config_read(d, &draft__events__v1__stream_config__descriptor, &config);
    req.config = config;
    req.config->backend = dctl_field_or(d, "backend", req.config->backend);
    rc = rc != 0 ? rc : apply_options(d, argv[0], config);
    rc = rc != 0 ? rc : DCTL_WRITE(d, events_stream_service_create, &req, &res, err);
    if (rc == 0) {
        sites_warn_of_stream(d, argv[0], req.config->backend);
    }
    return rc != 0 ? rc : print_configured(d, res->stream, res->bypassed);
}

static int get_stream(struct dctl *d, char *name, stream_message **ret, struct chassis_error *err)
{
    Draft__Events__V1__GetStreamRequest req = DRAFT__EVENTS__V1__GET_STREAM_REQUEST__INIT;
    Draft__Events__V1__GetStreamResponse *res;
    req.name = name;
    int rc = DCTL_READ(d, events_stream_service_get, &req, &res, err);
    if (rc == 0) {
        *ret = res->stream;
    }
    return rc;
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    stream_message *stream;
    int rc = get_stream(d, argv[0], &stream, err);
    return rc != 0 ? rc : dctl_print_message(d, stream);
}

static int cmd_update(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__UpdateStreamRequest req = DRAFT__EVENTS__V1__UPDATE_STREAM_REQUEST__INIT;
    Draft__Events__V1__UpdateStreamResponse *res;
    void *config = NULL;
    int rc = dctl_config_read(d, &draft__events__v1__stream_config__descriptor, &config);
    if (rc == 0 && config == NULL) {
        stream_message *stream;
        rc = get_stream(d, argv[0], &stream, err);
        config = rc == 0 ? stream->config : NULL;
    }
    req.config = config;
    rc = rc != 0 ? rc : apply_options(d, argv[0], config);
    rc = rc != 0 ? rc : DCTL_WRITE(d, events_stream_service_update, &req, &res, err);
    return rc != 0 ? rc : print_configured(d, res->stream, res->bypassed);
}

/* A table row: the stream, with its name copied to the top level. */
static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    const stream_message *s = item;
    struct dctl_node *row = dctl_message_node(&d->arena, s);
    dctl_add_text(&d->arena, row, "name", s->config->name);
    return row;
}

static void note_unavailable_streams(struct dctl *d, char *prefix)
{
    Draft__Events__V1__ListStreamsRequest req = DRAFT__EVENTS__V1__LIST_STREAMS_REQUEST__INIT;
    Draft__Events__V1__ListStreamsResponse *res;
    struct chassis_error err = {0};
    req.name_prefix = prefix;
    req.limit = 1;
    if (DCTL_READ(d, events_stream_service_list, &req, &res, &err) != 0) {
        return;
    }
    for (size_t i = 0; i < res->n_unavailable_streams; i++) {
        dctl_printf(d->err,
                    "dctl: stream '%s' is left out, because it is not open at its backend; "
                    "Catalyst's /readyz says why\n",
                    res->unavailable_streams[i]);
    }
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] =
        "NAME,EVENTS,BYTES,FIRST=first_sequence,LAST=last_sequence,RATE/S=rate,GROUPS,CONSUMERS";
    Draft__Events__V1__ListStreamsRequest req = DRAFT__EVENTS__V1__LIST_STREAMS_REQUEST__INIT;
    req.name_prefix = argc != 0 ? argv[0] : req.name_prefix;
    req.limit = PAGE;
    CHASSIS_TRY(dctl_print_all(d, &events_stream_service_list_method, &req, "streams", row_of,
                               columns, err));
    note_unavailable_streams(d, req.name_prefix);
    return 0;
}

static int cmd_purge(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__PurgeStreamRequest req = DRAFT__EVENTS__V1__PURGE_STREAM_REQUEST__INIT;
    Draft__Events__V1__PurgeStreamResponse *res;
    req.name = argv[0];
    req.keep_from_sequence = dctl_number(d, "before", 0);
    req.keep_events = dctl_number(d, "keep", 0);
    if (dctl_flag(d, "before") && req.keep_from_sequence == 0) { /* to the server, 0 means all */
        return dctl_usage(d, "--before: sequences begin at 1");
    }
    if (DCTL_WRITE(d, events_stream_service_purge, &req, &res, err) != 0) {
        return err->code;
    }
    unsigned long long purged = res->purged, kept = res->stream != NULL ? res->stream->events : 0;
    return dctl_print_or(d, dctl_message_node(&d->arena, res),
                         "%s  %llu events removed, %llu kept\n", argv[0], purged, kept);
}

static int cmd_delete(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__DeleteStreamRequest req = DRAFT__EVENTS__V1__DELETE_STREAM_REQUEST__INIT;
    Draft__Events__V1__DeleteStreamResponse *res;
    req.name = argv[0];
    CHASSIS_TRY(DCTL_WRITE(d, events_stream_service_delete, &req, &res, err));
    dctl_note_orphaned_dead_letters(d, argv[0]);
    return dctl_print_deleted(d, argv[0]);
}

/* clang-format off */
#define STREAM_CONFIG \
    {"take", 0, DCTL_STRING, "RULE", \
     "type=…,source=…,subject=…: events the stream takes; '*' one token, '>' the rest.", NULL, \
     true}, \
    {"durability", 0, DCTL_CHOICE, "HOW", \
     "When an event is acknowledged: fsync (default), interval, memory.", durabilities, false}, \
    {"interval", 0, DCTL_DURATION, "TIME", "Of --durability interval (100ms).", NULL, false}, \
    {"max-age", 0, DCTL_DURATION, "TIME", "Older events go.", NULL, false}, \
    {"max-bytes", 0, DCTL_SIZE, "SIZE", "Of all events.", NULL, false}, \
    {"max-events", 0, DCTL_NUMBER, "COUNT", "Of all events.", NULL, false}, \
    {"max-event", 0, DCTL_SIZE, "SIZE", "Of one event (1MiB).", NULL, false}, \
    {"when-full", 0, DCTL_CHOICE, "WHAT", "discard-old (default) or refuse-new.", streams_when_full, \
     false}, \
    {"dedupe", 0, DCTL_DURATION, "TIME", \
     "How long the same source and id are stored once (2m; 0 = off).", NULL, false}, \
    DCTL_DESCRIPTION_OPTION, \
    DCTL_CONFIG_FILE_OPTION
static const struct dctl_option streams_create_options[] = {
    STREAM_CONFIG,
    {"backend", 0, DCTL_STRING, "ENGINE", "journal (default), nats or kafka.", NULL, false},
    {0},
};
static const struct dctl_option streams_update_options[] = {STREAM_CONFIG, {0}};
static const struct dctl_option streams_purge_options[] = {
    {"before", 0, DCTL_NUMBER, "SEQUENCE", "Only events before this sequence.", NULL, false},
    {"keep", 0, DCTL_NUMBER, "COUNT", "Keep the newest COUNT events.", NULL, false},
    {0},
};

const struct dctl_command dctl_streams_commands[] = {
    {"streams create", "NAME", "Make a stream.",
     "dctl streams create orders --take 'type=order.>' --max-age 7d\n"
     "dctl streams get orders -o json | dctl streams create copy -f -\n"
     "Making the same stream again is no error.", 1, 1, streams_create_options, cmd_create},
    {"streams list", "[PREFIX]", "List streams.", NULL, 0, 1, NULL, cmd_list},
    {"streams get", "NAME", "Show a stream.", NULL, 1, 1, NULL, cmd_get},
    {"streams update", "NAME", "Change what a stream takes and keeps.",
     "What is not given stays; --take replaces all rules.", 1, 1, streams_update_options,
     cmd_update},
    {"streams purge", "NAME", "Remove events from the front of a stream.",
     "Without an option: all events.", 1, 1, streams_purge_options, cmd_purge},
    {"streams delete", "NAME", "Remove a stream, its events and its groups.", NULL, 1, 1, NULL,
     cmd_delete},
    {0},
};
/* clang-format on */
