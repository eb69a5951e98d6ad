#include "rig.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "draco/catalog/model.h"
#include "draco/schema.h"

struct rig rig;

static const struct chassis_view version_ids[] = {
    RIG_TEXT("aaaaaaaa-0000-4000-8000-000000000000"),
    RIG_TEXT("aaaaaaaa-0000-4000-8000-000000000001"),
    RIG_TEXT("aaaaaaaa-0000-4000-8000-000000000002"),
};

#define PROFILE(text, kind, ...)                                                                   \
    {                                                                                              \
        RIG_TEXT(text), .model = DRACO_MODEL_##kind, .object_provider = RIG_TEXT("file/v1"),       \
                        .priorities = 7, __VA_ARGS__                                               \
    }

void rig_catalog(uint32_t keep_s, struct chassis_buf *out)
{
    static const struct draco_profile profiles[] = {
        PROFILE("default", AGENT, .attempts = 3),
        PROFILE("direct", AGENT, .attempts = 3, .direct = true, .direct_token_s = 600),
        PROFILE("http", HTTP_ASYNC, .attempts = 3),
        PROFILE("limited", AGENT, .attempts = 3, .max_running = 3),
        PROFILE("once", AGENT, .attempts = 1),
        PROFILE("patient", AGENT, .attempts = 12),
    };
    static const struct draco_object inputs[] = {{RIG_TEXT("a"), .is_required = true},
                                                 {RIG_TEXT("b"), .is_required = true},
                                                 {.name = RIG_TEXT("c")}};
    static const struct draco_service service = {.name = RIG_TEXT("billing/v1")};
    static const char *const numbers[] = {"1.0", "2.0", "3.0"};
    struct draco_version versions[3];
    for (unsigned i = 0; i < 3; i++) {
        versions[i] = (struct draco_version){
            .id = version_ids[i],
            .version = chassis_view_str(numbers[i]),
            .is_active = true,
            .expiration_s = 3600,
            .keep_s = keep_s,
            .input_objects = {inputs, i == RIG_FILES ? 3 : 0},
            .profiles = {profiles, sizeof profiles / sizeof *profiles},
            .services = {&service, i == RIG_HOOKS},
        };
    }
    struct draco_publish command = {
        .extension = {RIG_TEXT(RIG_EXTENSION), RIG_TEXT("pdf"), RIG_TEXT("acme"),
                      .is_active = true},
        .versions = {versions, 3},
    };
    record_encode(&draco_publish_layout, 1, &command, out);
}

struct chassis_view rig_key(uint32_t number)
{
    static uint8_t key[DRACO_KEY_LEN];
    chassis_put_be32(key, number);
    return chassis_view(key, sizeof key);
}

uint32_t rig_number(struct chassis_view key)
{
    return chassis_get_be32(key.data);
}

void rig_create_command(uint32_t number, struct rig_order o, struct chassis_buf *out)
{
    static const struct draco_pair property = {RIG_TEXT("colour"), RIG_TEXT("red")};
    struct draco_create command = {
        .key = rig_key(number),
        .tenant = chassis_view_str(o.tenant != NULL ? o.tenant : "acme"),
        .extension_id = RIG_TEXT(RIG_EXTENSION),
        .extension_version_id = version_ids[o.version],
        .profile_name = chassis_view_str(o.profile),
        .priority = chassis_view_str(o.priority),
        .request = {RIG_TEXT("n1"),
                    chassis_view_str(o.idempotency_key),
                    {&property, o.properties},
                    chassis_view_str(o.data),
                    .retry_policy = o.retry_policy,
                    .delay_s = o.delay_s},
        .schedule = chassis_view_str(o.schedule),
        .schedule_serial = o.serial,
    };
    size_t start = out->len;
    if (record_encode(&draco_create_layout, 1, &command, out) != NULL) {
        out->len = start;
        record_encode(&draco_create_layout, DRACO_VERSION_4, &command, out);
    }
}

void rig_take_command(uint32_t max, uint32_t priorities, struct chassis_buf *out)
{
    static const struct draco_text extension = {RIG_TEXT(RIG_EXTENSION)};
    struct draco_demand demand = {RIG_TEXT("box"), max};
    record_encode(
        &draco_take_layout, 1,
        &(struct draco_take){{{&extension, 1}, .priorities = priorities}, .demands = {&demand, 1}},
        out);
}

