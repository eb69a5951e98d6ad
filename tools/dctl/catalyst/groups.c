/* dctl groups list, get, create, update, seek, delete: consumer groups. */
#include <string.h>

#include "broker/consumer.h"
#include "catalyst/dlq.h"
#include "cli/connect.h"
#include "event.h"

typedef Draft__Events__V1__Group group_message;
typedef Draft__Events__V1__GroupConfig group_config;

enum { PAGE = 500, BACKOFF_MAX = 16 };

/* "1s,5s,1m" */
static int parse_backoff(struct dctl *d, const char *text, group_config *config)
{
    uint64_t ms;
    config->backoff_ms = chassis_arena_alloc(&d->arena, BACKOFF_MAX * sizeof *config->backoff_ms);
    config->n_backoff_ms = 0;
    for (const char *p = text; *p != '\0';) {
        size_t len = strcspn(p, ",");
        const char *one = chassis_arena_strndup(&d->arena, p, len);
        if (config->n_backoff_ms == BACKOFF_MAX || dctl_parse_duration_ms(one, &ms) != 0 ||
            ms > UINT32_MAX) {
            return dctl_usage(d, "--backoff is up to %d waits such as 1s,5s,1m, not '%s'",
                              BACKOFF_MAX, text);
        }
        config->backoff_ms[config->n_backoff_ms++] = (uint32_t)ms;
        p += len + (p[len] == ',');
    }
    return 0;
}

/* Scheme, host and port are written alike. */
static bool same_origin(const char *a, const char *b)
{
    const char *host = strstr(a, "://");
    size_t len = host != NULL ? (size_t)(host + 3 - a) + strcspn(host + 3, "/?#") : strlen(a);
    return strncasecmp(a, b, len) == 0 && strchr("/?#", b[len]) != NULL;
}

static void set_push_url(struct dctl *d, Draft__Events__V1__Push *push)
{
    char *url = dctl_field_or(d, "push", push->url);
    if (push->token_secret[0] != '\0' && !dctl_flag(d, "push-secret") &&
        !same_origin(push->url, url)) {
        dctl_printf(d->err,
                    "dctl: warning: the new host gets no token unless you give --push-secret %s\n",
                    push->token_secret);
        push->token_secret = chassis_arena_strdup(&d->arena, "");
    }
    push->url = url;
}

static int push_of_options(struct dctl *d, group_config *config)
{
    bool ends = dctl_flag(d, "push") && dctl_string(d, "push")[0] == '\0';
    if (ends || (config->push == NULL && !dctl_flag(d, "push"))) {
        config->push = NULL;
        for (unsigned i = 0; i < d->n_given; i++) {
            if (strncmp(d->given[i].option->name, "push-", 5) == 0) {
                return dctl_usage(d, "--%s needs --push URL", d->given[i].option->name);
            }
        }
        return 0;
    }
    if (dctl_flag(d, "push-structured") && dctl_flag(d, "push-binary")) {
        return dctl_usage(d, "give --push-structured or --push-binary, not both");
    }
    if (config->push == NULL) {
        config->push = chassis_arena_alloc(&d->arena, sizeof *config->push);
        draft__events__v1__push__init(config->push);
    }
    Draft__Events__V1__Push *push = config->push;
    set_push_url(d, push);
    push->structured =
        (push->structured || dctl_flag(d, "push-structured")) && !dctl_flag(d, "push-binary");
    push->token_secret = dctl_field_or(d, "push-secret", push->token_secret);
    push->timeout_ms = (uint32_t)dctl_duration_ms(d, "push-timeout", push->timeout_ms);
    push->concurrency = (uint32_t)dctl_number(d, "push-concurrency", push->concurrency);
    push->requests_per_minute = (uint32_t)dctl_number(d, "push-rate", push->requests_per_minute);
    return 0;
}

/* Overrides `config` with the given options. Returns 0 or the exit code. */
static int apply_options(struct dctl *d, const char *name, group_config *config)
{
    if (dctl_check_32_bits(d,
                           (const char *[]){"ack-wait", "deliveries", "in-flight", "push-timeout",
                                            "push-concurrency", "push-rate", NULL}) != 0) {
        return DCTL_USAGE;
    }
    Draft__Events__V1__Filter **filters;
    size_t n_filters;
    dctl_group_name(d, name, &config->stream, &config->name);
    dctl_filters(d, &filters, &n_filters);
    if (n_filters != 0) {
        config->filters = filters;
        config->n_filters = n_filters;
    }
    config->ack_wait_ms = (uint32_t)dctl_duration_ms(d, "ack-wait", config->ack_wait_ms);
    config->deliveries_max = (uint32_t)dctl_number(d, "deliveries", config->deliveries_max);
    config->in_flight_max = (uint32_t)dctl_number(d, "in-flight", config->in_flight_max);
    config->ordered_by_key = config->ordered_by_key || dctl_flag(d, "ordered");
    config->dead_letter_stream = dctl_field_or(d, "dead-letters", config->dead_letter_stream);
    config->description = dctl_field_or(d, "description", config->description);
    if (push_of_options(d, config) != 0) {
        return DCTL_USAGE;
    }
    return dctl_flag(d, "backoff") ? parse_backoff(d, dctl_string(d, "backoff"), config) : 0;
}

