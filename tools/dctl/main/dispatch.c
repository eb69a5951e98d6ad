/* From argv to a command and its arguments. */
#include <string.h>

#include "cli/ignored.h"
#include "cli/options.h"
#include "deploy/rollout.h"
#include "member/gateway.h"
#include "member/member.h"
#include "setup/forward.h"

/* Is `name` a whole word (or several) at the beginning of `command`? */
static bool has_words(const char *command, const char *name)
{
    size_t n = strlen(name);
    return strncmp(command, name, n) == 0 && (command[n] == '\0' || command[n] == ' ');
}

/* Options begin with '-' and no digit: -5 is a value. */
static bool is_option(const char *word)
{
    return word[0] == '-' && word[1] != '\0' && strchr("0123456789.", word[1]) == NULL;
}

/* An environment could be called "exec" before there was `deploy exec`. In such a project only the
 * form "exec ENVIRONMENT SERVICE … --" means the command. "exec" is `argv[at]`. */
static bool deploys_environment_exec(struct dctl *d, int argc, char **argv, int at)
{
    const char *file = NULL;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--") == 0 && i > at + 2 && !is_option(argv[at + 1]) &&
            !is_option(argv[at + 2])) {
            return false;
        }
        if (machine_listed("-f,--file", argv[i]) && i + 1 < argc) {
            file = argv[++i];
        } else if (strncmp(argv[i], "--file=", strlen("--file=")) == 0) {
            file = argv[i] + strlen("--file=");
        } else if (strncmp(argv[i], "-f", strlen("-f")) == 0) {
            file = argv[i] + strlen("-f");
        }
    }
    return deploy_environment_load(d, file, "exec", &(struct deploy_environment){0},
                                   &(struct chassis_error){0}) == 0;
}

/* The command is the first one or two words that are not options. They are marked in `used`. For a
 * command group alone ("kv"), fills `group` and returns NULL. */
static const struct dctl_command *find_command(struct dctl *d, int argc, char **argv, bool *used,
                                               char group[64])
{
    int first = 0, second = 0;
    for (int i = 1; i < argc && second == 0; i++) {
        if (is_option(argv[i])) {
            i += dctl_value_follows(argv[i]);
        } else if (first == 0) {
            first = i;
        } else {
            second = i;
        }
    }
    group[0] = '\0';
    if (first == 0) {
        return NULL;
    }
    char both[64];
    snprintf(both, sizeof both, "%s%s%s", argv[first], second != 0 ? " " : "",
             second != 0 ? argv[second] : "");
    bool is_argument =
        strcmp(both, "deploy exec") == 0 && deploys_environment_exec(d, argc, argv, second);
    const struct dctl_command *single = NULL;
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        if (!is_argument && strcmp(c->name, both) == 0) {
            used[first] = used[second] = true;
            return c;
        }
        if (strcmp(c->name, argv[first]) == 0) {
            single = c;
        } else if (has_words(c->name, argv[first])) {
            snprintf(group, 64, "%s", argv[first]);
        }
    }
    if (single != NULL) {
        used[first] = true;
    } else if (group[0] == '\0' || second != 0) {
        snprintf(group, 64, "?%.62s", both);
    }
    return single;
}

/* No command was named: prints the help if it was requested, else a usage error. */
static int without_command(struct dctl *d, const char *group)
{
    if (group[0] == '?') {
        return dctl_no_command(d, group + 1);
    }
    bool help = dctl_flag(d, "help");
    dctl_help(help ? d->out : d->err, group);
    return help ? DCTL_OK : DCTL_USAGE;
}

static bool acts_on_this_machine(const char *command)
{
    static const char of_platform[] =
        "add,remove,list,certificate,expiry,revoke,forget,rotate,upgrade,restart";
    return has_words(command, "machine") &&
           !machine_listed(of_platform, command + strlen("machine "));
}

