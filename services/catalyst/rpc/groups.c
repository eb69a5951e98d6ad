/* GroupService. Join is in join.c, Pull and Answer are in pull.c. */
#include "catalyst/rpc/reply.h"
#include "catalyst/rpc/start.h"
#include "catalyst/rpc/access.h"

/* The group that a call is about. It is the call's state. */
struct target {
    struct cat_groups *groups;
    struct chassis_view stream, name;
};

static const struct target *set_target(struct chassis_call *call, const char *stream,
                                       const char *name)
{
    struct target *t = chassis_arena_alloc(chassis_call_answer_arena(call), sizeof *t);
    *t = (struct target){cat_service_of(call)->groups, cat_stream_or_default(stream),
                         chassis_view_str(name)};
    chassis_call_set_state(call, t);
    return t;
}

/* A cat_done_cb: answers with the target as it is now. */
static void reply_group(void *call, int status, const struct chassis_error *failure)
{
    const struct target *t = chassis_call_state(call);
    struct cat_group_info info;
    struct chassis_error err = {0};
    if (status != 0 || cat_group_get(t->groups, t->stream, t->name, &info, &err) != 0) {
        chassis_call_fail_error(call, status != 0 ? failure : &err);
        return;
    }
    cat_reply_with(call,
                   cat_group_message(chassis_call_answer_arena(call), &info, cat_shows_urls(call)));
}

static void configure(struct chassis_call *call, const EV(GroupConfig) * wanted,
                      void (*change)(struct cat_groups *, const struct cat_group_config *,
                                     cat_done_cb, void *))
{
    struct chassis_error err = {0};
    struct cat_group_config config;
    if (cat_group_config_of(chassis_call_answer_arena(call), wanted, &config, &err) != 0 ||
        access_check(call, &(struct access_need){ACCESS_MANAGE_STREAMS, .name = config.stream},
                     &err) != 0 ||
        cat_check_group(call, &config, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    change(set_target(call, wanted->stream, wanted->name)->groups, &config, reply_group, call);
}

static void create(struct chassis_call *call, const EV(CreateGroupRequest) * req)
{
    configure(call, req->config, cat_group_create);
}

static void update(struct chassis_call *call, const EV(UpdateGroupRequest) * req)
{
    configure(call, req->config, cat_group_update);
}

static void get(struct chassis_call *call, const EV(GetGroupRequest) * req)
{
    if (cat_may_look(call, set_target(call, req->stream, req->name)->stream)) {
        reply_group(call, 0, NULL);
    }
}

static void seek(struct chassis_call *call, const EV(SeekGroupRequest) * req)
{
    struct chassis_error err = {0};
    struct cat_start start;
    if (cat_start_of(req->start, &start, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    const struct target *t = set_target(call, req->stream, req->name);
    if (!access_require(call, ACCESS_MANAGE_STREAMS, t->stream)) {
        return;
    }
    cat_group_seek(t->groups, t->stream, t->name, start, reply_group, call);
}

static void delete (struct chassis_call *call, const EV(DeleteGroupRequest) * req)
{
    const struct target *t = set_target(call, req->stream, req->name);
    if (!access_require(call, ACCESS_MANAGE_STREAMS, t->stream)) {
        return;
    }
    cat_group_delete(t->groups, t->stream, t->name, cat_reply_empty, call);
}

static int list_one(void *data, const struct cat_group_info *info)
{
    struct cat_page *page = data;
    if (!cat_shows(page->call, info->config.stream)) {
        return 0;
    }
    struct chassis_arena *arena = chassis_call_answer_arena(page->call);
    EV(Group) *group = cat_group_message(arena, info, cat_shows_urls(page->call));
    char *token = chassis_arena_printf(arena, "%s/%s", group->config->stream, group->config->name);
    return cat_page_add(page, group, token);
}

static void list(struct chassis_call *call, const EV(ListGroupsRequest) * req)
{
    struct cat_page page;
    if (!cat_may_list(call) || !cat_page_begin(&page, call, req->limit)) {
        return;
    }
    const char *slash = strchr(req->page_token, '/'); /* "stream/name": neither has a slash */
    if (slash == NULL && req->page_token[0] != '\0') {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "field 'page_token' is none that was given out");
        return;
    }
    cat_group_list(cat_service_of(call)->groups, chassis_view_str(req->stream),
                   chassis_view(req->page_token, strcspn(req->page_token, "/")),
                   chassis_view_str(slash != NULL ? slash + 1 : ""), list_one, &page);
    cat_page_reply(&page);
}

static const struct events_group_service_handlers handlers = {
    .create = create,
    .update = update,
    .get = get,
    .list = list,
    .delete = delete,
    .seek = seek,
    .join = {.message = cat_join_message, .end = cat_join_end},
    .pull = cat_rpc_pull,
    .answer = cat_rpc_answer,
};
static struct chassis_method_options options[] = {
    {.method = "Join"}, /* these two are filled in below */
    {.method = "Pull"},
    {.method = "Answer", .access = CHASSIS_ACCESS_SERVICE, .runs_on = CHASSIS_ON_LOOP},
    {.method = "Get", CAT_READ_ONLY},
    {.method = "List", CAT_READ_ONLY},
    {.method = "*", .access = CHASSIS_ACCESS_OPERATOR, .runs_on = CHASSIS_ON_LOOP},
    {.method = NULL},
};

struct chassis_service cat_group_service(struct cat_service *data)
{
    struct chassis_service service = events_group_service_service(&handlers, data);
    options[0] = cat_join_options;
    options[1] = cat_pull_options;
    service.options = options;
    return service;
}
