#include "runtime/claim.h"

#include <inttypes.h>

#include <chassis/records.h>

#include "platform/blueprint.h"
#include "runtime/internal.h"

enum {
    CALL_MS = 3000,
    AHEAD_MAX_MS = 3600000, /* a last run that is further ahead came from a wrong clock */
};

struct claim {
    struct chassis *c;
    const char *name;
    struct chassis_arena *arena;
    struct chassis_error *err;
};

static const char *key_of(const struct claim *k, const char *part)
{
    return chassis_arena_printf(k->arena, "schedules/%s/%s/%s", k->c->settings.name, k->name, part);
}

/* A record that does not exist is "" at revision 0. */
static int get(const struct claim *k, const char *part, const char **ret_text,
               uint64_t *ret_revision)
{
    struct chassis_record record = {0};
    int rc = chassis_record_get(
        k->c, &core__registry__key_value__v1__value__descriptor, key_of(k, part),
        &(struct chassis_record_options){.timeout_ms = CALL_MS}, k->arena, &record, k->err);
    *ret_text = rc == 0 ? ((const KV(Value) *)record.message)->data : "";
    *ret_revision = record.revision;
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}

static int set(const struct claim *k, const char *part, const char *text, uint64_t revision,
               bool leased)
{
    KV(Value) value = KV_INIT(VALUE);
    value.data = (char *)(uintptr_t)text;
    const struct chassis_record_options options = {
        .revision = revision, .absent = revision == 0, .leased = leased, .timeout_ms = CALL_MS};
    int rc = chassis_record_set(k->c, key_of(k, part), &value, &options, NULL, k->err);
    return rc == CHASSIS_ABORTED ? CHASSIS_BUSY : rc;
}

static int hold(const struct claim *k, const char *pid)
{
    const char *holder;
    uint64_t revision;
    int rc = get(k, "holder", &holder, &revision);
    if (rc != 0) {
        return rc;
    }
    if (revision == 0) {
        return set(k, "holder", pid, 0, true);
    }
    return strcmp(holder, pid) == 0 ? 0 : CHASSIS_BUSY;
}

int claim_run(struct chassis *c, const char *name, const char *pid, int64_t due_ms,
              struct chassis_arena *arena, struct chassis_error *err)
{
    const struct claim k = {c, name, arena, err};
    const char *last;
    uint64_t revision;
    int rc = get(&k, "last", &last, &revision);
    int64_t last_ms = strtoll(last, NULL, 10);
    if (rc == 0 && last_ms >= due_ms && last_ms - due_ms <= AHEAD_MAX_MS) {
        return CHASSIS_ALREADY_EXISTS;
    }
    rc = rc != 0 ? rc : hold(&k, pid);
    return rc != 0
               ? rc
               : set(&k, "last", chassis_arena_printf(arena, "%" PRId64, due_ms), revision, false);
}