static int open_gateway(struct dctl *d, struct chassis_error *err)
{
    const char *context = dctl_string(d, "context");
    if (context == NULL || strncmp(context, "ssh://", strlen("ssh://")) != 0) {
        return 0;
    }
    if (strcmp(d->command->name, "run") == 0) {
        return dctl_usage(d, "run starts other programs, which cannot call through ssh");
    }
    if (acts_on_this_machine(d->command->name)) {
        return dctl_usage(d, "%s acts on the machine where it runs: use ssh HOST dctl %s",
                          d->command->name, d->command->name);
    }
    return machine_gateway_open(d, context, err);
}

/* Applies --env. `operand` is the command's first, or NULL. */
static int enter_environment(struct dctl *d, const char *operand, struct chassis_error *err)
{
    const char *name = dctl_string(d, "env"), *command = d->command->name;
    if (name == NULL || strcmp(command, "logs") == 0) { /* that finds the machines itself */
        return 0;
    }
    if (strncmp(d->command->args, "ENVIRONMENT", strlen("ENVIRONMENT")) == 0) {
        return operand != NULL && strcmp(operand, name) == 0
                   ? 0
                   : dctl_usage(d, "--env names another environment than the argument");
    }
    if (dctl_flag(d, "context")) {
        return dctl_usage(d, "give only one of --env and --context");
    }
    if (acts_on_this_machine(command) || has_words(command, "new") ||
        has_words(command, "context") || machine_listed("run,release", command)) {
        return dctl_usage(d, "%s acts on the machine where it runs, and takes no --env", command);
    }
    const char *leaving = machine_listed("machine remove,machine revoke", command) ? operand : NULL;
    if (strcmp(command, "machine add") == 0) {
        leaving = dctl_string(d, "replace");
    }
    return deploy_enter_environment(d, name, leaving, err);
}

int dctl_dispatch(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    char group[64];
    bool *used = chassis_arena_zalloc(&d->arena, (size_t)argc * sizeof *used);
    char **rest = chassis_arena_zalloc(&d->arena, ((size_t)argc + 1) * sizeof *rest);
    int n = 0;
    /* Only as the first word: some commands have an option of that name. */
    static char version[] = "version";
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        char **words = chassis_arena_zalloc(&d->arena, ((size_t)argc + 1) * sizeof *words);
        argv = memcpy(words, argv, (size_t)argc * sizeof *words);
        argv[1] = version;
    }
    d->command = find_command(d, argc, argv, used, group);
    bool options_end = false;
    for (int i = 1; i < argc; i++) {
        if (used[i]) {
            continue;
        }
        if (!options_end && strcmp(argv[i], "--") == 0) {
            options_end = true;
        } else if (!options_end && is_option(argv[i])) {
            if (d->command == NULL && group[0] == '?') {
                break; /* report the unknown command instead */
            }
            int rc = dctl_parse_option(d, argc, argv, &i);
            if (rc != 0) {
                return rc;
            }
        } else {
            rest[n++] = argv[i];
        }
    }
    if (d->command == NULL) {
        return without_command(d, group);
    }
    if (dctl_flag(d, "help")) {
        dctl_help(d->out, d->command->name);
        return DCTL_OK;
    }
    if (n < (int)d->command->args_min || n > (int)d->command->args_max) {
        return dctl_usage(d, n < (int)d->command->args_min ? "%s needs %s" : "%s takes only %s",
                          d->command->name,
                          d->command->args[0] != '\0' ? d->command->args : "options");
    }
    d->format = dctl_choice(d, "output", DCTL_TABLE, DCTL_TABLE);
    dctl_warn_of_ignored(d);
    if (forward_is_needed(d)) {
        return forward_command(d, n, rest, err);
    }
    CHASSIS_TRY(enter_environment(d, rest[0], err));
    CHASSIS_TRY(open_gateway(d, err));
    return d->command->run(d, n, rest, err);
}
