/* Sections of a configuration that a service can run without.
 *
 * Threads: one, before the values are in use. Ownership: the list of sections is borrowed.
 */
#ifndef CHASSIS_CONFIG_OPTIONAL_H
#define CHASSIS_CONFIG_OPTIONAL_H

#include <chassis/config.h>

/* A list has at most 32, and ends with a NULL name. The first that contains a key counts. */
struct config_optional {
    const char *name;  /* of a section or a key */
    const char *reset; /* the section or key whose defaults switch the part off; NULL = none */
};

/* As chassis_config_load, but succeeds if all problems are in optional sections. Those are then
 * switched off, and `ret_problems` has the problems. `optional` may be NULL. */
int config_load_with_optional(const struct chassis_config_source *source,
                              const struct config_optional *optional,
                              struct chassis_config **ret_config, struct chassis_buf *ret_problems,
                              struct chassis_error *err);
/* The optional section of a key or of its variable; NULL if it has none. */
const struct config_optional *config_find_optional(const struct chassis_config *config,
                                                   const char *name);
/* Gives the keys of `section->reset` their defaults, also in the caller's structs. */
void config_switch_off(struct chassis_config *config, const struct config_optional *section,
                       void *const *structs);

#endif
