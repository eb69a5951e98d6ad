/* Configuration keys, declared as a list in the source that reads them:
 *
 *     #define KEYS(KEY) \
 *         KEY(timeout_ms, DURATION, "job.timeout", "5s", "Time for a job.", .min = 1, .max = 60000)
 *     CONFIG_KEYS(config, KEYS);
 *
 * Every service that links the source has these keys. `config.timeout_ms` holds the default from the
 * start of the process, and the configured value once the service boots. Then it is constant.
 * A row has field, type, name, default and help. Other members of struct chassis_config_key follow
 * by name. The type PAIRS is for a name with `*`.
 *
 * Values that several sources read, or that tests set for each instance, are part of a module's
 * options. Their list stands in its header, and the service passes the table to chassis_with_config:
 *
 *     struct job_options { CONFIG_FIELDS(JOB_KEYS) };
 *     CONFIG_TABLE(job_keys, job_options, JOB_KEYS);
 *
 * A source has at most one CONFIG_KEYS and one CONFIG_TABLE.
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

/* The keys of one CONFIG_KEYS. */
struct config_declared {
    const struct chassis_config_key *table;
    void *values;
    struct config_declared *next;
};
/* Runs before main. */
void config_declare(struct config_declared *keys);
/* All of this program, sorted by their first key. */
const struct config_declared *config_declared(void);

/* clang-format off */
/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are names */
#define CONFIG_FIELD(field, type, ...) CONFIG_C_##type field;
#define CONFIG_FIELDS(KEYS)            KEYS(CONFIG_FIELD)

#define CONFIG_ROW(self, field, type, name, initial, ...) \
    {name, CHASSIS_CONFIG_##type, offsetof(self, field), initial, .help = __VA_ARGS__},
#define CONFIG_TABLE_ROW(...) CONFIG_ROW(config_self, __VA_ARGS__)
#define CONFIG_KEYS_ROW(...)  CONFIG_ROW(struct config_values, __VA_ARGS__)
#define CONFIG_TABLE(table, tag, KEYS) \
    typedef struct tag config_self; \
    const struct chassis_config_key table[] = {KEYS(CONFIG_TABLE_ROW) {0}}
#define CONFIG_KEYS(variable, KEYS) \
    static struct config_values { CONFIG_FIELDS(KEYS) } variable; \
    static const struct chassis_config_key config_rows[] = {KEYS(CONFIG_KEYS_ROW) {0}}; \
    __attribute__((constructor)) static void config_declare_keys(void) \
    { \
        static struct config_declared declared = {config_rows, &variable, NULL}; \
        config_declare(&declared); \
    } \
    struct config_values
/* NOLINTEND(bugprone-macro-parentheses) */
/* clang-format on */

#endif
