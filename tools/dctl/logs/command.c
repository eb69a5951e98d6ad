/* dctl logs: its options. */
#include <string.h>

#include "cli/value.h"
#include "logs.h"
#include "metrics/trace.h"

enum { LINES = 200, LINES_OF_A_SEARCH = 10000, TRACE_DIGITS_MIN = 6, TRACE_DIGITS = 32 };

static int read_time(struct dctl *d, const char *option, uint64_t *ret_ns)
{
    const char *text = dctl_string(d, option);
    if (text != NULL && !dctl_parse_time_ns(text, ret_ns)) {
        return dctl_usage(d, "--%s: '%s' is neither like 10m nor like 2026-12-30T08:00:00Z", option,
                          text);
    }
    return 0;
}

/* The beginning of an id, or a whole traceparent. */
static int read_trace(struct dctl *d, struct logs_query *q)
{
    struct chassis_trace parent;
    q->trace = dctl_lower(&d->arena, dctl_field(d, "trace"));
    if (chassis_trace_parse(chassis_view_str(q->trace), &parent) == 0) {
        q->trace = chassis_arena_strndup(&d->arena, strchr(q->trace, '-') + 1, TRACE_DIGITS);
    }
    size_t digits = strspn(q->trace, "0123456789abcdef");
    if (dctl_flag(d, "trace") &&
        (q->trace[digits] != '\0' || digits < TRACE_DIGITS_MIN || digits > TRACE_DIGITS)) {
        return dctl_usage(d, "--trace takes the first %d to %d hexadecimal digits of an id",
                          TRACE_DIGITS_MIN, TRACE_DIGITS);
    }
    return 0;
}

static int cmd_logs(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    bool journals = dctl_flag(d, "env") || dctl_flag(d, "ssh");
    uint64_t lines = dctl_number(
        d, "lines", dctl_flag(d, "since") || dctl_flag(d, "trace") ? LINES_OF_A_SEARCH : LINES);
    struct logs_query q = {.service = argv[0],
                           .until_ns = UINT64_MAX,
                           .level = dctl_choice(d, "level", CHASSIS_LOG_TRACE, CHASSIS_LOG_TRACE),
                           .lines = (size_t)lines,
                           .follow = dctl_flag(d, "follow")};
    CHASSIS_TRY(read_time(d, "since", &q.since_ns));
    CHASSIS_TRY(read_time(d, "until", &q.until_ns));
    CHASSIS_TRY(read_trace(d, &q));
    if (lines > LOGS_LINES_MAX) {
        return dctl_usage(d, "--lines: the limit is %d", LOGS_LINES_MAX);
    }
    if (q.until_ns < q.since_ns || (q.follow && dctl_flag(d, "until"))) {
        return dctl_usage(d, "--until must be later than --since, and does not go with --follow");
    }
    if (dctl_flag(d, "env") + dctl_flag(d, "ssh") + dctl_flag(d, "address") > 1) {
        return dctl_usage(d, "give only one of --env, --ssh and --address");
    }
    if ((dctl_flag(d, "skip") || dctl_flag(d, "file")) && !dctl_flag(d, "env")) {
        return dctl_usage(d, "--skip and --file need --env");
    }
    struct logs_merge merge;
    logs_merge_init(&merge, d, &q);
    int rc = journals ? logs_read_journals(&merge, err) : logs_read_instances(&merge, err);
    if (rc == 0 && merge.printed == 0 && lines != 0) {
        dctl_printf(d->err, "dctl: no line of '%s' matches\n", q.service);
    }
    logs_merge_fini(&merge);
    return rc;
}

/* clang-format off */
static const char *const levels[] = {"trace", "debug", "info", "warn", "error", "fatal", NULL};

static const struct dctl_option logs_options[] = {
    {"follow", 'f', DCTL_FLAG, NULL, "Go on with new lines, through restarts and deployments.", NULL, false},
    {"lines", 'n', DCTL_NUMBER, "COUNT", "The last so many lines (200; with --since or --trace, 10000).", NULL, false},
    {"since", 0, DCTL_STRING, "TIME", "From this long ago (1h), or from a time of RFC 3339.", NULL, false},
    {"until", 0, DCTL_STRING, "TIME", "Up to such a time.", NULL, false},
    {"level", 0, DCTL_CHOICE, "LEVEL", "Records of this level and above, and text without a level.", levels, false},
    {"trace", 0, DCTL_STRING, "ID", "Lines of the trace whose id begins so.", NULL, false},
    {"env", 0, DCTL_STRING, "ENVIRONMENT", "Read the journals of the project's machines, by SSH.", NULL, false},
    {"file", 0, DCTL_FILE, "FILE", "The draft.yaml that has this environment.", NULL, false},
    {"skip", 0, DCTL_STRING, "MACHINE", "Leave out the journal of this machine.", NULL, true},
    {"ssh", 0, DCTL_STRING, "[USER@]HOST", "Read the journal of this machine. Needs no Blueprint.", NULL, true},
    {"address", 0, DCTL_STRING, "HOST:PORT", "Ask the process at this address. Needs no Blueprint.", NULL, true},
    {0},
};

const struct dctl_command dctl_logs_commands[] = {
    {"logs", "SERVICE", "Print the logs of all instances of a service, merged by time.",
     "Asks the living instances for the records in their memory. With --env or --ssh it reads\n"
     "journald, which also has the last words of dead processes. Exits with 4 if an instance or a\n"
     "machine has not answered; the others are shown.",
     1, 1, logs_options, cmd_logs},
    {0},
};
/* clang-format on */
