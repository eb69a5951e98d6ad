/* dctl access: roles, bindings, tokens, and switching the rules on. */
#include <string.h>
#include <time.h>

#include "access/rules.h"
#include "base/view.h"
#include "cli/connect.h"
#include "draft/access/v1/access.chassis.h"
#include "draft/process/v1/process.chassis.h"

#define AC(name)      Draft__Access__V1__##name
#define AC_INIT(name) DRAFT__ACCESS__V1__##name##__INIT

static const char *const modes[] = {"off", "dry run", "on"};

static const char *mode_text(AC(Mode) mode)
{
    return (unsigned)mode <= ACCESS_ON ? modes[mode] : "unknown";
}

static const char *time_text(struct dctl *d, uint64_t seconds)
{
    char text[32];
    struct tm tm;
    time_t t = (time_t)seconds;
    if (seconds == 0 || gmtime_r(&t, &tm) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &tm) == 0) {
        return NULL;
    }
    return chassis_arena_strdup(&d->arena, text);
}

static int get_rules(struct dctl *d, AC(Rules) * *ret_rules, struct chassis_error *err)
{
    static AC(Rules) none = AC_INIT(RULES);
    AC(GetRulesRequest) req = AC_INIT(GET_RULES_REQUEST);
    AC(GetRulesResponse) * res;
    int rc = DCTL_READ(d, access_service_get_rules, &req, &res, err);
    *ret_rules = rc == 0 && res->rules != NULL ? res->rules : &none;
    return rc;
}

static int change(struct dctl *d, const AC(ChangeRulesRequest) * req, struct chassis_error *err)
{
    AC(ChangeRulesResponse) * res;
    return DCTL_CALL(d, access_service_change_rules, dctl_request_id(d), req, &res, err);
}

/* ACCESS_NO_RIGHT after a usage error. */
static enum access_right right_of(struct dctl *d, const char *verb, const char *resource)
{
    enum access_right right = access_right_of(chassis_view_str(verb), chassis_view_str(resource));
    if (right == ACCESS_NO_RIGHT) {
        dctl_usage(d,
                   "'%s %s' is no right. Of records: read, write. Of services: register, find, "
                   "call, expose. Of streams: produce, consume, manage. Of routes: read, write",
                   verb, resource);
    }
    return right;
}

static void add_right(struct dctl *d, struct dctl_node *row, AC(Right) right, const char *pattern,
                      const char *type)
{
    dctl_add_text(&d->arena, row, "right", access_verb((enum access_right)right));
    dctl_add_text(&d->arena, row, "resource", access_resource((enum access_right)right));
    dctl_add_text(&d->arena, row, "pattern", pattern);
    dctl_add_text(&d->arena, row, "type", type);
}

static struct dctl_node *binding_rows(struct dctl *d, AC(Binding) *const *bindings, size_t n)
{
    struct dctl_node *list = dctl_list(&d->arena);
    for (size_t i = 0; i < n; i++) {
        struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
        dctl_add_text(&d->arena, row, "caller", bindings[i]->caller);
        dctl_add_text(&d->arena, row, "role", bindings[i]->role);
    }
    return list;
}

/* ---- the mode ---- */

/* Only Drasi and Draco call the services of users. */
static void warn_of_lent_roles(struct dctl *d, const AC(SetModeResponse) * res)
{
    for (size_t i = 0; i < res->n_bindings; i++) {
        const AC(Binding) *b = res->bindings[i];
        if ((strcmp(b->role, "draft.drasi") == 0 || strcmp(b->role, "draft.draco") == 0) &&
            strncmp(b->caller, "service:", strlen("service:")) == 0) {
            dctl_printf(d->err,
                        "dctl: warning: every service that %s calls gets its token, and can use "
                        "the role %s: give it a client certificate, and run this command again\n",
                        b->caller + strlen("service:"), b->role);
        }
    }
}

