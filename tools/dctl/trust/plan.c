/* The new authority and secrets of a rotation. As JSON they travel to each machine and wait there:
 *
 *     {"version": 1, "id": HEX, "seed": HEX, "former": HASH, "certificate": PEM, "key": PEM,
 *      "devices": BOOL}
 */
#include <time.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "auth/authority.h"
#include "base/hex.h"
#include "base/prng.h"
#include "trust.h"

enum { ID_LEN = 8, SEED_LEN = 32 };

static const char *random_digits(struct dctl *d, size_t n)
{
    uint8_t bytes[SEED_LEN];
    char *digits = chassis_arena_alloc(&d->arena, 2 * n + 1);
    chassis_base_random_bytes(bytes, n);
    hex_encode(bytes, n, digits);
    explicit_bzero(bytes, sizeof bytes);
    return digits;
}

void trust_plan_make(struct dctl *d, const char *former, struct trust_plan *ret_plan)
{
    *ret_plan = (struct trust_plan){
        .id = random_digits(d, ID_LEN), .seed = random_digits(d, SEED_LEN), .former = former};
    if (former == NULL) {
        return;
    }
    struct chassis_buf certificate = {0}, key = {0};
    authority_make(time(NULL), &certificate, &key);
    ret_plan->certificate = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(certificate));
    ret_plan->key = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(key));
    chassis_buf_fini(&certificate);
    chassis_secret_wipe(&key);
}

struct dctl_node *trust_plan_node(struct dctl *d, const struct trust_plan *plan)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a);
    dctl_add_u64(a, map, "version", 1);
    dctl_add_text(a, map, "id", plan->id);
    dctl_add_text(a, map, "seed", plan->seed);
    dctl_add_text(a, map, "former", plan->former);
    dctl_add_text(a, map, "certificate", plan->certificate);
    dctl_add_text(a, map, "key", plan->key);
    dctl_add_bool(a, map, "devices", plan->devices);
    return map;
}

const char *trust_text_of(const struct dctl_node *map, const char *key)
{
    const struct dctl_node *node =
        map != NULL && map->kind == DCTL_MAP ? dctl_find(map, key) : NULL;
    return node != NULL && (node->kind == DCTL_TEXT || node->kind == DCTL_LITERAL)
               ? (const char *)node->text.data
               : NULL;
}

bool trust_plan_of(const struct dctl_node *node, struct trust_plan *ret_plan)
{
    const char *version = trust_text_of(node, "version");
    if (version == NULL || strcmp(version, "1") != 0) {
        return false;
    }
    const struct dctl_node *devices = dctl_find(node, "devices");
    struct trust_plan p = {trust_text_of(node, "id"),     trust_text_of(node, "seed"),
                           trust_text_of(node, "former"), trust_text_of(node, "certificate"),
                           trust_text_of(node, "key"),    devices != NULL && devices->boolean};
    struct authority a = {chassis_view_str(p.certificate), chassis_view_str(p.key)};
    *ret_plan = p;
    return p.id != NULL && p.seed != NULL && strlen(p.seed) == 2 * SEED_LEN &&
           (p.former != NULL ? authority_check(&a, 0, NULL) == 0 : p.certificate == NULL);
}

static bool same_text(const char *a, const char *b)
{
    return chassis_view_eq(chassis_view_str(a), chassis_view_str(b));
}

bool trust_plan_equals(const struct trust_plan *a, const struct trust_plan *b)
{
    return same_text(a->id, b->id) && same_text(a->seed, b->seed) &&
           same_text(a->former, b->former) && same_text(a->certificate, b->certificate) &&
           same_text(a->key, b->key);
}

int trust_plan_load(struct dctl *d, struct trust_plan *ret_plan, struct chassis_error *err)
{
    struct dctl_node *node;
    if (access(TRUST_PLAN, R_OK) != 0) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "there is no '%s'", TRUST_PLAN);
    }
    const char *text = host_read(d, TRUST_PLAN, err);
    if (text == NULL) {
        return dctl_code_of(err);
    }
    if (dctl_json_parse(&d->arena, chassis_view_str(text), &node, &(struct chassis_error){0}) !=
            0 ||
        !trust_plan_of(node, ret_plan)) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "'%s' is damaged: delete it, and run dctl machine rotate again",
                                 TRUST_PLAN);
    }
    return 0;
}

void trust_plan_secret(const struct trust_plan *plan, const char *name,
                       uint8_t ret_secret[CHASSIS_AUTH_MAC_LEN])
{
    chassis_auth_mac(chassis_view_str(plan->seed), chassis_view_str(name), ret_secret);
}
