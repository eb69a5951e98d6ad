/* dctl extensions publish, search, get, remove. */
#include <ctype.h>
#include <inttypes.h>

#include "base/amount.h"
#include "base/array.h"
#include "draco.h"

enum { PAGE_SIZE = 100, PUBLISH_TRIES = 6 };

struct dctl_node *dctl_draco_node(struct chassis_arena *arena, const void *message)
{
    struct chassis_error err = {0};
    struct dctl_node *node = dctl_message_json(arena, message, NULL, &err);
    if (node == NULL) {
        node = dctl_map(arena);
        dctl_add_text(arena, node, "error", err.text);
    }
    return node;
}

void dctl_draco_warn(struct dctl *d, char *const *warnings, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        dctl_printf(d->err, "dctl: warning: %s\n", warnings[i]);
    }
}

int dctl_extension_get(struct dctl *d, char *name, EXT(Extension) **ret_extension,
                       struct chassis_error *err)
{
    EXT(ExtensionId) req = EXT_INIT(EXTENSION_ID);
    req.id = name;
    return DCTL_READ(d, extensions_extension_service_get, &req, ret_extension, err);
}

void dctl_extension_add_name(struct dctl *d, struct dctl_node *known, struct dctl_node *row,
                             char *id)
{
    struct chassis_error ignored = {0};
    EXT(Extension) *extension;
    if (d->format != DCTL_TABLE) {
        return;
    }
    if (dctl_find(known, id) == NULL) {
        bool found = dctl_extension_get(d, id, &extension, &ignored) == 0;
        dctl_add_text(&d->arena, known, id, found ? extension->name : id);
    }
    dctl_add_copy(&d->arena, row, "extension", dctl_find(known, id));
}

EXT(Version) *dctl_extension_version(const EXT(Extension) *extension, const char *version,
                                     struct chassis_error *err)
{
    for (size_t i = 0; i < extension->n_versions; i++) {
        EXT(Version) *v = extension->versions[i];
        if (version[0] == '\0' ? v->is_active
                               : strcmp(v->version, version) == 0 || strcmp(v->id, version) == 0) {
            return v;
        }
    }
    chassis_error_set(err, CHASSIS_NOT_FOUND, "extension '%s' has no version %s", extension->name,
                      version[0] != '\0' ? version : "that is active");
    return NULL;
}

static struct dctl_node *names_of(struct chassis_arena *a, EXT(Object) **objects, size_t n)
{
    struct dctl_node *list = dctl_list(a);
    for (size_t i = 0; i < n; i++) {
        dctl_add_text(a, list, NULL, objects[i]->name);
    }
    return list;
}

static int print_extension(struct dctl *d, const EXT(Extension) *extension)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *rows = dctl_list(a);
    EXT(Extension) shown = *extension;
    shown.n_versions = d->format == DCTL_TABLE ? 0 : shown.n_versions;
    shown.n_warnings = 0;
    for (size_t i = 0; i < extension->n_warnings; i++) {
        /* Draco cannot see whether the 0 was written. read_numbers has warned if it was. */
        if (!chassis_view_starts_with(chassis_view_str(extension->warnings[i]),
                                      chassis_view_str("'attempts' is 0 or not set"))) {
            dctl_draco_warn(d, &extension->warnings[i], 1);
        }
    }
    dctl_print(d, dctl_draco_node(a, &shown), NULL);
    for (size_t i = shown.n_versions; i < extension->n_versions; i++) {
        const EXT(Version) *v = extension->versions[i];
        struct dctl_node *row = dctl_add(rows, NULL, dctl_map(a));
        struct dctl_node *profiles = dctl_add(row, "profiles", dctl_list(a));
        dctl_add_text(a, row, "version", v->version);
        dctl_add_text(a, row, "id", v->id);
        dctl_add_bool(a, row, "active", v->is_active && extension->is_active);
        dctl_add(row, "inputs", names_of(a, v->input_objects, v->n_input_objects));
        dctl_add(row, "outputs", names_of(a, v->output_objects, v->n_output_objects));
        for (size_t k = 0; k < v->n_profiles; k++) {
            dctl_add_text(a, profiles, NULL, v->profiles[k]->name);
        }
    }
    if (rows->first != NULL) {
        fputc('\n', d->out);
        dctl_print_table(d, rows, "VERSION,ID,ACTIVE,INPUTS,OUTPUTS,PROFILES");
    }
    return DCTL_OK;
}

/* Scripts publish right after they started Draco. Publishing twice changes nothing. */
static int publish(struct dctl *d, const EXT(Extension) *req, EXT(Extension) **ret_res,
                   struct chassis_error *err)
{
    for (unsigned tries = 1;; tries++) {
        int rc = DCTL_CALL(d, extensions_extension_service_publish, dctl_request_id(d), req,
                           ret_res, err);
        if (!dctl_worth_another_try(rc) || tries == PUBLISH_TRIES || dctl_flag(d, "timeout")) {
            return rc;
        }
        chassis_client_free(d->client); /* it would wait longer before it connects again */
        d->client = NULL;
        dctl_pause(tries);
    }
}

