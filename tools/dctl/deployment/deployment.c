/* Deployments as data: see deployment.h. */
#include "deployment.h"

#include <ctype.h>
#include <inttypes.h>

#include <chassis/message.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/utf8.h"
#include "base/view.h"
#include "cli/output.h"
#include "config/yaml.h"
#include "probe/check.h"
#include "release/release.h"

enum { LINE_BYTES_MAX = 400, LABEL_MAX = 100, DUMP_MAX_MS = 10 * 3600 * 1000 };

bool deploy_is_name(const char *text)
{
    return release_is_service(text);
}

static bool is_label(const char *text)
{
    size_t len = 0;
    while (isalnum((uint8_t)text[len]) || (text[len] != '\0' && strchr(".+~_-", text[len]))) {
        len++;
    }
    return len <= LABEL_MAX && text[len] == '\0';
}

static bool has_valid_images(const deploy_deployment *p)
{
    for (size_t i = 0; i < p->n_images; i++) {
        const deploy_image *image = p->images[i];
        if (!deploy_is_name(image->architecture) || image->n_blobs > RELEASE_BLOBS_MAX ||
            image->unpacked_bytes >> 40 != 0) {
            return false;
        }
        for (size_t k = 0; k < image->n_blobs; k++) {
            if (!release_is_digest(image->blobs[k]->digest) || image->blobs[k]->size >> 40 != 0) {
                return false;
            }
        }
    }
    return p->n_images != 0 && p->n_images <= RELEASE_IMAGES_MAX;
}

static const char *problem_of_ports(const deploy_deployment *p)
{
    if (p->n_ports == 0 || p->n_ports > 2 || (p->overlap && p->n_ports != 2)) {
        return "ports needs two ports, or one with overlap: false";
    }
    for (size_t i = 0; i < p->n_ports; i++) {
        if (p->ports[i] < 1024 || p->ports[i] > UINT16_MAX - DEPLOY_ADMIN_OFFSET) {
            return "ports are between 1024 and 65434";
        }
    }
    return p->n_ports == 2 && deploy_ports_collide(p->ports[0], p->ports[1])
               ? "the two ports collide: an instance also uses PORT+1 and PORT+101"
               : NULL;
}

bool deploy_ports_collide(uint32_t a, uint32_t b)
{
    uint32_t apart = a > b ? a - b : b - a;
    return apart == 0 || apart == DEPLOY_HTTP_OFFSET || apart == DEPLOY_ADMIN_OFFSET ||
           apart == DEPLOY_ADMIN_OFFSET - DEPLOY_HTTP_OFFSET;
}

static const char *problem_of_program(const deploy_deployment *p)
{
    const deploy_program *program = p->program;
    struct health_check check = {0};
    if (program->n_command == 0 || p->machine_libraries) {
        return "a folder needs a command, and takes no key libraries";
    }
    if ((program->check[0] != '\0' || program->route[0] != '\0') &&
        (health_check_parse(chassis_view_str(program->check), &check, &(struct chassis_error){0}) !=
             0 ||
         (check.kind == HEALTH_CHECK_GRPC && !program->grpc))) {
        return "health is a path such as /healthz, or tcp, or without a route none; grpc needs "
               "protocol: grpc";
    }
    if (program->grpc && (program->check[0] == '\0' || check.kind == HEALTH_CHECK_HTTP)) {
        return "with protocol: grpc, health is grpc, grpc:SERVICE or tcp";
    }
    if (program->grpc && strchr(p->service, '.') != NULL) { /* it is a part of its callers' keys */
        return "with protocol: grpc, the name cannot have a dot";
    }
    if (program->route[0] != '\0' &&
        (strchr(program->route, '/') == NULL || strstr(program->route, "//") != NULL)) {
        return "route is a path such as /, or a host and a path such as shop.example/";
    }
    for (size_t i = 0; i < program->n_environment; i++) {
        if (strncmp(program->environment[i], "PORT=", strlen("PORT=")) == 0) {
            return "the deployment chooses PORT: remove it from environment, or set ports";
        }
    }
    return program->drain_ms > DEPLOY_DRAIN_MAX_MS ? "drain is at most 10m" : NULL;
}

