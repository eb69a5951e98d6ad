/* dctl executions list, watch, cancel, retry, promote, delete. */
#include <limits.h>
#include <time.h>

#include "base/array.h"
#include "draco.h"

#define COLUMNS                                                                                    \
    "UPDATED=lastUpdatedUtc:24,STATUS:19,ATTEMPT:7,PERCENT=percentComplete:7,"                     \
    "MESSAGE=statusMessage:24"
#define COLUMNS_AND_ID COLUMNS ",ID=executionId"
#define LIST_COLUMNS                                                                               \
    "UPDATED=lastUpdatedUtc:24,STATUS:19,ATTEMPT:7,PERCENT=percentComplete:7,EXTENSION,TENANT,"    \
    "REASON,MESSAGE=statusMessage:24,ID=executionId"

enum { SHORT_ID_LEN = 8 }; /* as the page shows it */

void dctl_draco_embed(struct chassis_arena *arena, struct dctl_node *map, const char *key)
{
    struct chassis_error ignored = {0};
    for (struct dctl_node *n = map->first, *value; n != NULL; n = n->next) {
        if (strcmp(n->key, key) == 0 && dctl_json_parse(arena, n->text, &value, &ignored) == 0) {
            value->key = n->key;
            value->next = n->next;
            *n = *value;
        }
    }
}

static struct dctl_node *node_of(struct chassis_arena *arena, const EXT(Execution) *execution)
{
    static const char *const inner[][2] = {{"inputObjects", "toUpload"},
                                           {"outputObjects", "toDownload"},
                                           {"validationErrors", "errorData"}};
    struct dctl_node *map = dctl_draco_node(arena, execution);
    dctl_draco_embed(arena, map, "resultData");
    for (size_t i = 0; i < ARRAY_LEN(inner); i++) {
        const struct dctl_node *all = dctl_find(map, inner[i][0]);
        for (struct dctl_node *n = all != NULL ? all->first : NULL; n != NULL; n = n->next) {
            dctl_draco_embed(arena, n, inner[i][1]);
        }
    }
    return map;
}

/* People get objects by name, and nothing that the id repeats. */
int dctl_execution_print(struct dctl *d, const EXT(Execution) *execution)
{
    EXT(Execution) shown = *execution;
    char none[] = "";
    if (d->format == DCTL_TABLE) {
        shown.get_execution_status_url = shown.put_execution_status_url = none;
        shown.extension_id = shown.extension_version_id = none;
        shown.n_input_objects = shown.n_output_objects = 0;
    }
    struct dctl_node *map = node_of(&d->arena, &shown);
    for (size_t i = shown.n_input_objects; i < execution->n_input_objects; i++) {
        dctl_add_text(&d->arena, map, "missing input", execution->input_objects[i]->key);
    }
    for (size_t i = shown.n_output_objects; i < execution->n_output_objects; i++) {
        dctl_add_text(&d->arena, map, "output", execution->output_objects[i]->key);
    }
    return dctl_print(d, map, NULL);
}

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

/* A whole id has underscores. One that nothing ends with is left for Draco to refuse. */
int dctl_execution_id(struct dctl *d, char **id, struct chassis_error *err)
{
    EXT(ListRequest) req = EXT_INIT(LIST_REQUEST);
    EXT(ListResponse) *res;
    char *found = NULL;
    if (strchr(*id, '_') != NULL || strlen(*id) < SHORT_ID_LEN) {
        return 0;
    }
    req.id_suffix = *id;
    req.without_results = true;
    do {
        if (DCTL_READ(d, extensions_execution_service_list, &req, &res, err) != 0) {
            return dctl_code_of(err);
        }
        for (size_t i = 0; i < res->n_executions; i++) {
            char *whole = res->executions[i]->execution_id;
            if (ends_with(whole, *id) && found != NULL) {
                return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                         "several ids end with '%s': write more of %s or %s", *id,
                                         found, whole);
            }
            found = ends_with(whole, *id) ? whole : found;
        }
        req.page_token = res->next_page_token;
    } while (req.page_token[0] != '\0');
    *id = found != NULL ? found : *id;
    return 0;
}

