/* Specifications of resources, from what people write to what the machine stores, and their status.
 *
 *     file or body ──▶ value ──▶ validated, with defaults ──▶ struct drs_spec
 *     message ───────────╯
 *
 * Invariants: equal specifications have equal bodies, in whichever form they came.
 * Threads: any. Ownership: everything lies in the arena, which must have no limit.
 */
#ifndef DRASI_RESOURCES_RESOURCES_H
#define DRASI_RESOURCES_RESOURCES_H

#include "drasi/connectors/connectors.h"
#include "drasi/formats/formats.h"

struct drs_warnings {
    char **items;
    size_t n;
};
void drs_warn(struct drs_warnings *warnings, struct chassis_arena *arena, struct chassis_view text);

/* Specifications that belong together. Fill the first part, zero the rest. */
struct drs_specs {
    struct chassis_arena *arena;
    const char *container;
    bool plain_passwords;
    bool temporary; /* a query needs no subscriptions */

    struct drs_spec *items;
    struct drs_warnings *warnings; /* for each item */
    size_t n;
    struct chassis_view zones; /* this node's table of time zones, if a query needs one */
    uint32_t version;          /* of the cluster, that they need */
    const char *newest;        /* the kind or field that needs it */
};

/* Errors of all these are CHASSIS_INVALID_ARGUMENT or the like, and name the field. */
int drs_kind_parse(const char *text, enum drs_kind *ret_kind, struct chassis_error *err);
int drs_name_validate(const char *name, struct chassis_error *err);
int drs_specs_add(struct drs_specs *specs, enum drs_kind kind, const char *name,
                  struct drs_value spec, struct chassis_error *err);
/* `text` is JSON or YAML. */
int drs_specs_add_text(struct drs_specs *specs, enum drs_kind kind, const char *name,
                       struct chassis_view text, struct chassis_error *err);
int drs_specs_add_file(struct drs_specs *specs, const DQ(File) * file, struct chassis_error *err);
int drs_specs_add_message(struct drs_specs *specs, const DQ(Resource) * resource,
                          struct chassis_error *err);

/* Of a source or reaction. */
struct drs_connector_spec drs_resource_connector(const struct drs_resource *resource,
                                                 struct chassis_arena *arena);
/* Without a status. */
int drs_spec_message(const struct drs_spec *spec, struct chassis_arena *arena,
                     DQ(Resource) * *ret_message, struct chassis_error *err);

/* As drs_read_resource, but the container exists before anybody has applied it. */
int drs_resource_find(struct chassis_txn *txn, const char *container, enum drs_kind kind,
                      const char *name, struct chassis_arena *arena,
                      struct drs_resource *ret_resource, struct chassis_error *err);
/* Its warnings begin with `warnings`. */
int drs_status_read(struct chassis_txn *txn, const struct drs_resource *resource, int64_t now_ms,
                    struct drs_warnings warnings, struct chassis_arena *arena,
                    DQ(Status) * *ret_status, struct chassis_error *err);
/* The object of the REST routes: {"id","spec","status"}. */
void drs_resource_print(const struct drs_spec *spec, const DQ(Status) * status,
                        const char *container, const char *host, struct chassis_buf *out);
/* The member "warnings":[…]. */
void drs_warnings_print(struct drs_warnings warnings, struct chassis_buf *out);

#endif
