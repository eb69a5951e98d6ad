#include "catalyst/rpc/access.h"

#include "runtime/runtime.h"

#define EVENTS "/draft.events.v1."
#define ACTORS "/core.message_broker.actors.v1."

/* Any other method of class service needs the right `call` on Catalyst. */
static const char *const methods[] = {
    ACTORS "Producer/Produce",
    ACTORS "Consumer/Consume",
    EVENTS "EventService/Publish",
    EVENTS "EventService/PublishStream",
    EVENTS "EventService/Subscribe",
    EVENTS "EventService/Read",
    EVENTS "EventService/Tail",
    EVENTS "StreamService/Create",
    EVENTS "StreamService/Update",
    EVENTS "StreamService/Get",
    EVENTS "StreamService/List",
    EVENTS "StreamService/Purge",
    EVENTS "StreamService/Delete",
    EVENTS "GroupService/Create",
    EVENTS "GroupService/Update",
    EVENTS "GroupService/Get",
    EVENTS "GroupService/List",
    EVENTS "GroupService/Delete",
    EVENTS "GroupService/Seek",
    EVENTS "GroupService/Join",
    EVENTS "GroupService/Pull",
    EVENTS "GroupService/Answer",
    EVENTS "DeadLetterService/List",
    EVENTS "DeadLetterService/Peek",
    EVENTS "DeadLetterService/Replay",
    EVENTS "DeadLetterService/Purge",
    "POST /events",
    "GET /events",
    "/draft.events.relay.v1.Tunnel/POST",
    "/draft.events.relay.v1.Tunnel/GET",
    NULL,
};

enum { BESIDE_CONSUME = 1 << ACCESS_PRODUCE_STREAMS | 1 << ACCESS_MANAGE_STREAMS };

static bool is_change_stream(const void *rules, struct chassis_view stream)
{
    return access_is_change_stream(rules, stream);
}

/* Between terms no call is served. */
static bool has_dead_changes(void *data, const struct access_rules *rules,
                             struct chassis_view stream)
{
    const struct cat_service *service = data;
    return service->groups != NULL &&
           cat_dead_letters_come_from(service->groups, stream, is_change_stream, rules);
}

void cat_access_start(struct chassis_server *server, struct cat_service *service)
{
    access_guard_set_methods(server, methods, 1 << ACCESS_CONSUME_STREAMS | BESIDE_CONSUME);
    access_guard_set_origins(server, has_dead_changes, service);
}

bool cat_has_rules(void *chassis)
{
    return access_guard_mode(chassis_runtime_server(chassis)) == ACCESS_ON;
}

bool cat_has_strict_rules(void *chassis)
{
    return cat_has_rules(chassis) && access_guard_is_strict(chassis_runtime_server(chassis));
}

static int check(struct chassis_call *call, enum access_right right, struct chassis_view stream,
                 struct chassis_error *err)
{
    return access_check(call, &(struct access_need){right, .name = stream}, err);
}

static int check_all_streams(struct chassis_call *call, struct chassis_error *err)
{
    return access_check(call, &(struct access_need){ACCESS_MANAGE_STREAMS, .prefix = true}, err);
}

static bool passed(struct chassis_call *call, int rc, const struct chassis_error *err)
{
    if (rc != 0) {
        chassis_call_fail_error(call, err);
    }
    return rc == 0;
}

/* ---- consuming ---- */

int cat_check_consume(struct chassis_call *call, struct chassis_view stream,
                      struct chassis_error *err)
{
    return check(call, ACCESS_CONSUME_STREAMS, stream, err);
}

bool cat_may_consume(struct chassis_call *call, struct chassis_view stream)
{
    struct chassis_error err;
    return passed(call, cat_check_consume(call, stream, &err), &err);
}

/* ---- configurations ---- */

/* Both send the stream's events elsewhere. A webhook also makes Catalyst call any URL, with any of
 * its secrets. */
int cat_check_group(struct chassis_call *call, const struct cat_group_config *config,
                    struct chassis_error *err)
{
    bool dead = config->dead_letter_stream.len != 0, push = config->push.url.len != 0;
    int rc = dead || push ? cat_check_consume(call, config->stream, err) : 0;
    rc =
        rc == 0 && dead ? check(call, ACCESS_PRODUCE_STREAMS, config->dead_letter_stream, err) : rc;
    return rc == 0 && push ? check_all_streams(call, err) : rc;
}

/* So no stream needs more rights than it did when its readers, webhooks and queries were let in. */
int cat_check_dead_letters(void *server, struct chassis_view stream, struct chassis_view dead,
                           struct chassis_error *err)
{
    if (access_guard_mode(server) != ACCESS_ON) {
        return 0;
    }
    int from = access_guard_has_changes(server, stream, err);
    int to = from == 1 ? access_guard_has_changes(server, dead, err) : from;
    if (from == 1 && to == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "stream '%.*s' has Blueprint's changes, and the access rules do "
                                 "not guard '%.*s' for those: use the default dead-letter stream, "
                                 "or one named '%.*s.NAME.dead'",
                                 CHASSIS_VIEW_ARG(stream), CHASSIS_VIEW_ARG(dead),
                                 CHASSIS_VIEW_ARG(stream));
    }
    return to < 0 ? to : 0;
}

/* Subject rules take events that would have gone to other streams. */
int cat_check_stream(struct chassis_call *call, const struct cat_stream_config *config,
                     struct chassis_error *err)
{
    int rc = check(call, ACCESS_MANAGE_STREAMS, config->name, err);
    return rc == 0 && config->takes.n != 0 ? check_all_streams(call, err) : rc;
}

/* ---- looking ---- */

static struct access_need to_look_at(struct chassis_view stream)
{
    return (struct access_need){ACCESS_CONSUME_STREAMS, .name = stream, .others = BESIDE_CONSUME};
}

bool cat_may_look(struct chassis_call *call, struct chassis_view stream)
{
    struct chassis_error err;
    const struct access_need need = to_look_at(stream);
    return passed(call, access_check(call, &need, &err), &err);
}

bool cat_could_look(struct chassis_call *call, struct chassis_view stream)
{
    const struct access_need need = to_look_at(stream);
    return access_passes(call, &need);
}

bool cat_shows_urls(struct chassis_call *call)
{
    return access_passes(call, &(struct access_need){ACCESS_MANAGE_STREAMS, .prefix = true});
}

bool cat_may_list(struct chassis_call *call)
{
    struct chassis_error err;
    return passed(call, access_begin_filter(call, ACCESS_NO_RIGHT, &err), &err);
}

bool cat_shows(struct chassis_call *call, struct chassis_view stream)
{
    const struct access_need need = to_look_at(stream);
    return access_shows(call, &need, false);
}