int dctl_execution_get(struct dctl *d, char *id, EXT(Execution) **ret_execution,
                       struct chassis_error *err)
{
    EXT(ExecutionId) req = EXT_INIT(EXECUTION_ID);
    req.execution_id = id;
    int rc = dctl_execution_id(d, &req.execution_id, err);
    return rc != 0 ? rc : DCTL_READ(d, extensions_execution_service_get, &req, ret_execution, err);
}

int dctl_execution_outcome(const EXT(Execution) *e, struct chassis_error *err)
{
    const char *why =
        e->n_validation_errors != 0 ? e->validation_errors[0]->error_message : e->status_message;
    return strstr(e->status, "Succeeded") != NULL
               ? 0
               : chassis_error_set(err, CHASSIS_ABORTED, "the execution is %s%s%s", e->status,
                                   why[0] != '\0' ? ": " : "", why);
}

static bool has_ended(const char *status)
{
    return strstr(status, "Succeeded") != NULL || strstr(status, "Failed") != NULL ||
           strcmp(status, "Canceled") == 0 || strcmp(status, "TimedOut") == 0;
}

/* ---- watching ---- */

struct watch {
    EXT(ListRequest) request;
    bool aside; /* changes are notes on standard error */
    struct chassis_error outcome;
};

static void show_change(struct dctl *d, const struct watch *w, const EXT(Execution) *e)
{
    if (!w->aside) {
        dctl_print_next(d, node_of(&d->arena, e));
    } else if (!has_ended(e->status)) {
        dctl_printf(d->err, "%s%s  %s\n", e->status,
                    e->_percent_complete_case != 0
                        ? chassis_arena_printf(&d->arena, "  %.0f %%", e->percent_complete)
                        : "",
                    e->status_message);
    }
}

static bool on_changes(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const EXT(ListResponse) *res = message;
    struct watch *w = f->data;
    for (size_t i = 0; i < res->n_executions; i++) {
        show_change(f->d, w, res->executions[i]);
        if (w->request.execution_id[0] != '\0' && has_ended(res->executions[i]->status)) {
            dctl_execution_outcome(res->executions[i], &w->outcome);
            return false;
        }
    }
    return !ferror(f->d->out);
}

static int follow(struct dctl *d, struct watch *w, struct chassis_error *err)
{
    struct dctl_follower follower = {.message = on_changes, .d = d, .data = w};
    struct dctl_reconnect again = dctl_reconnect_begin(d, "");
    again.resumable = w->request.execution_id[0] != '\0';
    w->request.without_results = d->format == DCTL_TABLE && w->request.execution_id[0] == '\0';
    dctl_print_begin(d, w->request.execution_id[0] != '\0' ? COLUMNS : COLUMNS_AND_ID);
    return dctl_watch(d, &extensions_execution_service_watch_method, &w->request, &again, &follower,
                      err);
}

int dctl_execution_wait(struct dctl *d, char *id, struct chassis_error *err)
{
    struct watch w = {.request = EXT_INIT(LIST_REQUEST), .aside = true};
    w.request.execution_id = id;
    return follow(d, &w, err);
}

/* ---- commands ---- */

/* For an option about times, which executions watch does not have. */
static bool has_time(struct dctl *d, const char *name)
{
    return strcmp(d->command->name, "executions watch") != 0 && dctl_flag(d, name);
}

/* All but the first two came with ChangeMany. */
static const char *const text_filters[] = {"status", "extension", "version", "profile",
                                           "tenant", "reason",    "schedule"};

/* An empty value is no condition, as when a variable of the shell is not set. */
static bool has_filter(struct dctl *d)
{
    bool has = dctl_flag(d, "dead") || has_time(d, "delayed") || has_time(d, "older-than");
    for (size_t i = 0; i < ARRAY_LEN(text_filters); i++) {
        has = has || dctl_field(d, text_filters[i])[0] != '\0';
    }
    return has;
}