/* What a message cannot carry: the unit of a size, and that a 0 was written. */
static int read_numbers(struct dctl *d, const char *file, struct dctl_node *node,
                        struct chassis_error *err)
{
    static const char *const inner[] = {"versions",      "profiles",      "inputObjects",
                                        "input_objects", "outputObjects", "output_objects"};
    int rc = 0;
    for (struct dctl_node *n = node->first; rc == 0 && n != NULL; n = n->next) {
        const char *key = n->key != NULL ? n->key : "", *text = (const char *)n->text.data;
        bool descends = node->kind == DCTL_LIST,
             scalar = n->kind == DCTL_TEXT || n->kind == DCTL_LITERAL;
        const char *line = n->line != 0 ? chassis_arena_printf(&d->arena, ":%u", n->line) : "";
        uint64_t bytes;
        for (size_t i = 0; i < ARRAY_LEN(inner); i++) {
            descends = descends || strcmp(key, inner[i]) == 0;
        }
        if (descends) {
            rc = read_numbers(d, file, n, err);
        } else if (scalar && strcmp(key, "attempts") == 0 && strcmp(text, "0") == 0) {
            dctl_printf(d->err,
                        "dctl: warning: %s%s: 'attempts: 0' stands for the default; write 1 for no "
                        "repetition\n",
                        dctl_file_name(file), line);
        } else if (scalar && (strcmp(key, "maxBytes") == 0 || strcmp(key, "max_bytes") == 0) &&
                   n->text.len != 0 && isalpha(n->text.data[n->text.len - 1])) {
            if (!amount_parse_file_bytes(text, &bytes)) {
                return chassis_error_set(
                    err, CHASSIS_INVALID_ARGUMENT,
                    "%s%s: %s '%s' is no size: write bytes, or a unit as in 500kB, 50MB or 2GiB",
                    dctl_file_name(file), line, key, text);
            }
            n->text = chassis_view_str(chassis_arena_printf(&d->arena, "%" PRIu64, bytes));
        }
    }
    return rc;
}

static int cmd_publish(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *file = dctl_string(d, "file");
    struct dctl_node *documents;
    EXT(Extension) *res = NULL;
    void *req;
    if (file == NULL) {
        return dctl_usage(d, "extensions publish needs --file FILE");
    }
    int rc = dctl_documents_read(d, file, &documents, err);
    if (rc == 0 && (documents->first == NULL || documents->first != documents->last)) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT, "%s: one extension is expected, but it holds %s",
            dctl_file_name(file), documents->first == NULL ? "none" : "several");
    }
    rc = rc != 0 ? rc : read_numbers(d, file, documents->first, err);
    rc = rc != 0 ? rc
                 : dctl_document_message(d, file, documents->first, "extension",
                                         &draft__extensions__v1__extension__descriptor, &req, err);
    return rc != 0 || publish(d, req, &res, err) != 0 ? err->code : print_extension(d, res);
}

static int cmd_search(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(SearchRequest) req = EXT_INIT(SEARCH_REQUEST);
    EXT(SearchResponse) *res;
    struct dctl_node *list = dctl_list(&d->arena);
    for (int i = 0; i < argc; i++) {
        req.q = chassis_arena_printf(&d->arena, "%s%s%s", req.q, i != 0 ? " " : "", argv[i]);
    }
    req.category = dctl_field(d, "category");
    req.subcategory = dctl_field(d, "subcategory");
    req.all = dctl_flag(d, "all");
    req.page_size = PAGE_SIZE;
    do {
        if (DCTL_READ(d, extensions_extension_service_search, &req, &res, err) != 0) {
            return err->code;
        }
        for (size_t i = 0; i < res->n_results; i++) {
            dctl_add(list, NULL, dctl_draco_node(&d->arena, res->results[i]));
        }
    } while (++req.page_index * PAGE_SIZE < res->total_results);
    return dctl_print_table(d, list,
                            "NAME,OWNER,ID,ACTIVE=isActive,CATEGORY,PUBLISHER=publisherName");
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(Extension) *extension;
    int rc = dctl_extension_get(d, argv[0], &extension, err);
    return rc != 0 ? rc : print_extension(d, extension);
}

static int cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ExtensionId) req = EXT_INIT(EXTENSION_ID);
    EXT(Extension) *extension;
    const EXT(Version) *version = NULL;
    if (argc == 2 && argv[1][0] == '\0') {
        return dctl_usage(d, "VERSION is empty");
    }
    if (dctl_extension_get(d, argv[0], &extension, err) != 0 ||
        (argc == 2 && (version = dctl_extension_version(extension, argv[1], err)) == NULL)) {
        return err->code;
    }
    req.id = extension->id;
    req.version_id = version != NULL ? version->id : req.version_id;
    int rc = DCTL_CALL(d, extensions_extension_service_remove, dctl_request_id(d), &req, &extension,
                       err);
    return rc != 0 ? rc : print_extension(d, extension);
}

/* clang-format off */
static const struct dctl_option publish_options[] = {
    {"file", 'f', DCTL_FILE, "FILE", "The extension as YAML or JSON; - = standard input.", NULL, false},
    {0},
};
static const struct dctl_option search_options[] = {
    {"category", 0, DCTL_STRING, "NAME", "Only this category.", NULL, false},
    {"subcategory", 0, DCTL_STRING, "NAME", "Only this subcategory.", NULL, false},
    {"all", 0, DCTL_FLAG, NULL, "Removed extensions too.", NULL, false},
    {0},
};

const struct dctl_command dctl_extensions_commands[] = {
    {"extensions publish", "", "Add an extension to the catalog, or versions to it.",
     "dctl extensions publish -f pdf.yaml\n"
     "Without --timeout it waits a few seconds for a Draco that is starting.", 0, 0, publish_options,
     cmd_publish},
    {"extensions search", "[WORD…]", "List the extensions that have all the words.", NULL, 0, 64,
     search_options, cmd_search},
    {"extensions get", "NAME|ID", "Show an extension and its versions.",
     "Wherever a NAME is taken, TENANT/NAME names the extension of that tenant.", 1, 1, NULL, cmd_get},
    {"extensions remove", "NAME|ID [VERSION]", "Deactivate an extension or one version.",
     "Executions that were already created still run.", 1, 2, NULL, cmd_remove},
    {0},
};
/* clang-format on */
