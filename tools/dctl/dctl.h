/* What the files of dctl share: the command table's types, the state of one run, exit codes.
 *
 * Invariants: every command, option and argument is described once, in a table. Parsing, help,
 * completion and the reference page come from the tables.
 * Threads: the main thread, except callbacks of streams and of the supervisor, which say so.
 * Ownership: everything of a run lives in dctl->arena until the program ends.
 */
#ifndef DCTL_DCTL_H
#define DCTL_DCTL_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/error.h>

enum dctl_exit {
    DCTL_OK = 0,
    DCTL_FAILED = 1,
    DCTL_USAGE = 2,
    DCTL_NOT_FOUND = 3,
    DCTL_UNAVAILABLE = 4,
    DCTL_CONFIG = 5, /* the context or a draft.yaml is unusable */
};

enum dctl_value {
    DCTL_FLAG, /* no value */
    DCTL_STRING,
    DCTL_NUMBER,   /* 0 … 2^64-1 */
    DCTL_DURATION, /* 500ms, 5s, 2m, 1h, 7d; a bare number is seconds */
    DCTL_SIZE,     /* bytes: 1000, 64KiB, 2MiB, 1GiB */
    DCTL_CHOICE,
    DCTL_FILE,
};

struct dctl_option {
    const char *name; /* "endpoint", given as --endpoint; NULL ends a table */
    char letter;      /* 'o' for -o; 0 = none */
    enum dctl_value value;
    const char *arg;            /* name of the value in help */
    const char *help;           /* one sentence */
    const char *const *choices; /* DCTL_CHOICE: NULL-terminated */
    bool repeated;
};

struct dctl;

struct dctl_command {
    const char *name; /* "kv get"; NULL ends the table */
    const char *args; /* "KEY" */
    const char *help; /* one line */
    const char *more; /* further help; may be NULL */
    unsigned args_min, args_max;
    const struct dctl_option *options; /* may be NULL */
    /* Returns the exit code, or a negative code with `err`, which dctl_main reports. */
    int (*run)(struct dctl *d, int argc, char **argv, struct chassis_error *err);
};

enum dctl_format {
    DCTL_TABLE,
    DCTL_JSON,
    DCTL_YAML,
};

enum { DCTL_GIVEN_MAX = 64 };

struct dctl_given {
    const struct dctl_option *option;
    const char *value; /* NULL for a flag */
};

struct dctl {
    struct chassis_arena arena;
    const struct dctl_command *command;
    struct dctl_given given[DCTL_GIVEN_MAX];
    unsigned n_given;
    enum dctl_format format;
    bool terminal; /* `out` is a terminal */
    bool colour;
    FILE *out, *err;
    int out_errno;                     /* of the first failed write of a result */
    const struct dctl_column *columns; /* of a streamed table */
    unsigned documents;                /* written so far, for separators */
    uint32_t timeout_ms;               /* of calls without --timeout; 0 = the default */
    uint32_t keepalive_ms;             /* of clients that are opened from now on; 0 = the default */
    struct chassis_client *client;
    const char *target;           /* of the client: "host:port,…" */
    const char *platform_service; /* that the client calls, such as "blueprint"; NULL = unknown */
    const char *left_out;         /* which part of the context was ignored, and why; NULL = none */
    const struct dctl_context *context; /* in place of the user's; NULL = none */
};

/* Formats a text that lives as long as the command. */
#define DCTL_TEXT(d, ...) chassis_arena_printf(&(d)->arena, __VA_ARGS__)

/* commands.c */
const struct dctl_command *dctl_commands(void); /* all of them */

/* main.c: parse and run; `argv[0]` is the program. Testable without a process. */
int dctl_main(int argc, char **argv, FILE *out, FILE *err);

/* dispatch.c: parses and runs the command; the result is that of its `run`. */
int dctl_dispatch(struct dctl *d, int argc, char **argv, struct chassis_error *err);