static int read_filter(struct dctl *d, EXT(ListRequest) *req, struct chassis_error *err)
{
    EXT(Extension) *extension = NULL;
    const EXT(Version) *version = NULL;
    if (dctl_flag(d, "extension") &&
        dctl_extension_get(d, dctl_field(d, "extension"), &extension, err) != 0) {
        return dctl_code_of(err);
    }
    if (dctl_field(d, "version")[0] != '\0' && extension == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "--version needs --extension");
    }
    if (dctl_field(d, "version")[0] != '\0' &&
        (version = dctl_extension_version(extension, dctl_field(d, "version"), err)) == NULL) {
        return dctl_code_of(err);
    }
    if (has_time(d, "older-than")) {
        req->updated_before =
            chassis_message_new(&d->arena, &google__protobuf__timestamp__descriptor);
        req->updated_before->seconds =
            (int64_t)time(NULL) - (int64_t)(dctl_duration_ms(d, "older-than", 0) / 1000);
    }
    req->extension_id = extension != NULL ? extension->id : req->extension_id;
    req->extension_version_id = version != NULL ? version->id : req->extension_version_id;
    req->status = dctl_field(d, "status");
    req->profile_name = dctl_field(d, "profile");
    req->tenant = dctl_field(d, "tenant");
    req->reason = dctl_field(d, "reason");
    req->schedule = dctl_field(d, "schedule");
    req->dead = dctl_flag(d, "dead");
    req->delayed = has_time(d, "delayed");
    return 0;
}

static int cmd_watch(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct watch w = {.request = EXT_INIT(LIST_REQUEST)};
    EXT(Execution) *execution = NULL;
    if (argc != 0 && has_filter(d)) {
        return dctl_usage(d, "give an ID or filters, not both");
    }
    int rc = argc != 0 ? dctl_execution_get(d, argv[0], &execution, err)
                       : read_filter(d, &w.request, err);
    w.request.execution_id =
        rc == 0 && execution != NULL ? execution->execution_id : w.request.execution_id;
    if (rc != 0 || follow(d, &w, err) != 0) {
        return err->code;
    }
    return w.outcome.code != 0 ? dctl_fail(d, &w.outcome) : DCTL_OK;
}

static struct dctl_node *row_of(struct dctl *d, struct dctl_node *names, const EXT(Execution) *e)
{
    struct dctl_node *row = node_of(&d->arena, e);
    dctl_extension_add_name(d, names, row, e->extension_id);
    if (d->format == DCTL_TABLE && e->executor != NULL) {
        dctl_add_text(&d->arena, row, "tenant", e->executor->tenant_id);
    }
    return row;
}

static int read_properties(struct dctl *d, EXT(ListRequest) *req)
{
    char **given = dctl_fields(d, "property", &req->n_properties);
    req->properties = chassis_arena_alloc(&d->arena, DCTL_GIVEN_MAX * sizeof(void *));
    for (size_t i = 0; i < req->n_properties; i++) {
        char *equals = strchr(given[i], '=');
        if (equals == NULL) {
            return dctl_usage(d, "--property takes KEY=VALUE, not '%s'", given[i]);
        }
        req->properties[i] = chassis_message_new(
            &d->arena, &draft__extensions__v1__list_request__properties_entry__descriptor);
        req->properties[i]->key =
            chassis_arena_strndup(&d->arena, given[i], (size_t)(equals - given[i]));
        req->properties[i]->value = equals + 1;
    }
    return DCTL_OK;
}