const char *deploy_problem_of_settings(const deploy_deployment *p)
{
    if (!deploy_is_name(p->service) || !deploy_is_name(p->environment)) {
        return "a name has 1 to 63 letters, digits, '.', '_' and '-'";
    }
    if (strcmp(p->service, DEPLOY_PLATFORM) == 0) {
        return "the name '" DEPLOY_PLATFORM "' is reserved";
    }
    for (size_t i = 0; i < p->n_plain_targets; i++) {
        if (!deploy_is_name(p->plain_targets[i])) {
            return "the name of a target has 1 to 63 letters, digits, '_' and '-'";
        }
    }
    if (p->n_secrets > DEPLOY_SECRETS_MAX) {
        return "a service has at most 64 secrets";
    }
    for (size_t i = 0; i < p->n_secrets; i++) {
        if (!deploy_is_name(p->secrets[i])) {
            return "the name of a secret has 1 to 63 letters, digits, '.', '_' and '-'";
        }
    }
    if (p->dump != NULL && (p->dump->dump[0] == '\0' || p->dump->load[0] == '\0' ||
                            p->dump->timeout_ms < 1000 || p->dump->timeout_ms > DUMP_MAX_MS)) {
        return "backup needs both dump and load, and its timeout is 1s to 10h";
    }
    if (p->ready_within_ms == 0 || p->ready_within_ms > DEPLOY_WAIT_MAX_MS ||
        p->watch_ms > DEPLOY_WAIT_MAX_MS) {
        return "ready_within is above 0, and it and watch are at most 1h";
    }
    const char *problem = p->program != NULL ? problem_of_program(p) : NULL;
    return problem != NULL ? problem : problem_of_ports(p);
}

/* The unit sets them by flags, which would silently win. */
static int check_config(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    static const char *const ours[][2] = {
        {"DRAFT_SERVICE_NETWORK_BIND_PORT", "service.network.bind_port"},
        {"DRAFT_SERVICE_NETWORK_HTTP_PORT", "service.network.http_port"},
        {"DRAFT_SERVICE_NETWORK_ADMIN_PORT", "service.network.admin_port"},
        {"DRAFT_SERVICE_NETWORK_ADMIN_ADDRESS", "service.network.admin_address"},
        {"DRAFT_SERVICE_DATA_DIRECTORY", "service.data_directory"},
        {"DRAFT_SERVICE_RELEASE", "service.release"},
    };
    const struct deploy_key *keys;
    if (strlen(p->config) > DEPLOY_CONFIG_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the configuration of %s is larger than 64 KiB", p->service);
    }
    if (deploy_keys_read(d, p->config, DEPLOY_TEXT(d, "the configuration of %s", p->service), &keys,
                         err) != 0) {
        return err->code;
    }
    for (size_t i = 0; i < ARRAY_LEN(ours); i++) {
        if (deploy_key_value(keys, ours[i][0]) != NULL) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "the configuration of %s sets %s, which the deployment "
                                     "chooses: remove the key",
                                     p->service, ours[i][1]);
        }
    }
    return 0;
}

int deploy_validate(struct dctl *d, const deploy_deployment *p, struct chassis_error *err)
{
    const char *problem = deploy_problem_of_settings(p);
    if (problem == NULL &&
        (!release_is_id(p->release) || !release_is_digest(p->index) || !is_label(p->version) ||
         !is_label(p->commit) || !has_valid_images(p))) {
        problem = "its release is not described as dctl release does";
    }
    if (problem == NULL && p->number >> 62 != 0) {
        problem = "its number is too large";
    }
    return problem != NULL ? chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                               "the deployment of '%.64s': %s", p->service, problem)
                           : check_config(d, p, err);
}

int deploy_parse(struct dctl *d, struct chassis_view json, deploy_deployment **ret_deployment,
                 struct chassis_error *err)
{
    void *message;
    if (chassis_from_json(DEPLOY_TYPE(deployment), json, CHASSIS_JSON_REFUSE_UNKNOWN, &d->arena,
                          &message, err) != 0) {
        return chassis_error_wrap(err, "this is no deployment, or one of a later dctl");
    }
    int rc = deploy_validate(d, message, err);
    if (rc == 0) {
        *ret_deployment = message;
    }
    return rc;
}