static int set_mode(struct dctl *d, enum access_mode mode, struct chassis_error *err)
{
    static const char *const texts[] = {
        "access rules are off",
        "access rules are in a dry run: dctl access denied shows what they would refuse",
        "access rules are on"};
    AC(SetModeRequest) req = AC_INIT(SET_MODE_REQUEST);
    AC(SetModeResponse) * res;
    req.mode = (AC(Mode))mode;
    if (DCTL_CALL(d, access_service_set_mode, dctl_request_id(d), &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "mode", modes[mode]);
    dctl_add(map, "bound", binding_rows(d, res->bindings, res->n_bindings));
    for (size_t i = 0; i < res->n_bindings && d->format == DCTL_TABLE; i++) {
        dctl_printf(d->out, "bound %s to %s\n", res->bindings[i]->role, res->bindings[i]->caller);
    }
    dctl_add(map, "unbound", binding_rows(d, res->unbound, res->n_unbound));
    for (size_t i = 0; i < res->n_unbound && d->format == DCTL_TABLE; i++) {
        dctl_printf(d->out, "unbound %s from %s\n", res->unbound[i]->role, res->unbound[i]->caller);
    }
    warn_of_lent_roles(d, res);
    return dctl_print_or(d, map, "%s", texts[mode]);
}

static bool has_setting(const Draft__Process__V1__ConfigResponse *config, const char *key,
                        const char *value)
{
    for (size_t i = 0; i < config->n_settings; i++) {
        if (strcmp(config->settings[i]->key, key) == 0) {
            return strcmp(config->settings[i]->value, value) == 0;
        }
    }
    return false;
}

static void warn_of_local_operators(struct dctl *d)
{
    static const char key[] = "service.network.operator_loopback";
    Draft__Process__V1__ConfigRequest req = DRAFT__PROCESS__V1__CONFIG_REQUEST__INIT;
    Draft__Process__V1__ConfigResponse *config;
    struct chassis_error ignored = {0};
    if (DCTL_READ(d, process_service_config, &req, &config, &ignored) != 0) {
        return;
    }
    if (has_setting(config, key, "always") ||
        (has_setting(config, key, "auto") && has_setting(config, "service.env", "local"))) {
        dctl_printf(d->err,
                    "dctl: warning: every program on Blueprint's machine bypasses the rules, a "
                    "proxy too: set %s to owner in each service\n",
                    key);
    }
}

static int cmd_enable(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    int rc = set_mode(d, dctl_flag(d, "dry-run") ? ACCESS_DRY_RUN : ACCESS_ON, err);
    if (rc == 0) {
        warn_of_local_operators(d);
    }
    return rc;
}

static int cmd_disable(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    return set_mode(d, ACCESS_OFF, err);
}

static int cmd_status(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    AC(GetModeRequest) req = AC_INIT(GET_MODE_REQUEST);
    AC(GetModeResponse) * res;
    if (DCTL_READ(d, access_service_get_mode, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "mode", mode_text(res->mode));
    return dctl_print_or(d, map, "%s", mode_text(res->mode));
}

/* ---- roles and bindings ---- */

static int list_roles(struct dctl *d, const char *only, struct chassis_error *err)
{
    AC(Rules) * rules;
    if (get_rules(d, &rules, err) != 0) {
        return err->code;
    }
    struct dctl_node *list = dctl_list(&d->arena);
    for (size_t i = 0; i < rules->n_permissions; i++) {
        const AC(Permission) *p = rules->permissions[i];
        if (only == NULL || strcmp(only, p->role) == 0) {
            struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
            dctl_add_text(&d->arena, row, "role", p->role);
            add_right(d, row, p->right, p->pattern, p->type);
        }
    }
    return dctl_print_table(d, list, "ROLE,RIGHT,RESOURCE,PATTERN,TYPE");
}

/* argv: ROLE RIGHT[,RIGHT…] RESOURCE PATTERN */
/* A key may contain "*", so such a pattern is accepted, but it is seldom what was meant. */
static void warn_of_inner_star(struct dctl *d, const char *pattern)
{
    const char *star = strchr(pattern, '*');
    if (star != NULL && star[1] != '\0') {
        dctl_printf(d->err,
                    "dctl: warning: only a final '*' is a wildcard, so '%s' needs a name that has "
                    "'*' itself; '%.*s*' covers all that begin so, at any depth\n",
                    pattern, (int)(star - pattern), pattern);
    }
}

static int change_role(struct dctl *d, bool grant, char **argv, struct chassis_error *err)
{
    AC(ChangeRulesRequest) req = AC_INIT(CHANGE_RULES_REQUEST);
    AC(Permission) **all = chassis_arena_alloc(&d->arena, (strlen(argv[1]) + 1) * sizeof *all);
    size_t n = 0;
    for (char *verbs = chassis_arena_strdup(&d->arena, argv[1]); verbs != NULL; n++) {
        all[n] = chassis_arena_alloc(&d->arena, sizeof **all);
        *all[n] = (AC(Permission))AC_INIT(PERMISSION);
        all[n]->role = argv[0];
        all[n]->pattern = argv[3];
        all[n]->type = dctl_field(d, "type");
        all[n]->right = (AC(Right))right_of(d, strsep(&verbs, ","), argv[2]);
        if (all[n]->right == DRAFT__ACCESS__V1__RIGHT__RIGHT_UNSPECIFIED) {
            return DCTL_USAGE;
        }
    }
    if (grant && strncmp(argv[0], ACCESS_DEPLOYED_ROLE, strlen(ACCESS_DEPLOYED_ROLE)) == 0) {
        return dctl_usage(d,
                          "each deployment rewrites the role %s: add to `rights` in draft.yaml, or "
                          "bind a role of another name to " ACCESS_DEPLOYED_CALLER "%s",
                          argv[0], argv[0] + strlen(ACCESS_DEPLOYED_ROLE));
    }
    if (grant && strcmp(argv[2], "routes") != 0) { /* Blueprint checks the patterns of hosts */
        warn_of_inner_star(d, argv[3]);
    }
    req.grant = req.revoke = all;
    *(grant ? &req.n_grant : &req.n_revoke) = n;
    return change(d, &req, err);
}

static int cmd_role(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    bool grant = strcmp(argv[0], "grant") == 0;
    if (argc == 5 && (grant || strcmp(argv[0], "revoke") == 0)) {
        return change_role(d, grant, argv + 1, err);
    }
    if (argc <= 2 && strcmp(argv[0], "list") == 0) {
        return list_roles(d, argv[1], err);
    }
    if (argc != 2 || strcmp(argv[0], "delete") != 0) {
        return dctl_usage(d, "access role takes: grant or revoke ROLE RIGHT RESOURCE PATTERN, list "
                             "[ROLE], or delete ROLE; quote a pattern that has '*'");
    }
    if (dctl_flag(d, "type")) {
        return dctl_usage(d, "delete removes the whole role: --type is for grant and revoke");
    }
    AC(ChangeRulesRequest) req = AC_INIT(CHANGE_RULES_REQUEST);
    AC(Permission) whole = AC_INIT(PERMISSION), *all = &whole;
    whole.role = argv[1];
    req.revoke = &all;
    req.n_revoke = 1;
    return change(d, &req, err);
}

static int cmd_bind(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    AC(ChangeRulesRequest) req = AC_INIT(CHANGE_RULES_REQUEST);
    AC(Binding) **all = chassis_arena_alloc(&d->arena, (size_t)argc * sizeof *all);
    for (int i = 1; i < argc; i++) {
        all[i - 1] = chassis_arena_alloc(&d->arena, sizeof **all);
        *all[i - 1] = (AC(Binding))AC_INIT(BINDING);
        all[i - 1]->role = argv[0];
        all[i - 1]->caller = argv[i];
    }
    req.bind = req.unbind = all;
    *(strcmp(d->command->name, "access bind") == 0 ? &req.n_bind : &req.n_unbind) =
        (size_t)argc - 1;
    return change(d, &req, err);
}

static int cmd_bindings(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    AC(Rules) * rules;
    if (get_rules(d, &rules, err) != 0) {
        return err->code;
    }
    return dctl_print_table(d, binding_rows(d, rules->bindings, rules->n_bindings), "CALLER,ROLE");
}

/* ---- tokens ---- */

static int create_token(struct dctl *d, char *name, struct chassis_error *err)
{
    AC(CreateTokenRequest) req = AC_INIT(CREATE_TOKEN_REQUEST);
    AC(CreateTokenResponse) * res;
    req.name = name;
    req.life_s = (dctl_duration_ms(d, "life", 0) + 999) / 1000;
    if (DCTL_WRITE(d, access_service_create_token, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "token", res->token);
    dctl_add_text(&d->arena, map, "expires", time_text(d, res->expires_s));
    return dctl_print_or(d, map, "%s", res->token);
}

static int list_tokens(struct dctl *d, struct chassis_error *err)
{
    AC(Rules) * rules;
    if (get_rules(d, &rules, err) != 0) {
        return err->code;
    }
    struct dctl_node *list = dctl_list(&d->arena);
    for (size_t i = 0; i < rules->n_tokens; i++) {
        struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
        dctl_add_text(&d->arena, row, "name", rules->tokens[i]->name);
        dctl_add_text(&d->arena, row, "expires", time_text(d, rules->tokens[i]->expires_s));
    }
    return dctl_print_table(d, list, "NAME,EXPIRES");
}

static int cmd_token(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    if (argc == 2 && strcmp(argv[0], "create") == 0) {
        return create_token(d, argv[1], err);
    }
    if (argc == 1 && strcmp(argv[0], "list") == 0) {
        return list_tokens(d, err);
    }
    if (argc != 2 || strcmp(argv[0], "revoke") != 0) {
        return dctl_usage(d, "access token takes: create NAME, revoke NAME, or list");
    }
    AC(ChangeRulesRequest) req = AC_INIT(CHANGE_RULES_REQUEST);
    req.revoke_tokens = argv + 1;
    req.n_revoke_tokens = 1;
    return change(d, &req, err);
}

/* ---- asking ---- */

static int cmd_can(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    AC(CheckRequest) req = AC_INIT(CHECK_REQUEST);
    AC(CheckResponse) * res;
    req.caller = argv[0];
    req.right = (AC(Right))right_of(d, argv[1], argv[2]);
    req.name = argv[3];
    req.type = dctl_field(d, "type");
    if (req.right == DRAFT__ACCESS__V1__RIGHT__RIGHT_UNSPECIFIED) {
        return DCTL_USAGE;
    }
    if (DCTL_READ(d, access_service_check, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_bool(&d->arena, map, "allowed", res->allowed);
    dctl_add_text(&d->arena, map, "reason", res->reason);
    dctl_print_or(d, map, "%s: %s", res->allowed ? "yes" : "no", res->reason);
    if (res->allowed && req.right == DRAFT__ACCESS__V1__RIGHT__CONSUME_STREAMS) {
        fputs("if the stream got dead letters of Blueprint's changes before the rules were on, "
              "Catalyst also asks for the rights to read those changes\n",
              d->err);
    }
    return res->allowed ? DCTL_OK : DCTL_FAILED;
}

static struct dctl_node *denial_row(struct dctl *d, const AC(Denial) * denial)
{
    struct dctl_node *row = dctl_map(&d->arena);
    dctl_add_text(&d->arena, row, "caller", denial->caller);
    add_right(d, row, denial->right, denial->pattern, denial->type);
    dctl_add_text(&d->arena, row, "by", denial->service);
    dctl_add_text(&d->arena, row, "first", time_text(d, denial->time_s));
    struct dctl_node *commands = dctl_add(row, "commands", dctl_list(&d->arena));
    for (size_t i = 0; i < denial->n_commands; i++) {
        dctl_add_text(&d->arena, commands, NULL, denial->commands[i]);
    }
    return row;
}

static bool came_before(const AC(ListDenialsResponse) * res, size_t denial, const char *command)
{
    for (size_t i = 0; i < denial; i++) {
        for (size_t k = 0; k < res->denials[i]->n_commands; k++) {
            if (strcmp(res->denials[i]->commands[k], command) == 0) {
                return true;
            }
        }
    }
    return false;
}

static void print_commands(struct dctl *d, const AC(ListDenialsResponse) * res)
{
    for (size_t i = 0; i < res->n_denials; i++) {
        for (size_t k = 0; k < res->denials[i]->n_commands; k++) {
            if (!came_before(res, i, res->denials[i]->commands[k])) {
                struct chassis_buf line = {0}; /* a caller chose the name: no line breaks */
                dctl_write_plain(chassis_view_str(res->denials[i]->commands[k]), false, &line);
                fprintf(d->out, "%.*s\n", CHASSIS_VIEW_ARG(chassis_buf_view(&line)));
                chassis_buf_fini(&line);
            }
        }
    }
}

static void print_project_lines(struct dctl *d, const AC(ListDenialsResponse) * res)
{
    const char *heading = "\nOr, for a deployed service:\n";
    for (size_t i = 0; i < res->n_denials; i++) {
        const AC(Denial) *denial = res->denials[i];
        const struct access_need need =
            access_need_of_pattern((enum access_right)denial->right,
                                   chassis_view_str(denial->pattern), chassis_view_str(""));
        struct chassis_buf line = {0};
        if (access_suggest_line(chassis_view_str(denial->caller), &need, &line)) {
            fprintf(d->out, "%s%.*s\n", heading, CHASSIS_VIEW_ARG(line));
            heading = "";
        }
        chassis_buf_fini(&line);
    }
}

static int cmd_denied(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    AC(ListDenialsRequest) req = AC_INIT(LIST_DENIALS_REQUEST);
    AC(ListDenialsResponse) * res;
    if (dctl_flag(d, "clear")) {
        AC(ClearDenialsRequest) clear = AC_INIT(CLEAR_DENIALS_REQUEST);
        AC(ClearDenialsResponse) * cleared;
        return DCTL_WRITE(d, access_service_clear_denials, &clear, &cleared, err);
    }
    if (DCTL_READ(d, access_service_list_denials, &req, &res, err) != 0) {
        return err->code;
    }
    if (res->full) {
        fputs("dctl: the list is full, so some are missing: grant these, or use --clear\n", d->err);
    }
    if (dctl_flag(d, "commands")) {
        print_commands(d, res);
        return DCTL_OK;
    }
    struct dctl_node *list = dctl_list(&d->arena);
    for (size_t i = 0; i < res->n_denials; i++) {
        dctl_add(list, NULL, denial_row(d, res->denials[i]));
    }
    dctl_print_table(d, list, "CALLER,RIGHT,RESOURCE,PATTERN,BY,FIRST");
    if (d->format == DCTL_TABLE && res->n_denials != 0) {
        fputs("\nTo allow them:\n", d->out);
        print_commands(d, res);
        print_project_lines(d, res);
    }
    return DCTL_OK;
}

/* clang-format off */
static const struct dctl_option enable_options[] = {
    {"dry-run", 0, DCTL_FLAG, NULL, "Refuse nothing new, and remember what would be refused.", NULL, false},
    {0},
};

static const struct dctl_option type_options[] = {
    {"type", 0, DCTL_STRING, "TYPE", "Only records of this message type, such as shop.v1.Order.", NULL, false},
    {0},
};

static const struct dctl_option token_options[] = {
    {"life", 0, DCTL_DURATION, "TIME", "The token expires after this long, such as 90d; default: never.", NULL, false},
    {0},
};

static const struct dctl_option denied_options[] = {
    {"commands", 0, DCTL_FLAG, NULL, "Print only the commands.", NULL, false},
    {"clear", 0, DCTL_FLAG, NULL, "Forget all denials.", NULL, false},
    {0},
};

const struct dctl_command dctl_access_commands[] = {
    {"access enable", "", "Switch the access rules on.",
     "The platform's own services get their roles. Operators keep all rights.", 0, 0, enable_options, cmd_enable},
    {"access disable", "", "Switch the access rules off; roles and tokens stay.", NULL, 0, 0, NULL, cmd_disable},
    {"access status", "", "Say whether the rules are on, off or in a dry run.", NULL, 0, 0, NULL, cmd_status},
    {"access role", "VERB [ROLE [RIGHT RESOURCE PATTERN]]", "Grant, revoke or list permissions, or delete a role.",
     "dctl access role grant orders read,write records 'orders/*'\n"
     "dctl access role revoke orders write records 'orders/*'\n"
     "dctl access role list [ROLE]\n"
     "dctl access role delete orders\n"
     "Rights of records: read, write. Of services: register, find, call, expose.\n"
     "Of streams: produce, consume, manage. Of routes, by host: read, write.", 1, 5, type_options, cmd_role},
    {"access bind", "ROLE CALLER…", "Give a role to callers.",
     "A caller is cert:NAME, token:NAME, user:SUBJECT, group:NAME, service:NAME or anyone.\n"
     "The roles viewer and operator are built in.", 2, 64, NULL, cmd_bind},
    {"access unbind", "ROLE CALLER…", "Take a role from callers.", NULL, 2, 64, NULL, cmd_bind},
    {"access bindings", "", "List the callers with their roles.", NULL, 0, 0, NULL, cmd_bindings},
    {"access token", "VERB [NAME]", "Create, revoke or list tokens.",
     "dctl access token create ci --life 90d > ci.token\n"
     "dctl access token revoke ci\n"
     "dctl access token list\n"
     "A token is shown once. Use it with --token-file.", 1, 2, token_options, cmd_token},
    {"access can", "CALLER RIGHT RESOURCE NAME", "Ask whether the rules allow something; exits with 1 if not.",
     "dctl access can cert:orders.example.com write records billing/limit", 4, 4, type_options, cmd_can},
    {"access denied", "", "List who was refused what, and the commands that would allow it.",
     "Callers choose these names, so read the commands before you run them.", 0, 0, denied_options, cmd_denied},
    {0},
};
/* clang-format on */
