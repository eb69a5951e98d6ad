#include "config/join_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hex.h"

static bool read_number(const struct chassis_yaml_node *map, const char *key, uint64_t *ret_number)
{
    const char *text = chassis_yaml_text(map, key, "");
    size_t len = strlen(text);
    if (len == 0 || len > 18 || strspn(text, "0123456789") != len) {
        return false;
    }
    *ret_number = strtoull(text, NULL, 10);
    return true;
}

static bool read_hex(const char *text, size_t n, uint8_t *out)
{
    return strlen(text) == 2 * n && hex_decode(text, n, HEX_LOWER_CASE, out);
}

/* These two return the key that is wrong, or NULL. */
static const char *read_service(const struct chassis_yaml_node *map, struct join_service *s)
{
    uint8_t id[16];
    s->name = map->key;
    s->cluster = chassis_yaml_text(map, "cluster", "");
    if (!read_hex(s->cluster, sizeof id, id)) {
        return "cluster";
    }
    if (!read_number(map, "member", &s->member) || s->member == 0) {
        return "member";
    }
    const struct chassis_yaml_node *ask = chassis_yaml_get(map, "ask");
    if (ask == NULL || ask->kind != CHASSIS_YAML_SEQUENCE || ask->n == 0 || ask->n > JOIN_ASK_MAX) {
        return "ask";
    }
    for (const struct chassis_yaml_node *item = ask->first; item != NULL; item = item->next) {
        if (item->kind != CHASSIS_YAML_SCALAR || item->text == NULL || item->text[0] == '\0') {
            return "ask";
        }
        s->ask[s->n_ask++] = item->text;
    }
    return NULL;
}

static const char *read_root(const struct chassis_yaml_node *root, struct join_file *f)
{
    uint64_t expires = 0;
    f->name = chassis_yaml_text(root, "name", "");
    f->address = chassis_yaml_text(root, "address", "");
    f->ca = chassis_yaml_text(root, "ca", NULL);
    f->certificate = chassis_yaml_text(root, "certificate", NULL);
    f->key = chassis_yaml_text(root, "key", NULL);
    if (f->name[0] == '\0') {
        return "name";
    }
    if (!read_number(root, "expires", &expires)) {
        return "expires";
    }
    f->expires_s = (int64_t)expires;
    if (!read_hex(chassis_yaml_text(root, "token", ""), JOIN_TOKEN_LEN, f->token)) {
        return "token";
    }
    const struct chassis_yaml_node *services = chassis_yaml_get(root, "services");
    if (services == NULL || services->kind != CHASSIS_YAML_MAP || services->n > JOIN_SERVICES_MAX) {
        return "services";
    }
    for (const struct chassis_yaml_node *s = services->first; s != NULL; s = s->next) {
        const char *wrong = read_service(s, &f->services[f->n_services++]);
        if (wrong != NULL) {
            return wrong;
        }
    }
    return NULL;
}

static int take(struct chassis_yaml *yaml, const char *origin, struct join_file *ret_file,
                struct chassis_error *err)
{
    struct join_file file = {.yaml = yaml};
    const char *wrong = read_root(chassis_yaml_root(yaml), &file);
    if (wrong != NULL) {
        chassis_yaml_free(yaml);
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "'%s' is no complete join file: '%s' is missing or wrong", origin,
                                 wrong);
    }
    *ret_file = file;
    return 0;
}

int join_file_parse(struct chassis_view text, const char *origin, struct join_file *ret_file,
                    struct chassis_error *err)
{
    struct chassis_yaml *yaml;
    int rc = chassis_yaml_parse(text, origin, &yaml, err);
    return rc != 0 ? rc : take(yaml, origin, ret_file, err);
}

int join_file_load(const char *path, struct join_file *ret_file, struct chassis_error *err)
{
    struct chassis_yaml *yaml;
    int rc = chassis_yaml_load(path, &yaml, err);
    return rc != 0 ? rc : take(yaml, path, ret_file, err);
}

void join_file_fini(struct join_file *file)
{
    if (file->yaml != NULL) {
        chassis_yaml_free(file->yaml);
    }
    memset(file, 0, sizeof *file);
}

const struct join_service *join_file_service(const struct join_file *file, const char *name)
{
    for (unsigned i = 0; i < file->n_services; i++) {
        if (strcmp(file->services[i].name, name) == 0) {
            return &file->services[i];
        }
    }
    return NULL;
}

static void put_text(struct chassis_yaml *y, struct chassis_yaml_node *map, const char *key,
                     const char *text)
{
    if (text != NULL) {
        chassis_yaml_put(y, map, key, chassis_yaml_string(y, text));
    }
}

static void put_number(struct chassis_yaml *y, struct chassis_yaml_node *map, const char *key,
                       uint64_t number)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, number);
    chassis_yaml_put(y, map, key, chassis_yaml_plain(y, text));
}

void join_file_print(const struct join_file *file, struct chassis_buf *out)
{
    struct chassis_yaml *y = chassis_yaml_new();
    struct chassis_yaml_node *root = chassis_yaml_map(y), *services = chassis_yaml_map(y);
    char token[2 * JOIN_TOKEN_LEN + 1];
    hex_encode(file->token, JOIN_TOKEN_LEN, token);
    put_text(y, root, "name", file->name);
    put_text(y, root, "address", file->address);
    put_number(y, root, "expires", (uint64_t)file->expires_s);
    put_text(y, root, "token", token);
    for (unsigned i = 0; i < file->n_services; i++) {
        const struct join_service *s = &file->services[i];
        struct chassis_yaml_node *map = chassis_yaml_map(y), *ask = chassis_yaml_sequence(y);
        put_text(y, map, "cluster", s->cluster);
        put_number(y, map, "member", s->member);
        for (unsigned k = 0; k < s->n_ask; k++) {
            chassis_yaml_add(ask, chassis_yaml_string(y, s->ask[k]));
        }
        chassis_yaml_put(y, map, "ask", ask);
        chassis_yaml_put(y, services, s->name, map);
    }
    chassis_yaml_put(y, root, "services", services);
    put_text(y, root, "ca", file->ca);
    put_text(y, root, "certificate", file->certificate);
    put_text(y, root, "key", file->key);
    chassis_yaml_emit(root, out);
    chassis_yaml_free(y);
}