int rig_apply_bytes(struct chassis_view command)
{
    struct chassis_entry entry = {.time_ns = (int64_t)(rig.now_ms * CHASSIS_NS_PER_MS),
                                  .command = command,
                                  .version = rig.version,
                                  .level = rig.level,
                                  .time_in_doubt = rig.in_doubt};
    chassis_buf_clear(&rig.result);
    int r = replica_apply(&draco_schema, rig.txn, &entry, &rig.result);
    CHASSIS_ASSERT(r != CHASSIS_INTERNAL); /* refused after a write */
    return r;
}

static int apply_and_free(struct chassis_buf *command)
{
    int r = rig_apply_bytes(chassis_buf_view(command));
    chassis_buf_fini(command);
    return r;
}

int rig_apply(const struct record_layout *layout, const void *command)
{
    struct chassis_buf encoded = {0};
    record_encode(layout, rig.version, command, &encoded);
    return apply_and_free(&encoded);
}

static void result_as(const struct record_layout *layout, void *ret)
{
    CHASSIS_ASSERT(record_decode(layout, chassis_buf_view(&rig.result), &rig.arena, ret, NULL) ==
                   0);
}

int rig_open_at(uint64_t now_ms, uint32_t version)
{
    static const char *names[REPLICA_TABLES_MAX];
    struct chassis_repository_options options = {
        .tables = names, .n_tables = replica_schema_names(&draco_schema, names)};
    struct chassis_buf catalog = {0};
    rig = (struct rig){.now_ms = now_ms, .version = version};
    chassis_arena_init(&rig.arena, NULL, 0, 0);
    CHASSIS_ASSERT(chassis_repository_memory.open(&options, &rig.store, NULL) == 0);
    CHASSIS_ASSERT(chassis_store_begin(rig.store, true, &rig.txn, NULL) == 0);
    rig_lead();
    rig_catalog(7 * 24 * 3600, &catalog);
    return apply_and_free(&catalog);
}

int rig_open(void **unused)
{
    return rig_open_at(UINT64_C(1900000000000), DRACO_VERSION_2);
}

int rig_open_newest(void **unused)
{
    int r = rig_open(unused);
    rig.version = replica_schema_version(&draco_schema);
    rig_pass(0);
    return r;
}

int rig_close(void **unused)
{
    rig_audit(rig.txn);
    chassis_txn_abort(rig.txn);
    chassis_store_close(rig.store);
    chassis_arena_fini(&rig.arena);
    chassis_buf_fini(&rig.result);
    return 0;
}

struct draco_execution rig_get(uint32_t number)
{
    struct draco_execution e = {0};
    draco_read(rig.txn, &draco_executions, rig_key(number), &rig.arena, &e, NULL);
    return e;
}

uint64_t rig_rows(const struct replica_table *table)
{
    return chassis_txn_count(rig.txn, table->number);
}

uint32_t rig_create(struct rig_order order)
{
    struct chassis_buf command = {0};
    struct draco_execution e;
    rig_create_command(++rig.created, order, &command);
    if (apply_and_free(&command) != 0) {
        return 0;
    }
    result_as(&draco_execution_layout, &e);
    struct draco_id id = draco_id_of(&e.now);
    return rig_number(draco_id_key(&id));
}

struct record_list rig_take_many(uint32_t max, uint32_t priorities)
{
    struct chassis_buf command = {0};
    struct draco_taken taken;
    rig_take_command(max, priorities, &command);
    apply_and_free(&command);
    result_as(&draco_taken_layout, &taken);
    return taken.grants;
}

uint32_t rig_take(void)
{
    struct record_list grants = rig_take_many(1, 7);
    return grants.n != 0 ? rig_number(((const struct draco_grant *)grants.items)->key) : 0;
}

int rig_continue(uint32_t number, uint64_t inputs)
{
    return rig_apply(&draco_continue_layout,
                     &(struct draco_continue){rig_get(number).now.id, inputs});
}

int rig_report(uint32_t number, uint32_t attempt, uint32_t status)
{
    return rig_apply(&draco_report_layout,
                     &(struct draco_report){rig_get(number).now.id, attempt, .status = status});
}

int rig_cancel(uint32_t number)
{
    return rig_apply(&draco_cancel_layout, &(struct draco_cancel){rig_get(number).now.id});
}

int rig_retry(uint32_t number)
{
    return rig_apply(&draco_retry_layout, &(struct draco_retry){rig_get(number).now.id});
}

void rig_lead(void)
{
    struct replica_counter epoch;
    rig_apply(&draco_lead_layout, &(struct draco_lead){RIG_TEXT("first")});
    result_as(&replica_counter_layout, &epoch);
    rig.epoch = epoch.value;
}

void rig_pass(uint64_t ms)
{
    rig.now_ms += ms;
    rig_apply(&draco_tick_layout, &(struct draco_tick){0});
}