static int create(struct dctl *d, group_config *config, struct chassis_error *err)
{
    Draft__Events__V1__CreateGroupRequest req = DRAFT__EVENTS__V1__CREATE_GROUP_REQUEST__INIT;
    Draft__Events__V1__CreateGroupResponse *res;
    req.config = config;
    int rc = DCTL_WRITE(d, events_group_service_create, &req, &res, err);
    return rc != 0 ? rc : dctl_print_message(d, res->group);
}

static int cmd_create(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    group_config none = DRAFT__EVENTS__V1__GROUP_CONFIG__INIT;
    const char *from = dctl_string(d, "from");
    void *config = &none;
    int rc = dctl_config_read(d, &draft__events__v1__group_config__descriptor, &config);
    group_config *given = config;
    /* As `groups get` prints it: then no pauses mean none. */
    bool complete =
        given->deliveries_max != 0 && given->ack_wait_ms != 0 && given->in_flight_max != 0;
    if (rc == 0 && from != NULL && dctl_start_parse(d, from, &given->start, err) != 0) {
        return dctl_usage(d, "%s", chassis_error_text(err));
    }
    rc = rc != 0 ? rc : apply_options(d, argv[0], config);
    if (rc != 0) {
        return rc;
    }
    group_config filled = *given;
    broker_group_defaults(&filled);
    if (complete || dctl_flag(d, "backoff")) {
        filled.n_backoff_ms = given->n_backoff_ms;
    }
    rc = create(d, &filled, err);
    /* The same command made the group without these defaults in an earlier release. */
    return rc == CHASSIS_ALREADY_EXISTS ? create(d, given, err) : rc;
}

static int get_group(struct dctl *d, const char *name, group_message **ret_group,
                     struct chassis_error *err)
{
    Draft__Events__V1__GetGroupRequest req = DRAFT__EVENTS__V1__GET_GROUP_REQUEST__INIT;
    Draft__Events__V1__GetGroupResponse *res;
    dctl_group_name(d, name, &req.stream, &req.name);
    int rc = DCTL_READ(d, events_group_service_get, &req, &res, err);
    if (rc == 0) {
        *ret_group = res->group;
    }
    return rc;
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    group_message *group;
    int rc = get_group(d, argv[0], &group, err);
    return rc != 0 ? rc : dctl_print_message(d, group);
}

static int cmd_update(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__UpdateGroupRequest req = DRAFT__EVENTS__V1__UPDATE_GROUP_REQUEST__INIT;
    Draft__Events__V1__UpdateGroupResponse *res;
    void *config = NULL;
    int rc = dctl_config_read(d, &draft__events__v1__group_config__descriptor, &config);
    if (rc == 0 && config == NULL) {
        group_message *group;
        rc = get_group(d, argv[0], &group, err);
        config = rc == 0 ? group->config : NULL;
    }
    req.config = config;
    rc = rc != 0 ? rc : apply_options(d, argv[0], config);
    rc = rc != 0 ? rc : DCTL_WRITE(d, events_group_service_update, &req, &res, err);
    return rc != 0 ? rc : dctl_print_message(d, res->group);
}

static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    const group_message *g = item;
    struct dctl_node *row = dctl_message_node(&d->arena, g);
    dctl_add_text(&d->arena, row, "name",
                  chassis_arena_printf(&d->arena, "%s/%s", g->config->stream, g->config->name));
    if (d->format == DCTL_TABLE) {
        const struct dctl_node *push = dctl_find(row, "push");
        const struct dctl_node *state = push != NULL ? dctl_find(push, "state") : NULL;
        dctl_add_u64(&d->arena, row, "n_members", g->n_members);
        dctl_add_view(&d->arena, row, "push_state",
                      state != NULL ? state->text : chassis_view_str("-"));
    }
    return row;
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] = "GROUP=name,LAG,ACKED BELOW=ack_floor,IN FLIGHT=in_flight,"
                                  "WAITING,MEMBERS=n_members,PUSH=push_state,REDELIVERED,"
                                  "DEAD=dead_lettered";
    Draft__Events__V1__ListGroupsRequest req = DRAFT__EVENTS__V1__LIST_GROUPS_REQUEST__INIT;
    req.stream = argc != 0 ? argv[0] : req.stream;
    req.limit = PAGE;
    return dctl_print_all(d, &events_group_service_list_method, &req, "groups", row_of, columns,
                          err);
}

