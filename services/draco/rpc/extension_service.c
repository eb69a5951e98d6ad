/* ExtensionService. */
#include "draco/rpc/rpc.h"

#include "draco/rpc/authenticate.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/rpc/search.h"
#include "draco/rpc/validate.h"
#include "draco/rpc/warnings.h"

struct state {
    const struct draco_caller *caller;
    struct chassis_view extension; /* id or name */
    bool published;
    struct draco_warnings warnings;
};

/* NULL: the call has ended. */
static struct state *begin(struct chassis_call *call, unsigned roles)
{
    const struct draco_caller *caller = draco_authorize(call, roles);
    struct state *s = caller != NULL ? chassis_call_state(call) : NULL;
    if (s != NULL) {
        s->caller = caller;
    }
    return s;
}

static bool of_own_tenant(const void *caller, const struct draco_extension *extension)
{
    return chassis_view_eq(((const struct draco_caller *)caller)->tenant, extension->tenant);
}

/* An agent may read what it runs. */
static int read_extension(struct chassis_call *call, struct chassis_txn *txn,
                          struct chassis_error *err)
{
    const struct state *s = chassis_call_state(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct draco_extension e;
    struct record_list versions;
    int r = (s->caller->roles & DRACO_CLIENT) != 0
                ? draco_catalog_find(txn, s->extension, of_own_tenant, s->caller, arena, &e, err)
                : draco_caller_runnable(txn, s->caller, s->extension, arena, &e, err);
    if (r == CHASSIS_PERMISSION_DENIED) {
        struct chassis_error as_client;
        draco_caller_lacks(s->caller, "client", &as_client);
        return chassis_error_wrap(err, "%s; if the caller is an agent", as_client.text);
    }
    if (r != 0 || (r = draco_catalog_versions(txn, e.id, arena, &versions, err)) != 0) {
        return r;
    }
    bool owner = draco_caller_owns(s->caller, &e);
    if (!e.is_active && !owner) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "[E104]: extension '%.*s' is inactive",
                                 DRACO_SHOWN(s->extension));
    }
    struct draco_warnings warnings = s->warnings;
    if (s->published) {
        r = draco_warn_of_name(&warnings, txn, &e, err);
    }
    if (r == 0) {
        EXT(Extension) *m = draco_extension_message(arena, &e, versions, owner);
        m->warnings = warnings.texts;
        m->n_warnings = warnings.n;
        chassis_call_reply(call, m);
    }
    return r;
}

static void changed(struct chassis_call *call, const void *result)
{
    struct state *s = chassis_call_state(call);
    s->extension = ((const struct draco_catalog_path *)result)->extension_id;
    replica_read(call, true, read_extension);
}

static void publish(struct chassis_call *call, const EXT(Extension) *request)
{
    struct state *s = begin(call, DRACO_PUBLISHER);
    struct chassis_error err = {0};
    if (s == NULL) {
        return;
    }
    s->published = true;
    struct draco_publish command = {.owner = draco_caller_owner(s->caller),
                                    .target = chassis_view_str(request->id),
                                    .extension.tenant = s->caller->tenant};
    if (draco_validate_extension(chassis_call_answer_arena(call), request, &command, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        s->warnings.arena = chassis_call_answer_arena(call);
        draco_warn_of_profiles(&s->warnings, &request->base);
        draco_warn_of_attempts(&s->warnings, request);
        replica_write(call, &draco_publish_layout, &command, changed);
    }
}

static void get(struct chassis_call *call, const EXT(ExtensionId) *request)
{
    struct state *s = begin(call, DRACO_CLIENT | DRACO_AGENT);
    if (s != NULL) {
        s->extension = chassis_view_str(request->id);
        replica_read(call, false, read_extension);
    }
}

static int read_page(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    const struct state *s = chassis_call_state(call);
    struct chassis_view owner = draco_caller_owner(s->caller);
    EXT(SearchResponse) page;
    int r = draco_catalog_search(txn, chassis_call_request(call),
                                 (s->caller->roles & DRACO_PUBLISHER) != 0 ? &owner : NULL,
                                 chassis_call_answer_arena(call), &page, err);
    if (r == 0) {
        chassis_call_reply(call, &page);
    }
    return r;
}

static void search(struct chassis_call *call, const EXT(SearchRequest) *request)
{
    if (begin(call, DRACO_CLIENT) != NULL) {
        replica_read(call, false, read_page);
    }
}

static void deactivate(struct chassis_call *call, const EXT(ExtensionId) *request)
{
    const struct state *s = begin(call, DRACO_PUBLISHER);
    if (s != NULL) {
        struct draco_remove command = {draco_caller_owner(s->caller),
                                       {.extension_id = chassis_view_str(request->id),
                                        .version_id = chassis_view_str(request->version_id)}};
        replica_write(call, &draco_remove_layout, &command, changed);
    }
}

struct chassis_service draco_extension_service(struct replica *replica)
{
    static const struct extensions_extension_service_handlers handlers = {publish, get, search,
                                                                          deactivate};
    static const struct chassis_method_options options[] = {
        {"Publish", .is_public = true, .rare = true, .state_bytes = sizeof(struct state)},
        {"Get", .is_public = true, .rare = true, .state_bytes = sizeof(struct state)},
        {"Search", .is_public = true, .rare = true, .state_bytes = sizeof(struct state)},
        {"Remove", .is_public = true, .rare = true, .state_bytes = sizeof(struct state)},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    struct chassis_service service = extensions_extension_service_service(&handlers, replica);
    service.options = options;
    return service;
}