/* Draco 0.8.0 ignores that part of the filter. */
static bool has_properties(const EXT(Execution) *e, const EXT(ListRequest) *req)
{
    bool has = true;
    for (size_t i = 0; has && i < req->n_properties; i++) {
        has = false;
        for (size_t k = 0; !has && k < e->n_properties; k++) {
            has = strcmp(e->properties[k]->key, req->properties[i]->key) == 0 &&
                  strcmp(e->properties[k]->value, req->properties[i]->value) == 0;
        }
    }
    return has;
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ListRequest) req = EXT_INIT(LIST_REQUEST);
    EXT(ListResponse) *res;
    struct dctl_node *list = dctl_list(&d->arena), *names = dctl_map(&d->arena);
    uint64_t limit = dctl_number(d, "limit", 100), n = 0;
    limit = limit != 0 ? limit : UINT64_MAX;
    req.without_results = d->format == DCTL_TABLE;
    req.idempotency_key = dctl_field(d, "idempotency-key");
    if (dctl_flag(d, "idempotency-key") && req.idempotency_key[0] == '\0') {
        return dctl_usage(d, "--idempotency-key is empty: give it a value, or leave it out");
    }
    CHASSIS_TRY(read_properties(d, &req));
    if (read_filter(d, &req, err) != 0) {
        return err->code;
    }
    do {
        if (DCTL_READ(d, extensions_execution_service_list, &req, &res, err) != 0) {
            return err->code;
        }
        if (req.idempotency_key[0] != '\0' && res->n_executions != 0 &&
            res->executions[0]->idempotency_key[0] == '\0') { /* it has ignored the filter */
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "--idempotency-key needs Draco 0.8.0 or later");
        }
        for (size_t i = 0; i < res->n_executions && n <= limit; i++) {
            if (has_properties(res->executions[i], &req) && n++ < limit) {
                dctl_add(list, NULL, row_of(d, names, res->executions[i]));
            }
        }
        req.page_token = res->next_page_token;
    } while (n <= limit && req.page_token[0] != '\0');
    dctl_print_table(d, list, LIST_COLUMNS);
    if (n > limit) {
        fputs("dctl: there are older ones; --limit 0 lists all\n", d->err);
    }
    return DCTL_OK;
}

/* "cancel", "retry", "promote" or "delete" */
static char *verb_of(struct dctl *d)
{
    return chassis_arena_strdup(&d->arena, strchr(d->command->name, ' ') + 1);
}

static int change_one(struct dctl *d, char *id, struct chassis_error *err)
{
    EXT(ExecutionId) req = EXT_INIT(EXECUTION_ID);
    EXT(Execution) *res = NULL;
    req.execution_id = id;
    const struct chassis_call_options *once = dctl_request_id(d);
    int rc = strcmp(verb_of(d), "cancel") == 0
                 ? DCTL_CALL(d, extensions_execution_service_cancel, once, &req, &res, err)
             : strcmp(verb_of(d), "retry") == 0
                 ? DCTL_CALL(d, extensions_execution_service_retry, once, &req, &res, err)
                 : DCTL_CALL(d, extensions_execution_service_promote, once, &req, &res, err);
    return rc != 0 ? rc : dctl_execution_print(d, res);
}

static int delete_one(struct dctl *d, char *id, struct chassis_error *err)
{
    EXT(ExecutionId) req = EXT_INIT(EXECUTION_ID);
    EXT(DeleteResponse) *res;
    req.execution_id = id;
    int rc = DCTL_CALL(d, extensions_execution_service_delete, dctl_request_id(d), &req, &res, err);
    if (rc == 0) {
        dctl_print_deleted(d, id);
        dctl_draco_warn(d, res->warnings, res->n_warnings);
    }
    return rc;
}

static void print_changed(struct dctl *d, const EXT(ChangeManyRequest) *req, const char *id)
{
    const char *done = req->dry_run                          ? "matches"
                       : strcmp(req->action, "cancel") == 0  ? "canceled"
                       : strcmp(req->action, "retry") == 0   ? "retried"
                       : strcmp(req->action, "promote") == 0 ? "promoted"
                                                             : NULL;
    struct dctl_node *node = dctl_map(&d->arena);
    if (done == NULL) {
        dctl_print_deleted(d, id);
    } else {
        dctl_add_text(&d->arena, node, done, id);
        dctl_print_or(d, node, "%s  %s\n", id, done);
    }
}

