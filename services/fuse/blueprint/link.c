#include "link.h"

#include <chassis/metrics.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/hash.h"
#include "fuse/control_plane/convert/convert.h"
#include "fuse/control_plane/invalid.h"
#include "fuse/control_plane/services.h"
#include "store.h"
#include "platform/blueprint.h"

enum { REVOKED_MS = 2000 };

static void may_be_synced(void *data)
{
    struct fuse_link *link = data;
    if (link->routes.synced && link->quarantines.synced && link->processes.synced &&
        !link->listing_routes && fuse_salvage_is_settled(&link->salvage) && !link->was_synced) {
        link->was_synced = true;
        chassis_log_info(link->log, "everything is known",
                         chassis_f_u64("routes", fuse_model_n_routes(link->model)),
                         chassis_f_u64("revision", link->routes.revision));
        link->synced(link->data);
    }
}

/* ---- a revoked certificate ---- */

/* While a certificate is being replaced, a connection may still have the former one. So a Fuse that
 * has been following needs more than one refusal. */
static void lost(void *data, const char *why)
{
    struct fuse_link *link = data;
    uint64_t now_ns = chassis_now_ns(link->loop);
    if (link->is_revoked || strstr(why, "the client certificate is revoked") == NULL) {
        return;
    }
    link->refused_ns = link->refused_ns != 0 ? link->refused_ns : now_ns;
    if (!link->was_synced || now_ns - link->refused_ns >= REVOKED_MS * CHASSIS_NS_PER_MS) {
        link->is_revoked = true;
        link->revoked(link->data, true);
    }
}

static void accepted(struct fuse_link *link)
{
    link->refused_ns = 0;
    if (link->is_revoked) {
        link->is_revoked = false;
        link->revoked(link->data, false);
    }
}

/* ---- routes ---- */

static void routes_begin(void *data)
{
    struct fuse_link *link = data;
    fuse_salvage_forget_all(&link->salvage);
    link->listing_routes = true;
    fuse_model_routes_begin(link->model);
}

static void invalid(struct fuse_link *link, const char *key, struct chassis_view value,
                    const struct informer_meta *meta, const struct fuse_problems *problems)
{
    const struct fuse_problem *problem = problems->items;
    while (!problem->is_error && problem + 1 < problems->items + problems->n) {
        problem++;
    }
    chassis_counter_add(link->invalid, 1);
    chassis_log_error(link->log, "a route in Blueprint cannot be used: its requests get 503",
                      chassis_f_str("route", key), chassis_f_u64("version", meta->revision),
                      chassis_f_str("field", problem->field), chassis_f_str("text", problem->text));
    char name[FUSE_NAME_MAX + 1];
    struct chassis_buf cause = {0};
    fuse_invalid_name(key, name);
    fuse_problem_print(problem, &cause);
    fuse_salvage_put(&link->salvage, name, (const char *)cause.data, value,
                     &(struct fuse_entry){NULL, meta->revision, meta->created_revision,
                                          meta->time_ns, meta->actor});
    chassis_buf_fini(&cause);
}

static void route_put(void *data, const char *key, struct chassis_view value,
                      const struct informer_meta *meta)
{
    struct fuse_link *link = data;
    struct fuse_problems problems = {0};
    struct fuse_route *route = fuse_route_of_bytes(value, &problems);
    if (route != NULL && strcmp(route->name, key) != 0) {
        problems.n = 0;
        fuse_problem_error(&problems, "name", "is not the key of its record");
    }
    if (problems.n_errors != 0) {
        invalid(link, key, value, meta, &problems);
    } else {
        fuse_salvage_forget(&link->salvage, key);
        fuse_model_put_route(link->model, route, meta->revision, meta->created_revision,
                             meta->time_ns, meta->actor);
    }
    fuse_route_unref(route);
    may_be_synced(link);
}

static void route_deleted(void *data, const char *key, uint64_t revision)
{
    struct fuse_link *link = data;
    char name[FUSE_NAME_MAX + 1];
    fuse_invalid_name(key, name);
    fuse_salvage_forget(&link->salvage, name);
    fuse_model_delete_route(link->model, name, revision);
    may_be_synced(link);
}

static void routes_end(void *data, uint64_t revision)
{
    struct fuse_link *link = data;
    link->listing_routes = false;
    fuse_model_routes_end(link->model, revision);
    may_be_synced(link);
}

/* ---- quarantines ---- */

static struct fuse_link_mark *mark_of(struct fuse_link *link, const char *key)
{
    for (size_t i = 0; i < link->n_marks; i++) {
        if (strcmp(link->marks[i].key, key) == 0) {
            return &link->marks[i];
        }
    }
    return NULL;
}

static void deliver(struct fuse_link *link, const char *key, struct chassis_view record)
{
    char group[FUSE_QUARANTINE_KEY_MAX + 1], route[FUSE_QUARANTINE_KEY_MAX + 1];
    if (fuse_quarantine_key_parse(key, group, route)) {
        link->quarantine(link->data, group, route, record);
    } else {
        chassis_log_warn(link->log, "a quarantine record has no valid key",
                         chassis_f_str("key", key));
    }
}

static void forget(struct fuse_link *link, struct fuse_link_mark *mark)
{
    char *key = mark->key;
    *mark = link->marks[--link->n_marks];
    deliver(link, key, chassis_view(NULL, 0));
    free(key);
}

static void quarantines_begin(void *data)
{
    struct fuse_link *link = data;
    for (size_t i = 0; i < link->n_marks; i++) {
        link->marks[i].seen = false;
    }
}

