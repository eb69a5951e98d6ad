/* The keys of all tables with the values found so far, shared by the files of this module.
 *
 * Threads: none of its own. Ownership: everything lives in the arena of the struct chassis_config.
 */
#ifndef CHASSIS_CONFIG_ENTRY_H
#define CHASSIS_CONFIG_ENTRY_H

#include <chassis/arena.h>
#include <chassis/config.h>

#include "config/names.h"
#include "config/optional.h"
#include "config/yaml.h"

enum { CHASSIS_CONFIG_ITEMS_MAX = 1024 /* of a list, and names for one `*` */ };

struct config_value {
    union {
        const char *text;
        bool boolean;
        int64_t i64;
        uint64_t u64;
        int choice;
        struct chassis_config_list list;
        struct chassis_config_pairs pairs;
    } is;
};

struct config_entry {
    const struct chassis_config_key *key;
    unsigned table;
    const char *name;   /* the key's, or the one found for a key with `*` */
    const char *wild;   /* the text that matches `*`; else NULL */
    const char *text;   /* the value as written; NULL = not set and no default */
    const char *shown;  /* the same without its secrets */
    const char *origin; /* "default", "config.yaml:3", "DRAFT_RAFT_NODE_ID", "--raft.node-id" */
    unsigned file_line; /* where the file set it, 0 = nowhere */
    struct config_value value;
};

struct chassis_config {
    struct chassis_arena arena;
    struct config_entry *entries;
    size_t n, cap;
    struct chassis_buf problems; /* one per line */
    unsigned n_problems;
    const struct config_optional *optional; /* the list; may be NULL */
    const struct config_optional *reading;  /* that of the key which is being read, or NULL */
    unsigned n_optional_problems;
    uint32_t mistaken;           /* a bit for each optional section with a problem */
    struct chassis_buf warnings; /* one per line */
    struct chassis_config_file file;
};

/* Parses `text` as the type of `key`. On failure `ret_why` gives the cause and the valid values. */
bool chassis_config_value_parse(struct chassis_arena *arena, const struct chassis_config_key *key,
                                const char *text, struct config_value *ret_value,
                                char ret_why[256]);
/* Copies the value into the key's field of the caller's struct. */
void chassis_config_value_store(const struct chassis_config_key *key,
                                const struct config_value *value, void *values);
/* "64KiB" from 65536, "5s" from 5000. */
void chassis_config_value_bound(enum chassis_config_type type, int64_t value, char out[48]);
/* "1…65535", "at least 1s"; empty without bounds. */
void chassis_config_value_range(const struct chassis_config_key *key, char out[128]);

/* Levenshtein distance (1965). Texts longer than 96 bytes count as far from everything. */
unsigned chassis_config_distance(const char *a, const char *b);
/* True if `name` matches the pattern. `ret_wild` is the part that matches `*`. */
bool chassis_config_wild_match(const char *pattern, const char *name,
                               struct chassis_view *ret_wild);
/* Suggests a key (with `sections`, a section) for a misspelt `name`. Empty if none is close. */
void chassis_config_nearest(const struct chassis_config *config, const char *name, bool sections,
                            char *out, size_t size);

/* Records a problem in the config. */
void chassis_config_problem(struct chassis_config *config, const char *format, ...)
    CHASSIS_PRINTF(2, 3);
/* The entry of a name, a new one for a name that fits a key with `*`, NULL if it is unknown. */
struct config_entry *chassis_config_find(struct chassis_config *config, const char *name);
/* The text without the user information of its URLs. */
const char *chassis_config_shown(struct chassis_config *config, const char *text);
bool chassis_config_is_section(const struct chassis_config *config, const char *name);
void chassis_config_assign(struct chassis_config *config, struct config_entry *entry,
                           const char *text, const char *origin);

/* If `owner` has a name, a file that belongs to another program is refused. */
void chassis_config_take_file(struct chassis_config *config, const char *path,
                              const struct chassis_config_source *owner);
void chassis_config_take_environment(struct chassis_config *config, char **environment);
void chassis_config_take_flags(struct chassis_config *config, int argc, char **argv);
/* Call last. It changes only keys that no source has set. */
void chassis_config_take_profile(struct chassis_config *config,
                                 const struct chassis_config_pair *own);

#endif
