#include "catalyst/rpc/admit.h"

#include "catalyst/rpc/access.h"

struct broker_filters cat_member_filters(const EV(JoinRequest) * req)
{
    return req->create != NULL
               ? (struct broker_filters){req->create->filters, req->create->n_filters}
               : (struct broker_filters){0};
}

struct broker_filters cat_client_filters(const EV(JoinRequest) * req)
{
    return req->n_group_filters != 0
               ? (struct broker_filters){req->group_filters, req->n_group_filters}
               : cat_member_filters(req);
}

static int validate(struct chassis_arena *arena, struct broker_filters filters,
                    struct chassis_error *err)
{
    struct cat_filter *compiled = NULL;
    int rc = cat_filter_of(arena, filters.items, filters.n, &compiled, err);
    cat_filter_free(compiled);
    return rc;
}

int cat_admit_config(struct chassis_call *call, const EV(JoinRequest) * req,
                     struct cat_group_config *ret_config, struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct broker_filters all = broker_filters_plain(cat_client_filters(req));
    struct cat_group_config config = {0};
    if (req->create == NULL && req->n_group_filters != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'group_filters' needs 'create'");
    }
    if (req->create != NULL &&
        (cat_group_config_of(arena, req->create, &config, err) != 0 ||
         validate(arena, cat_member_filters(req), err) != 0 || validate(arena, all, err) != 0)) {
        return err->code;
    }
    config.stream = cat_stream_or_default(req->stream);
    config.name = chassis_view_str(req->group);
    config.filter = cat_filters_encoded(arena, all);
    if (cat_check_consume(call, config.stream, err) != 0 ||
        cat_check_group(call, &config, err) != 0) {
        return err->code;
    }
    *ret_config = config;
    return 0;
}

bool cat_admit_widen(struct chassis_call *call, struct cat_group_config *config,
                     struct broker_filters wanted)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct broker_filters has = cat_filters_decoded(arena, config->filter), wider;
    if (config->push.url.len != 0) { /* it refuses the member */
        return false;
    }
    bool widens = broker_filters_widen(arena, has, wanted, &wider);
    if (wanted.n != 0 && !broker_filters_imply(wanted, widens ? wider : has)) {
        chassis_log_warn(chassis_call_logger(call),
                         "a member's group has a further filter, which holds for the member too",
                         chassis_f_view("stream", config->stream),
                         chassis_f_view("group", config->name));
    }
    if (!widens) {
        return false;
    }
    chassis_log_info(chassis_call_logger(call),
                     "a member asks for more events: widening the filters of its group",
                     chassis_f_view("stream", config->stream),
                     chassis_f_view("group", config->name));
    config->filter = cat_filters_encoded(arena, wider);
    return true;
}

int cat_admit_pull(struct chassis_call *call, const struct cat_group_config *group,
                   const EV(GroupConfig) * create, struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct broker_filters wanted = {create->filters, create->n_filters}, wider;
    if (wanted.n == 0 || chassis_view_eq(cat_filters_encoded(arena, wanted), group->filter)) {
        return 0;
    }
    if (validate(arena, wanted, err) != 0) {
        return err->code;
    }
    struct broker_filters has = cat_filters_decoded(arena, group->filter);
    if (!broker_filters_widen(arena, has, wanted, &wider) || broker_filters_imply(has, wanted)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "group '%.*s' has other events than field 'create.filters' asks for: "
                             "use another group, or update this one",
                             CHASSIS_VIEW_ARG(group->name));
}
