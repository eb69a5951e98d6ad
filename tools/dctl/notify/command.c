/* dctl machine notify: its options and its settings. */
#include <errno.h>
#include <unistd.h>

#include "base/view.h"
#include "cli/output.h"
#include "cli/value.h"
#include "fetch/fetch.h"
#include "member/member.h"
#include "notify.h"

#define SETTINGS MACHINE_NOTIFY
#define TIMER    "draft-notify.timer"
#define SPACE    " \t\r\n"

enum { BEGIN_AFTER_MS = 30000, END_AFTER_MS = 300000, AFTER_MAX_MS = 86400000 };

static int read_settings(struct dctl *d, notify_settings **ret_settings, struct chassis_error *err)
{
    if (access(SETTINGS, F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "this machine notifies nobody: give --webhook or --command");
    }
    const char *text = host_read(d, SETTINGS, err);
    void *message;
    if (text == NULL) {
        return dctl_code_of(err);
    }
    /* The parser's error could quote a URL. */
    if (chassis_from_json(&draft__machines__v1__notify_settings__descriptor, chassis_view_str(text),
                          CHASSIS_JSON_IGNORE_UNKNOWN, &d->arena, &message, NULL) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "'" SETTINGS "' is damaged: give --webhook or --command again");
    }
    *ret_settings = message;
    return 0;
}

/* NULL for "". */
static const char *host_of(struct dctl *d, const char *url)
{
    char host[CHASSIS_FETCH_HOST_MAX];
    return chassis_fetch_host(url, host, NULL, NULL) == 0 ? MACHINE_TEXT(d, "%s", host) : NULL;
}

static int show(struct dctl *d, const notify_settings *s)
{
    const char *webhook = host_of(d, s->webhook), *heartbeat = host_of(d, s->heartbeat);
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "webhook_host", webhook);
    dctl_add_bool(&d->arena, map, "command", s->command[0] != '\0');
    dctl_add_text(&d->arena, map, "heartbeat_host", heartbeat);
    return dctl_print_or(
        d, map, "%s sends findings to %s%s\n", machine_own_name(d),
        webhook != NULL ? MACHINE_TEXT(d, "a webhook at %s", webhook) : "a command",
        heartbeat != NULL ? MACHINE_TEXT(d, ", and a heartbeat to %s", heartbeat) : "");
}

static int read_url(struct dctl *d, const char *option, char **ret_url, struct chassis_error *err)
{
    struct chassis_view text;
    if (!dctl_flag(d, option)) {
        return 0;
    }
    if (dctl_read_text(d, dctl_string(d, option), &text, err) != 0) {
        return dctl_code_of(err);
    }
    char *url = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(text));
    url += strspn(url, SPACE);
    char *end = url + strcspn(url, SPACE);
    bool one_word = end[strspn(end, SPACE)] == '\0';
    *end = '\0';
    if (!one_word || host_of(d, url) == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "--%s is no http or https URL",
                                 option);
    }
    *ret_url = url;
    return 0;
}

static int encode_options(struct dctl *d, const char **ret_json, struct chassis_error *err)
{
    notify_settings s = DRAFT__MACHINES__V1__NOTIFY_SETTINGS__INIT;
    uint64_t begin_ms = dctl_duration_ms(d, "begin-after", BEGIN_AFTER_MS);
    uint64_t end_ms = dctl_duration_ms(d, "end-after", END_AFTER_MS);
    s.command = MACHINE_TEXT(d, "%s", dctl_field_or(d, "command", ""));
    if (dctl_flag(d, "webhook") == (s.command[0] != '\0')) {
        return dctl_usage(d,
                          "give either --webhook or --command, together with all other settings");
    }
    if (begin_ms > AFTER_MAX_MS || end_ms > AFTER_MAX_MS) {
        return dctl_usage(d, "--begin-after and --end-after are at most 1d");
    }
    s.begin_after_s = (uint32_t)(begin_ms / 1000);
    s.end_after_s = (uint32_t)(end_ms / 1000);
    s.expect = dctl_fields(d, "expect", &s.n_expect);
    s.ignore = dctl_fields(d, "ignore", &s.n_ignore);
    CHASSIS_TRY(read_url(d, "webhook", &s.webhook, err));
    CHASSIS_TRY(read_url(d, "heartbeat", &s.heartbeat, err));
    struct chassis_buf json = {0};
    int rc = chassis_to_json(&s, &json, err);
    *ret_json = chassis_arena_text(&d->arena, chassis_arena_take(&d->arena, &json));
    return rc;
}

