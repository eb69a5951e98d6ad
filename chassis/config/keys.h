/* One list of keys gives the fields of a struct and the table of <chassis/config.h> that fills them.
 *
 *     #define JOB_KEYS(KEY) \
 *         KEY(timeout_ms, DURATION, "job.timeout", "5s", "Time for a job.", .min = 1, .max = 60000)
 *     struct job_options { CONFIG_FIELDS(JOB_KEYS) };
 *     CONFIG_TABLE(job_keys, job_options, JOB_KEYS);      at most one in a source file
 *
 * A row has field, type, name, default and help. Other members of struct chassis_config_key follow
 * by name. The type PAIRS is for a name with `*`.
 */
#ifndef CHASSIS_CONFIG_KEYS_H
#define CHASSIS_CONFIG_KEYS_H

#include <chassis/config.h>

#define CONFIG_C_STRING   const char *
#define CONFIG_C_BOOL     bool
#define CONFIG_C_INT      int64_t
#define CONFIG_C_SIZE     uint64_t
#define CONFIG_C_DURATION uint64_t
#define CONFIG_C_ENUM     int
#define CONFIG_C_LIST     struct chassis_config_list
#define CONFIG_C_PAIRS    struct chassis_config_pairs

#define CHASSIS_CONFIG_PAIRS CHASSIS_CONFIG_STRING
#define CONFIG_CHOICES(...)  ((const char *const[]){__VA_ARGS__, NULL})

/* clang-format off */
/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are names */
#define CONFIG_FIELD(field, type, ...) CONFIG_C_##type field;
#define CONFIG_FIELDS(KEYS)            KEYS(CONFIG_FIELD)

#define CONFIG_ROW(field, type, name, initial, ...) \
    {name, CHASSIS_CONFIG_##type, offsetof(config_self, field), initial, .help = __VA_ARGS__},
#define CONFIG_TABLE(table, tag, KEYS) \
    typedef struct tag config_self; \
    const struct chassis_config_key table[] = {KEYS(CONFIG_ROW) {0}}
/* NOLINTEND(bugprone-macro-parentheses) */
/* clang-format on */

#endif