const char *deploy_json(struct dctl *d, const void *message)
{
    struct chassis_buf json = {0};
    int rc = chassis_to_json(message, &json, &(struct chassis_error){0});
    CHASSIS_ASSERT(rc == 0);
    return (const char *)chassis_arena_take(&d->arena, &json).data;
}

void *deploy_copy(struct dctl *d, const void *message)
{
    size_t size = ((const ProtobufCMessage *)message)->descriptor->sizeof_message;
    return memcpy(chassis_arena_alloc(&d->arena, size), message, size);
}

char *deploy_digest(struct dctl *d, const deploy_deployment *p)
{
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "%s\n%s\n%s\n%d\n", p->service, p->environment, p->release,
                       p->machine_libraries != 0);
    for (size_t i = 0; i < p->n_ports; i++) {
        chassis_buf_printf(&text, "port %" PRIu32 "\n", p->ports[i]);
    }
    for (size_t i = 0; i < p->n_plain_targets; i++) {
        chassis_buf_printf(&text, "plain target %s\n", p->plain_targets[i]);
    }
    for (size_t i = 0; i < p->n_secrets; i++) {
        chassis_buf_printf(&text, "secret %s\n", p->secrets[i]);
    }
    if (p->program != NULL) {
        chassis_buf_printf(&text, "program %s\n", deploy_json(d, p->program));
    }
    for (size_t i = 0; i < p->n_rights; i++) {
        chassis_buf_printf(&text, "right %s\n", p->rights[i]);
    }
    if (p->isolate) {
        chassis_buf_append_str(&text, "isolate\n");
    }
    if (p->dump != NULL) {
        chassis_buf_printf(&text, "dump %s\n", deploy_json(d, p->dump));
    }
    chassis_buf_printf(&text, "%s\n%s", p->no_backup ? "no backup\n" : "", p->config);
    char *digest = DEPLOY_TEXT(d, "%s", release_hash(d, chassis_buf_view(&text)));
    chassis_buf_fini(&text);
    return digest;
}

bool deploy_same(struct dctl *d, const deploy_deployment *a, const deploy_deployment *b)
{
    return strcmp(deploy_digest(d, a), deploy_digest(d, b)) == 0;
}

const char *deploy_release_name(struct dctl *d, const deploy_deployment *p)
{
    return DEPLOY_TEXT(d, "%s%s%s", p->version, p->version[0] != '\0' ? "+" : "", p->release);
}

const deploy_image *deploy_image_of(const deploy_deployment *p, const char *architecture,
                                    struct chassis_error *err)
{
    struct chassis_buf others = {0};
    for (size_t i = 0; i < p->n_images; i++) {
        if (strcmp(p->images[i]->architecture, architecture) == 0) {
            chassis_buf_fini(&others);
            return p->images[i];
        }
        chassis_buf_printf(&others, "%s%s", i != 0 ? ", " : "", p->images[i]->architecture);
    }
    chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                      "the release of %s is for %.*s, not for %.64s: see dctl release --arch",
                      p->service, CHASSIS_VIEW_ARG(others), architecture);
    chassis_buf_fini(&others);
    return NULL;
}

bool deploy_has_migration_step(const deploy_instance *instance)
{
    const deploy_program *program = instance->deployment->program;
    return instance->database || (program != NULL && program->migrate[0] != '\0');
}

const char *deploy_route_host(struct dctl *d, const deploy_program *program)
{
    return chassis_arena_strndup(&d->arena, program->route, strcspn(program->route, "/"));
}

uint64_t deploy_number_of(const deploy_instance *instance)
{
    return instance != NULL && instance->deployment != NULL ? instance->deployment->number : 0;
}

const char *deploy_outcome_word(deploy_outcome outcome)
{
    static const char *const words[] = {"pending", "switched", "failed",  "interrupted", "canary",
                                        "undone",  "skipped",  "removed", "unknown"};
    return (size_t)outcome < ARRAY_LEN(words) ? words[outcome] : "unknown";
}

