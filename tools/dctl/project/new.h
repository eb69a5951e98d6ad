/* The parts of dctl new.
 *
 * Threads: the main thread. Ownership: texts live in the arena.
 */
#ifndef DCTL_NEW_H
#define DCTL_NEW_H

#include "dctl.h"

enum { DCTL_PLAN_MAX = 16 };

/* Files to be written, all or none. Begin with the arena and the folder. */
struct dctl_plan {
    struct chassis_arena *arena;
    const char *folder;
    struct {
        const char *name, *value;
    } variables[DCTL_PLAN_MAX];
    unsigned n_variables;
    struct dctl_plan_file {
        const char *path; /* in the folder */
        const char *text;
        const char *before; /* of a file that is changed; NULL = it must not exist */
    } files[DCTL_PLAN_MAX];
    unsigned n_files;
};

/* new_plan.c */
void dctl_plan_set(struct dctl_plan *plan, const char *name, const char *value);
/* The template with the value of each variable in the place of @name@. */
const char *dctl_plan_fill(struct dctl_plan *plan, const char *template);
/* A new file. Both are templates. */
void dctl_plan_create(struct dctl_plan *plan, const char *path, const char *text);
void dctl_plan_change(struct dctl_plan *plan, const char *path, const char *before,
                      const char *text);
bool dctl_plan_exists(struct dctl_plan *plan, const char *path);
int dctl_plan_read(struct dctl_plan *plan, const char *path, const char **ret_text,
                   struct chassis_error *err);
/* CHASSIS_ALREADY_EXISTS if a new file is there. After a failure the files are as they were. */
int dctl_plan_write(struct dctl_plan *plan, struct chassis_error *err);

/* new_entry.c: each keeps all of `text`, with its comments and its kind of line ends. */
const char *dctl_text_append(struct chassis_arena *arena, const char *text, const char *more);
/* A draft.yaml with the service at the end of its list; NULL if its layout does not allow that. */
const char *dctl_yaml_add_service(struct chassis_arena *arena, const char *text, const char *name,
                                  bool has_key);
/* With `has_key`, this variable of the entry gives the service its API key under dctl run. */
#define DCTL_DEV_KEY "DEV_API_KEY"

enum { DCTL_CONSOLE_PORT = 2300 };
/* new.c: the first port from `wanted` on that has no listener. */
unsigned dctl_free_port(unsigned wanted);

#endif