/* Whether a Draco without ChangeMany can do it. That would ignore the filters that it does not know. */
static bool is_plain_delete(struct dctl *d)
{
    bool plain = strcmp(verb_of(d), "delete") == 0 && !dctl_flag(d, "dry-run") &&
                 !dctl_flag(d, "delayed") && !dctl_flag(d, "older-than");
    for (size_t i = 2; i < ARRAY_LEN(text_filters); i++) {
        plain = plain && !dctl_flag(d, text_filters[i]);
    }
    return plain;
}

static int delete_each(struct dctl *d, EXT(ListRequest) *req, struct chassis_error *err)
{
    EXT(ListResponse) *res;
    struct chassis_error refusal = {0};
    req->without_results = true;
    do {
        if (DCTL_READ(d, extensions_execution_service_list, req, &res, err) != 0) {
            return err->code;
        }
        for (size_t i = 0; i < res->n_executions; i++) {
            const EXT(Execution) *e = res->executions[i];
            bool wanted = req->status[0] != '\0' || has_ended(e->status);
            int rc = wanted ? delete_one(d, e->execution_id, err) : 0;
            if (rc == CHASSIS_FAILED_PRECONDITION) {
                chassis_error_set(&refusal, rc, "%s stays: %s", e->execution_id, err->text);
            } else if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
                return rc;
            }
        }
        req->page_token = res->next_page_token;
    } while (req->page_token[0] != '\0');
    *err = refusal;
    return refusal.code;
}

/* Continues with the remaining executions if one is refused. */
static int change_matching(struct dctl *d, struct chassis_error *err)
{
    EXT(ListRequest) filter = EXT_INIT(LIST_REQUEST);
    EXT(ChangeManyRequest) req = EXT_INIT(CHANGE_MANY_REQUEST);
    EXT(ChangeManyResponse) *res;
    struct chassis_error refusal = {0};
    size_t n_refused = 0, n_changed = 0;
    req.action = verb_of(d);
    req.filter = &filter;
    req.all = dctl_flag(d, "all");
    req.dry_run = dctl_flag(d, "dry-run");
    if (read_filter(d, &filter, err) != 0) {
        return err->code;
    }
    do {
        if (DCTL_WRITE(d, extensions_execution_service_change_many, &req, &res, err) != 0) {
            return err->code == CHASSIS_UNIMPLEMENTED && is_plain_delete(d)
                       ? delete_each(d, &filter, err)
                       : err->code;
        }
        for (size_t i = 0; i < res->n_execution_ids; i++) {
            print_changed(d, &req, res->execution_ids[i]);
        }
        dctl_draco_warn(d, res->warnings, res->n_warnings);
        n_changed += res->n_execution_ids;
        n_refused += res->n_refusals;
        if (res->n_refusals != 0) {
            chassis_error_set(&refusal, CHASSIS_FAILED_PRECONDITION, "%zu refused, such as %s",
                              n_refused, res->refusals[0]);
        }
        filter.page_token = res->next_page_token;
    } while (filter.page_token[0] != '\0');
    if (n_changed + n_refused == 0) {
        fprintf(d->err, "dctl: there is no such execution to %s\n", req.action);
    }
    *err = refusal;
    return refusal.code;
}

/* With `--tenant "$UNSET"` a command would change the executions of all tenants.
 * For delete, an empty --status has always meant those that have ended. */
static const char *empty_filter(struct dctl *d)
{
    for (size_t i = strcmp(verb_of(d), "delete") == 0 ? 1 : 0; i < ARRAY_LEN(text_filters); i++) {
        if (dctl_flag(d, text_filters[i]) && dctl_field(d, text_filters[i])[0] == '\0') {
            return text_filters[i];
        }
    }
    return NULL;
}