const char *deploy_status_word(deploy_status status)
{
    static const char *const words[] = {"running", "done",       "failed",
                                        "canary",  "unfinished", "withdrawn"};
    return (size_t)status < ARRAY_LEN(words) ? words[status] : "unknown";
}

const char *deploy_replace(struct dctl *d, const char *text, const char *from, const char *to)
{
    struct chassis_buf out = {0};
    for (const char *at; (at = strstr(text, from)) != NULL; text = at + strlen(from)) {
        chassis_buf_printf(&out, "%.*s%s", (int)(at - text), text, to);
    }
    const char *result = DEPLOY_TEXT(d, "%s%s", out.len != 0 ? (const char *)out.data : "", text);
    chassis_buf_fini(&out);
    return result;
}

void deploy_add_line(struct dctl *d, char ***lines, size_t *n, const char *text)
{
    struct chassis_buf plain = {0};
    dctl_write_plain(chassis_view(text, strnlen(text, 2 * LINE_BYTES_MAX)), false, &plain);
    size_t len = plain.len;
    if (len > LINE_BYTES_MAX) {
        len = LINE_BYTES_MAX;
        while ((plain.data[len] & 0xc0) == 0x80) {
            len--;
        }
    }
    char **more = chassis_arena_alloc(&d->arena, (*n + 1) * sizeof *more);
    for (size_t i = 0; i < *n; i++) {
        more[i] = (*lines)[i];
    }
    more[(*n)++] = DEPLOY_TEXT(d, "%.*s%s", CHASSIS_VIEW_ARG(chassis_view(plain.data, len)),
                               len != plain.len ? "…" : "");
    *lines = more;
    chassis_buf_fini(&plain);
}

/* --- the keys of a configuration --- */

static const char *value_of(struct dctl *d, const struct chassis_yaml_node *node)
{
    struct chassis_buf value = {0};
    chassis_buf_append_str(&value, node->text != NULL ? node->text : "");
    for (const struct chassis_yaml_node *n = node->first; n != NULL; n = n->next) {
        chassis_buf_printf(&value, "%s%s", n != node->first ? "," : "",
                           n->text != NULL ? n->text : "");
    }
    return (const char *)chassis_arena_take(&d->arena, &value).data;
}

static void add_keys(struct dctl *d, const struct chassis_yaml_node *map, const char *prefix,
                     struct chassis_buf *keys)
{
    for (const struct chassis_yaml_node *n = map->first; n != NULL; n = n->next) {
        char *variable = DEPLOY_TEXT(d, "%s_%s", prefix, n->key);
        for (char *p = variable; *p != '\0'; p++) {
            *p = isalnum((uint8_t)*p) ? (char)toupper((uint8_t)*p) : '_';
        }
        if (n->kind == CHASSIS_YAML_MAP) {
            add_keys(d, n, variable, keys);
        } else if (n->kind != CHASSIS_YAML_SCALAR || n->text != NULL) {
            struct deploy_key key = {variable, value_of(d, n)};
            chassis_buf_append(keys, &key, sizeof key);
        }
    }
}

int deploy_keys_read(struct dctl *d, const char *yaml, const char *name,
                     const struct deploy_key **ret_keys, struct chassis_error *err)
{
    struct chassis_yaml *document;
    struct chassis_buf keys = {0};
    int rc = chassis_yaml_parse(chassis_view_str(yaml), name, &document, err);
    if (rc != 0) {
        return rc;
    }
    const struct chassis_yaml_node *root = chassis_yaml_root(document);
    if (root != NULL && root->kind == CHASSIS_YAML_MAP) {
        add_keys(d, root, "DRAFT", &keys);
    }
    chassis_yaml_free(document);
    chassis_buf_append(&keys, &(struct deploy_key){0}, sizeof(struct deploy_key));
    *ret_keys = memcpy(chassis_arena_alloc(&d->arena, keys.len), keys.data, keys.len);
    chassis_buf_fini(&keys);
    return 0;
}

const char *deploy_key_value(const struct deploy_key *keys, const char *variable)
{
    while (keys->variable != NULL && strcmp(keys->variable, variable) != 0) {
        keys++;
    }
    return keys->value;
}