int notify_read_options(struct dctl *d, const char **ret_json, struct chassis_error *err)
{
    static const char *const keys[] = {"webhook", "command",     "heartbeat", "expect",
                                       "ignore",  "begin-after", "end-after"};
    bool sets = false;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        sets |= dctl_flag(d, keys[i]);
    }
    if (sets + dctl_flag(d, "settings") + dctl_flag(d, "test") + dctl_flag(d, "run") +
            dctl_flag(d, "off") >
        1) {
        return dctl_usage(d, "--settings, --test, --run and --off take no other option");
    }
    *ret_json = NULL;
    if (dctl_flag(d, "settings")) {
        struct chassis_view text;
        CHASSIS_TRY(dctl_read_text(d, dctl_file_input(d, dctl_string(d, "settings")), &text, err));
        *ret_json = chassis_arena_text(&d->arena, text);
    }
    return sets ? encode_options(d, ret_json, err) : 0;
}

static int store_settings(struct dctl *d, const char *json, struct chassis_error *err)
{
    notify_settings *s;
    if (draft__machines__v1__notify_settings__from_json(chassis_view_str(json), &d->arena, &s,
                                                        NULL) != 0 ||
        (host_of(d, s->webhook) == NULL) == (s->command[0] == '\0')) {
        return dctl_usage(d, "--settings needs a copy of " SETTINGS);
    }
    CHASSIS_TRY(host_write(SETTINGS, chassis_view_str(json), 0600, false, err));
    CHASSIS_TRY(host_systemctl(d, "enable", TIMER, err));
    CHASSIS_TRY(host_systemctl(d, "restart", TIMER, err));
    return show(d, s);
}

static int test(struct dctl *d, const notify_settings *s, struct chassis_error *err)
{
    if (notify_send(d, s, machine_own_name(d), &(struct notify_plan){0}, err) != 0 ||
        notify_heartbeat(s, err) != 0) {
        return dctl_code_of(err);
    }
    return dctl_print_or(d, dctl_map(&d->arena), "the test message was accepted\n");
}

static int switch_off(struct dctl *d, struct chassis_error *err)
{
    if (unlink(SETTINGS) != 0 && errno != ENOENT) {
        return chassis_error_code(err, -errno, "remove '" SETTINGS "'");
    }
    notify_forget_failure(d);
    return dctl_print_or(d, dctl_map(&d->arena), "this machine notifies nobody\n");
}

static int cmd_notify(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    notify_settings *s = NULL;
    const char *json = NULL;
    CHASSIS_TRY(notify_read_options(d, &json, err));
    if (geteuid() != 0) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "run this command as root, on a machine of the platform, or give --env");
    }
    if (json != NULL) {
        return store_settings(d, json, err);
    }
    if (dctl_flag(d, "off")) {
        return switch_off(d, err);
    }
    if (read_settings(d, &s, err) != 0 || s == NULL) {
        return dctl_code_of(err);
    }
    if (dctl_flag(d, "run")) {
        return notify_run(d, s, err);
    }
    return dctl_flag(d, "test") ? test(d, s, err) : show(d, s);
}

/* clang-format off */
static const struct dctl_option options[] = {
    {"webhook", 0, DCTL_STRING, "URL", "Post each message here, as JSON. @FILE or - reads the URL.", NULL, false},
    {"command", 0, DCTL_STRING, "COMMAND", "Run this instead, with the JSON as its input and the text in $DRAFT_MESSAGE.", NULL, false},
    {"heartbeat", 0, DCTL_STRING, "URL", "Request this after each run. @FILE or - reads the URL.", NULL, false},
    {"expect", 0, DCTL_STRING, "SERVICE", "It is an error if this service has no instance.", NULL, true},
    {"ignore", 0, DCTL_STRING, "ID", "Leave out a finding or a kind.", NULL, true},
    {"begin-after", 0, DCTL_DURATION, "TIME", "Send a finding when it is seen again after this time (30s).", NULL, false},
    {"end-after", 0, DCTL_DURATION, "TIME", "Send its end when it was not seen for this time (5m).", NULL, false},
    {"settings", 0, DCTL_FILE, "FILE", "Take all these from a copy of " SETTINGS ".", NULL, false},
    {"skip", 0, DCTL_STRING, "MACHINE", "With --env: leave out this machine, as when it is down.", NULL, true},
    {"test", 0, DCTL_FLAG, NULL, "Send a test message and a heartbeat.", NULL, false},
    {"run", 0, DCTL_FLAG, NULL, "Check now and send what is due, as the timer does.", NULL, false},
    {"off", 0, DCTL_FLAG, NULL, "Delete this machine's settings.", NULL, false},
    {0},
};

const struct dctl_command dctl_notify_commands[] = {
    {"machine notify", "", "Send a message when a finding begins or ends.",
     "As root on a machine, or with --env on all. The timer draft-notify runs the checks of\n"
     "dctl status every minute. Without options, shows where messages go.", 0, 0, options, cmd_notify},
    {0},
};
/* clang-format on */