static int cmd_change(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    bool filtered = has_filter(d) || dctl_flag(d, "all");
    if (filtered == (argc != 0) || (argc != 0 && dctl_flag(d, "dry-run"))) {
        return dctl_usage(
            d, "give either IDs, or filters such as --status, --extension or --dead, or --all");
    }
    const char *empty = filtered ? empty_filter(d) : NULL;
    if (empty != NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "--%s is empty: give it a value, or leave it out", empty);
    }
    int rc = filtered ? change_matching(d, err) : 0;
    for (int i = 0; rc == 0 && i < argc; i++) {
        rc = dctl_execution_id(d, &argv[i], err);
        rc = rc != 0
                 ? rc
                 : (strcmp(verb_of(d), "delete") == 0 ? delete_one : change_one)(d, argv[i], err);
    }
    return rc;
}

/* clang-format off */
#define FILTER_OPTIONS \
    {"status", 0, DCTL_STRING, "STATUS", "Only those with this status, such as Queued.", NULL, false}, \
    {"extension", 0, DCTL_STRING, "NAME|ID", "Only those of this extension.", NULL, false}, \
    {"version", 0, DCTL_STRING, "VERSION", "Only those of this version of the extension.", NULL, false}, \
    {"profile", 0, DCTL_STRING, "NAME", "Only those of this profile.", NULL, false}, \
    {"tenant", 0, DCTL_STRING, "TENANT", "Only those of this tenant.", NULL, false}, \
    {"schedule", 0, DCTL_STRING, "NAME", "Only those that this schedule created.", NULL, false}, \
    {"reason", 0, DCTL_STRING, "REASON", "Only those with this reason, such as AgentLost.", NULL, false}, \
    {"dead", 0, DCTL_FLAG, NULL, "Only dead letters.", NULL, false}
#define TIME_OPTIONS \
    {"delayed", 0, DCTL_FLAG, NULL, "Only those that wait for the end of a delay, or for their next attempt.", NULL, false}, \
    {"older-than", 0, DCTL_DURATION, "TIME", "Only those that have not changed for so long.", NULL, false}

static const struct dctl_option list_options[] = {
    {"limit", 0, DCTL_NUMBER, "N", "At most so many (100); 0 = all.", NULL, false},
    {"idempotency-key", 0, DCTL_STRING, "KEY", "Only those that were created with this key.", NULL, false},
    {"property", 0, DCTL_STRING, "KEY=VALUE", "Only those that have this property.", NULL, true},
    FILTER_OPTIONS, TIME_OPTIONS,
    {0},
};
static const struct dctl_option watch_options[] = {FILTER_OPTIONS, {0}};
static const struct dctl_option change_options[] = {
    FILTER_OPTIONS, TIME_OPTIONS,
    {"all", 0, DCTL_FLAG, NULL, "All that the command fits, without a filter.", NULL, false},
    {"dry-run", 0, DCTL_FLAG, NULL, "Only name those that match.", NULL, false},
    {0},
};

const struct dctl_command dctl_executions_commands[] = {
    {"executions list", "", "List executions, newest first.", NULL, 0, 0, list_options, cmd_list},
    {"executions watch", "[ID]", "Follow one execution to its end, or all as they change.",
     "With an ID the exit code is 1 unless the execution succeeds.", 0, 1, watch_options, cmd_watch},
    {"executions cancel", "[ID…]", "Cancel executions; their agents stop.",
     "dctl executions cancel --status Queued --extension pdf", 0, INT_MAX, change_options, cmd_change},
    {"executions retry", "[ID…]", "Queue executions again that failed or timed out.",
     "dctl executions retry --dead --reason AgentLost", 0, INT_MAX, change_options, cmd_change},
    {"executions promote", "[ID…]", "End the delay of executions, or their pause between attempts.", NULL,
     0, INT_MAX, change_options, cmd_change},
    {"executions delete", "[ID…]", "Delete executions with their files.",
     "dctl executions delete --status Succeeded --extension pdf\n"
     "One that is queued or runs has to be canceled first. Without --status, filters\n"
     "take only those that have ended.", 0, INT_MAX, change_options, cmd_change},
    {0},
};
/* clang-format on */
