/* The stores of this instance's configuration.
 *
 * Invariants: a store is known by its name, which each execution keeps. The stores are constant from
 * the runner's start on, but for `probed_ns`. No error text has a secret or a signed URL.
 * Threads: any, unless marked.
 */
#ifndef DRACO_OBJECTS_STORES_H
#define DRACO_OBJECTS_STORES_H

#include <chassis/chassis.h>

#include "draco/executions/stores.h"
#include "draco/objects/azure.h"
#include "draco/objects/s3.h"
#include "fetch/fetch.h"

enum { OBJECTS_STORES_MAX = 256 };

enum objects_kind {
    OBJECTS_OWN,       /* draco.objects.directory, with copies at all members */
    OBJECTS_DIRECTORY, /* that all instances see */
    OBJECTS_BUCKET,
    OBJECTS_CONTAINER,
    OBJECTS_SHARE,
    OBJECTS_SERVICE, /* a provider that is another service */
};

struct objects_store {
    const char *name;
    enum objects_kind kind;
    bool keep;             /* retention deletes nothing */
    const char *directory; /* of a directory; where a share is mounted; else NULL */
    struct chassis_executor
        *threads; /* for all work in `directory`, so a hang stops nothing else */
    const char *share;
    union {
        struct draco_s3 s3;
        struct draco_azure azure;
    };
    _Atomic uint64_t probed_ns; /* since when a look at the directory is awaited; else 0 */
};

static inline bool objects_store_is_remote(const struct objects_store *store)
{
    return store->kind == OBJECTS_BUCKET || store->kind == OBJECTS_CONTAINER;
}

/* stores.c */
/* Reads the configuration and the secrets. CHASSIS_CONFIG. */
int objects_stores_configure(struct chassis_error *err);
/* Does that, and starts the threads of the stores. */
int objects_stores_open(struct chassis_error *err);
/* Without Draco's own. */
struct objects_store *objects_stores(size_t *ret_n);
/* NULL if there is none. */
const struct objects_store *objects_store_named(struct chassis_view name);
/* That of an execution; `name` may be NULL or empty. NULL after an error. */
const struct objects_store *objects_store_of(const char *provider, const char *name,
                                             struct chassis_error *err);
/* Appends a URL of a bucket or a container. It may shorten `until_s`. */
void objects_store_presign(const struct objects_store *store, const char *method, const char *path,
                           int64_t *until_s, struct chassis_buf *out);
/* Whether the answer to a GET or DELETE says that only the object is missing. */
bool objects_store_lacks_object(const struct chassis_fetch_request *answered);

/* directory.c: for stores that have a `directory` */
/* CHASSIS_UNAVAILABLE if a look at it has not returned for long. It does not block. */
int objects_directory_answers(const struct objects_store *store, struct chassis_error *err);
/* CHASSIS_UNAVAILABLE if it is missing, or has lost its marker. It blocks. */
int objects_directory_check(const struct objects_store *store, struct chassis_error *err);
/* For the leader: the marker of a directory that never had one. It blocks. */
int objects_directory_mark(const struct objects_store *store, struct chassis_error *err);
/* Removes the folder of an execution. It blocks. */
int objects_directory_remove(const struct objects_store *store, const char *execution_id,
                             struct chassis_error *err);
/* From this node's replica. */
int objects_store_state(const struct objects_store *store, struct draco_store_state *ret_state,
                        struct chassis_error *err);

typedef void (*objects_done_fn)(void *data, const struct chassis_error *err);

/* remove.c */
struct objects_doomed {
    const char *execution_id;
    const char **names; /* of the inputs, then of the outputs */
    size_t n_inputs, n_outputs;
    uint32_t attempts;
};
/* In a bucket or a container; `doomed` is copied. It sends one request at a time, ends
 * at the first failure, and takes as long as it needs. `done` runs later, on the loop. */
void objects_remove_remote(const struct objects_store *store, const struct objects_doomed *doomed,
                           objects_done_fn done, void *data);

/* retention.c, on the leader's loop */
/* Deletes what is due in a store, until nothing is left or nothing succeeds. `done` runs later, with
 * the last failure. */
void objects_retention_run(const struct objects_store *store, objects_done_fn done, void *data);

/* health.c, on the loop */
void objects_health_start(void);
void objects_health_stop(void);

#endif
