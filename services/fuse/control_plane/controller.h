/* The controller writes routes. All other code only reads them.
 *
 *   put ─▶ shadow.h against the model ─▶ content as it is? ──yes──▶ ask the store ──still so──▶ answer
 *                                             │ no                        │ not any more
 *                                             ▼                           ▼
 *          store: one transaction ──ABORTED, a concurrent writer──▶ read again while the caller waits
 *             │ committed
 *             ▼
 *          wait until the model has it (4 s at most) ─▶ answer
 *
 * Invariants: a change is answered once, when it is committed or refused. An unchanged route is not
 * written. A change applies only to the version that it was checked against.
 * Threads: the loop. Ownership: arguments are copied or referenced.
 */
#ifndef FUSE_CONTROL_PLANE_CONTROLLER_H
#define FUSE_CONTROL_PLANE_CONTROLLER_H

#include <chassis/executor.h>
#include <chassis/log.h>

#include "config/keys.h"
#include "model.h"
#include "store.h"
#include "checks/validate.h"

struct fuse_controller;

#define FUSE_CONTROLLER_KEYS(KEY)                                                                  \
    KEY(versions_kept, INT, "fuse.history.versions", "20", "Versions kept of each route.",         \
        .min = 1, .max = 1000)

struct fuse_controller_config {
    CONFIG_FIELDS(FUSE_CONTROLLER_KEYS)
};
extern const struct chassis_config_key fuse_controller_keys[];

struct fuse_controller_options {
    struct fuse_model *model; /* listened to */
    struct fuse_store *store;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    int64_t (*wall_ns)(void *data);
    /* convert.h's fuse_route_of_bytes. */
    struct fuse_route *(*parse)(struct chassis_view encoded, struct fuse_problems *problems);
    /* Gets the `data` of a change. */
    bool (*caller_waits)(void *data);
    struct fuse_controller_config config;
    unsigned routes_max;  /* 0 = 100,000 */
    unsigned changes_max; /* concurrent changes; 0 = 1,000 */
};
struct fuse_controller *fuse_controller_new(const struct fuse_controller_options *options);
/* No change may be in progress, and the model must not notify its listeners any more. */
void fuse_controller_free(struct fuse_controller *controller);

/* The result of a change. Valid only during the callback. */
struct fuse_result {
    /* 0, an error of the store, CHASSIS_NOT_FOUND, CHASSIS_INVALID_ARGUMENT (see `problems`),
     * CHASSIS_ABORTED (not at the expected version) or CHASSIS_RESOURCE_EXHAUSTED (too many routes
     * or concurrent changes). */
    int code;
    const struct chassis_error *err;
    uint64_t version; /* the new one, or the present one when nothing changed */
    bool unchanged;
    const struct fuse_problems *problems; /* warnings, too */
};
typedef void (*fuse_result_cb)(const struct fuse_result *result, void *data);

struct fuse_write {
    enum {
        FUSE_WRITE_PUT, /* stores `route` */
        FUSE_WRITE_DELETE,
        FUSE_WRITE_ROLLBACK, /* stores the content of `to_version`, if it is kept and still valid */
    } op;
    const char *name;
    const struct fuse_route *route;
    uint64_t to_version;      /* 0 = the previous one */
    const uint64_t *expected; /* the required version; 0 = the route must not exist; NULL = any */
    const char *actor;
    fuse_result_cb done;
    void *data; /* of `done` */
    /* Set if a service declares its own route: see guards.h. Its name, and that in its certificate.
     * Both are borrowed until `done`. */
    const char *service, *certificate;
    bool keeps_own_guards, keeps_match;
};
void fuse_controller_write(struct fuse_controller *controller, const struct fuse_write *write);

#endif