/* options.c */
extern const struct dctl_option dctl_global_options[];
/* The value given last for an option of the command or a global one; NULL without. */
const char *dctl_string(const struct dctl *d, const char *name);
/* True if the option was given, with or without a value. */
bool dctl_flag(const struct dctl *d, const char *name);
/* Copies for the fields of a request. Without the option: "", `otherwise`, an empty array. */
char *dctl_field(struct dctl *d, const char *name);
char *dctl_field_or(struct dctl *d, const char *name, const char *otherwise);
char **dctl_fields(struct dctl *d, const char *name, size_t *ret_n);
/* The index of the value among the option's choices, plus `first`. */
int dctl_choice(const struct dctl *d, const char *name, int first, int otherwise);
/* Checked while parsing; `otherwise` when it was not given. */
uint64_t dctl_number(const struct dctl *d, const char *name, uint64_t otherwise);
uint64_t dctl_duration_ms(const struct dctl *d, const char *name, uint64_t otherwise);
uint64_t dctl_size(const struct dctl *d, const char *name, uint64_t otherwise);
/* For numbers, times and sizes that go into fields of 32 bits. `names` ends with NULL. Returns 0 or
 * the exit code. */
int dctl_check_32_bits(struct dctl *d, const char *const *names);
/* The `nth` value (from 0) of a repeated option; NULL beyond. */
const char *dctl_repeated(const struct dctl *d, const char *name, unsigned nth);
int dctl_parse_number(const char *text, uint64_t *ret_number);
int dctl_parse_duration_ms(const char *text, uint64_t *ret_ms);
/* An RFC 3339 time, or a duration ago ("10m"). */
bool dctl_parse_time_ns(const char *text, uint64_t *ret_ns);
/* Splits an argument such as 'k: v' at `at`. False if the separator is missing. */
bool dctl_split(struct dctl *d, const char *text, char at, char **ret_left, char **ret_right);

/* help.c */
void dctl_help(FILE *out, const char *prefix); /* "" = all; "kv" = a group; "kv get" = one */
/* Reports an unknown command and suggests a similar one. Returns the exit code. */
int dctl_no_command(struct dctl *d, const char *given);

/* output.c: fprintf for untrusted text. Escapes terminal control characters. */
void dctl_printf(FILE *to, const char *format, ...) CHASSIS_PRINTF(2, 3);
void dctl_vprintf(FILE *to, const char *format, va_list args);

/* Report on standard error; returns the exit code that fits. */
int dctl_usage(struct dctl *d, const char *format, ...) CHASSIS_PRINTF(2, 3);
int dctl_fail(struct dctl *d, const struct chassis_error *err);
int dctl_exit_of(int code);

/* Each table is at the end of the file that implements its commands. */
extern const struct dctl_command dctl_machine_commands[], dctl_history_commands[];
extern const struct dctl_command dctl_kv_commands[], dctl_kv_watch_commands[],
    dctl_kv_cas_commands[], dctl_kv_txn_commands[], dctl_services_commands[],
    dctl_cluster_commands[], dctl_cluster_members_commands[], dctl_events_produce_commands[],
    dctl_events_consume_commands[], dctl_streams_commands[], dctl_groups_commands[],
    dctl_dlq_commands[], dctl_devices_commands[], dctl_route_add_commands[], dctl_routes_commands[],
    dctl_route_explain_commands[], dctl_routes_validate_commands[], dctl_proxies_commands[],
    dctl_queries_commands[], dctl_queries_results_commands[], dctl_sources_commands[],
    dctl_sources_push_commands[], dctl_reactions_commands[], dctl_call_commands[],
    dctl_trace_commands[], dctl_context_commands[], dctl_run_commands[], dctl_probe_commands[],
    dctl_completion_commands[], dctl_help_commands[];
extern const struct dctl_command dctl_extensions_commands[], dctl_execution_run_commands[],
    dctl_executions_commands[], dctl_agents_commands[];
extern const struct dctl_command dctl_execution_logs_commands[], dctl_schedules_commands[],
    dctl_pause_commands[], dctl_limits_commands[];
extern const struct dctl_command dctl_status_commands[], dctl_trust_commands[];
extern const struct dctl_command dctl_release_commands[], dctl_machine_secrets_commands[];
extern const struct dctl_command dctl_new_commands[], dctl_proxies_bootstrap_commands[];
extern const struct dctl_command dctl_route_certificates_commands[];
extern const struct dctl_command dctl_register_commands[], dctl_notify_commands[];
extern const struct dctl_command dctl_console_commands[];
extern const struct dctl_command dctl_access_commands[], dctl_sites_commands[];
extern const struct dctl_command dctl_apps_commands[], dctl_deploy_commands[];
extern const struct dctl_command dctl_publish_commands[], dctl_follow_commands[],
    dctl_upgrade_commands[];

#endif