static void quarantine_put(void *data, const char *key, struct chassis_view value,
                           const struct informer_meta *meta)
{
    struct fuse_link *link = data;
    struct fuse_link_mark *mark = mark_of(link, key);
    if (mark == NULL) {
        link->marks =
            array_grow(link->marks, &link->cap_marks, link->n_marks + 1, sizeof *link->marks);
        mark = &link->marks[link->n_marks++];
        mark->key = chassis_base_strdup(key);
    }
    mark->seen = true;
    deliver(link, key, value);
}

static void quarantine_deleted(void *data, const char *key, uint64_t revision)
{
    struct fuse_link *link = data;
    struct fuse_link_mark *mark = mark_of(link, key);
    if (mark != NULL) {
        forget(link, mark);
    }
}

static void quarantines_end(void *data, uint64_t revision)
{
    struct fuse_link *link = data;
    for (size_t i = link->n_marks; i-- > 0;) {
        if (!link->marks[i].seen) {
            forget(link, &link->marks[i]);
        }
    }
    may_be_synced(link);
}

/* ---- processes ---- */

static enum fuse_instance_state state_of(const SD(Process) * p)
{
    if (p->host_lost) {
        return FUSE_INSTANCE_LOST;
    }
    if (p->running_state == SD_RUNNING(PROCESS_DICONNECTED)) {
        return FUSE_INSTANCE_DISCONNECTED;
    }
    if (p->running_state != SD_RUNNING(PROCESS_RUNNING)) {
        return FUSE_INSTANCE_STARTING;
    }
    return p->health_state == SD_HEALTH(PROCESS_HEALTHY) ? FUSE_INSTANCE_USABLE
                                                         : FUSE_INSTANCE_UNHEALTHY;
}

static const char *metadata_of(const SD(Process) * p, const char *key)
{
    for (size_t i = 0; i < p->n_metadata; i++) {
        if (strcmp(p->metadata[i]->key, key) == 0) {
            return p->metadata[i]->value;
        }
    }
    return "";
}

/* An instance has the revision of its registration, which a new watch also reports. */
static void process_put(void *data, const SD(Process) * p)
{
    struct fuse_link *link = data;
    const char *release = metadata_of(p, "draft.release");
    struct fuse_instance instance = {
        .pid = p->pid,
        .service = p->name,
        .group = p->group,
        .rpc_address = p->ip_address,
        .http_address = p->http_address,
        .locality = p->local,
        .tls_name = metadata_of(p, "draft.tls_name"),
        .client_required = strcmp(metadata_of(p, "draft.tls_client_required"), "true") == 0,
        .state = state_of(p),
        .release = {.hash = chassis_fnv1a(release, strlen(release)),
                    .deployment = strtoull(metadata_of(p, "draft.deployment"), NULL, 10)},
    };
    fuse_model_put_instance(link->model, &instance, p->incarnation);
    /* An instance that is starting may not have sent its metadata yet. */
    if (instance.state == FUSE_INSTANCE_STARTING ||
        strcmp(metadata_of(p, "draft.marks_streams"), "true") == 0) {
        return;
    }
    if (fuse_model_note_unmarked_streams(link->model, p->pid) && p->ip_address[0] != '\0' &&
        instance.state == FUSE_INSTANCE_USABLE) {
        chassis_log_warn(link->log, FUSE_UNMARKED_STREAMS, chassis_f_str("target", p->name));
    }
}

static void processes_begin(void *data)
{
    fuse_model_instances_begin(((struct fuse_link *)data)->model);
}

static void process_deleted(void *data, const char *pid, uint64_t revision)
{
    fuse_model_delete_instance(((struct fuse_link *)data)->model, pid, revision);
}

static void processes_end(void *data, uint64_t revision)
{
    fuse_model_instances_end(((struct fuse_link *)data)->model, revision);
    accepted(data);
    may_be_synced(data);
}

/* ---- lifecycle ---- */

static void follow(struct informer *informer, struct informer_options options, const char *kind,
                   const struct informer_ops *ops)
{
    options.kind = kind;
    options.ops = ops;
    informer_start(informer, &options);
}

void fuse_link_start(struct fuse_link *link)
{
    static const struct informer_ops routes = {
        .begin = routes_begin, .put = route_put, .deleted = route_deleted, .end = routes_end};
    static const struct informer_ops quarantines = {.begin = quarantines_begin,
                                                    .put = quarantine_put,
                                                    .deleted = quarantine_deleted,
                                                    .end = quarantines_end};
    static const struct informer_ops processes = {.begin = processes_begin,
                                                  .put_process = process_put,
                                                  .deleted = process_deleted,
                                                  .end = processes_end,
                                                  .lost = lost};
    const struct informer_options options = {
        .client = link->client, .executor = link->loop, .log = link->log, .data = link};
    link->invalid = chassis_counter("fuse_routes_invalid_total",
                                    "Records of routes that could not be used.", NULL, 0);
    link->salvage = (struct fuse_salvage){link->model, link->store, link->loop,
                                          .salvaged = may_be_synced, .data = link};
    follow(&link->routes, options, FUSE_KIND_ROUTE, &routes);
    follow(&link->quarantines, options, FUSE_KIND_QUARANTINE, &quarantines);
    follow(&link->processes, options, NULL, &processes);
    fuse_address_start(&link->address, options);
}

void fuse_link_stop(struct fuse_link *link)
{
    informer_stop(&link->routes);
    informer_stop(&link->quarantines);
    informer_stop(&link->processes);
    fuse_salvage_forget_all(&link->salvage);
    fuse_address_stop(&link->address);
    for (size_t i = 0; i < link->n_marks; i++) {
        free(link->marks[i].key);
    }
    free(link->marks);
    link->marks = NULL;
    link->n_marks = link->cap_marks = 0;
}