static int cmd_seek(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__SeekGroupRequest req = DRAFT__EVENTS__V1__SEEK_GROUP_REQUEST__INIT;
    Draft__Events__V1__SeekGroupResponse *res;
    dctl_group_name(d, argv[0], &req.stream, &req.name);
    if (dctl_start_parse(d, argv[1], &req.start, err) != 0) {
        return dctl_usage(d, "%s", chassis_error_text(err));
    }
    int rc = DCTL_WRITE(d, events_group_service_seek, &req, &res, err);
    return rc != 0 ? rc : dctl_print_message(d, res->group);
}

static int cmd_delete(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Events__V1__DeleteGroupRequest req = DRAFT__EVENTS__V1__DELETE_GROUP_REQUEST__INIT;
    Draft__Events__V1__DeleteGroupResponse *res;
    dctl_group_name(d, argv[0], &req.stream, &req.name);
    if (DCTL_WRITE(d, events_group_service_delete, &req, &res, err) != 0) {
        return err->code;
    }
    dctl_note_orphaned_dead_letters(d, req.stream);
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "deleted", req.name);
    dctl_add_text(&d->arena, map, "stream", req.stream);
    return dctl_print_or(d, map, "%s/%s  deleted\n", req.stream, req.name);
}

/* clang-format off */
#define GROUP_CONFIG \
    {"ack-wait", 0, DCTL_DURATION, "TIME", "Deliver again what was not answered within (30s).", \
     NULL, false}, \
    {"deliveries", 0, DCTL_NUMBER, "COUNT", "Before an event becomes a dead letter (10).", NULL, \
     false}, \
    {"in-flight", 0, DCTL_NUMBER, "COUNT", "Deliveries not yet answered (1024).", NULL, false}, \
    {"backoff", 0, DCTL_STRING, "TIME,…", \
     "Waits before the second, third … delivery (100ms,500ms,2s,10s,30s,1m); '' = none.", NULL, \
     false}, \
    {"ordered", 0, DCTL_FLAG, NULL, "One at a time per partitionkey, else per subject.", NULL, \
     false}, \
    {"dead-letters", 0, DCTL_STRING, "STREAM", "Where dead letters go (STREAM.GROUP.dead).", \
     NULL, false}, \
    {"push", 0, DCTL_STRING, "URL", "POST the events there instead of waiting for members.", \
     NULL, false}, \
    {"push-structured", 0, DCTL_FLAG, NULL, "Structured mode instead of binary.", NULL, false}, \
    {"push-binary", 0, DCTL_FLAG, NULL, "Binary mode, which is the default.", NULL, false}, \
    {"push-secret", 0, DCTL_STRING, "NAME", "Secret of the broker, sent as bearer token.", NULL, \
     false}, \
    {"push-timeout", 0, DCTL_DURATION, "TIME", "Of one request (10s).", NULL, false}, \
    {"push-concurrency", 0, DCTL_NUMBER, "COUNT", "Requests at a time (16).", NULL, false}, \
    {"push-rate", 0, DCTL_NUMBER, "COUNT", \
     "Requests per minute (as many as the endpoint allows).", NULL, false}, \
    DCTL_DESCRIPTION_OPTION, \
    DCTL_CONFIG_FILE_OPTION
static const struct dctl_option groups_create_options[] = {
    DCTL_FILTER_OPTIONS,
    DCTL_FROM_OPTION,
    GROUP_CONFIG,
    {0},
};
static const struct dctl_option groups_update_options[] = {DCTL_FILTER_OPTIONS, GROUP_CONFIG, {0}};

const struct dctl_command dctl_groups_commands[] = {
    {"groups list", "[STREAM]", "List groups and how far they are.", NULL, 0, 1, NULL, cmd_list},
    {"groups get", "[STREAM/]GROUP", "Show a group and its members.", NULL, 1, 1, NULL, cmd_get},
    {"groups create", "[STREAM/]GROUP", "Make a group: a durable place its members share.",
     NULL, 1, 1, groups_create_options, cmd_create},
    {"groups update", "[STREAM/]GROUP", "Change a group while it is used.",
     "What is not given stays; filters replace all filters. A pushed group whose endpoint was "
     "gone\n"
     "is tried again.", 1, 1, groups_update_options, cmd_update},
    {"groups seek", "[STREAM/]GROUP PLACE", "Move a group; what is in flight is forgotten.",
     "PLACE is new, earliest, a sequence, an RFC 3339 time, or how long ago (10m). "
     "Or a field of the message Start, as NAME=NUMBER: sequence=7.", 2, 2, NULL,
     cmd_seek},
    {"groups delete", "[STREAM/]GROUP", "Remove a group.", NULL, 1, 1, NULL, cmd_delete},
    {0},
};
/* clang-format on */
