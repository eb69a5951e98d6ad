/* The bytes of commands and records are kept in golden files, one per message and version: a change
 * of the format that forgets to raise the version fails here. With GOLDEN_WRITE set in the
 * environment missing files are written (never replaced). */
#include "blueprint/access/model.h"
#include "blueprint/key_value/prefix.h"
#include "blueprint/key_value/records.h"
#include "blueprint/service_discovery/records.h"
#include "base/utf8.h"
#include "test.h"

#define T(text)                                                                                    \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }

static const struct bp_kv_compare compares[] = {
    {.target = BP_KV_TARGET_VALUE,
     .kind = T("kind"),
     .key = T("key"),
     .number = 7,
     .value = T("v")},
};
static const struct bp_kv_op ops[] = {
    {.type = BP_KV_OP_SET,
     .kind = T("kind"),
     .key = T("key"),
     .value = T("value\0x"),
     .lease = T("lease"),
     .has_expected = true,
     .expected = 300},
    {.type = BP_KV_OP_GET, .kind = T("kind"), .key = T("k2")},
};
static const struct bp_kv_result results[] = {
    {.type = BP_KV_OP_GET,
     .found = true,
     .revision = 9,
     .created = 8,
     .version = 2,
     .time_ns = -5,
     .actor = T("me"),
     .value = T("v")},
};
static const struct bp_sd_metadata metadata[] = {{T("a"), T("b")}};
static const struct bp_sd_text services[] = {{T("x.Y")}, {T("z.W")}};
static const struct bp_sd_seen seen[] = {{T("pid"), 123456789}};

#define DETAILS                                                                                    \
    {                                                                                              \
        .running = 3, .health = 1, .kind = 1, .lat = 1.5f, .lng = -2.25f, .group = T("g"),         \
        .address = T("h:1"), .http_address = T("h:2"), .metadata = {metadata, 1}, .services = {    \
            services,                                                                              \
            2                                                                                      \
        }                                                                                          \
    }
#define PROCESS                                                                                    \
    {                                                                                              \
        .pid = T("pid"), .name = T("echo"), .incarnation = 5, .details = DETAILS, .joined_ns = 10, \
        .changed_ns = 20, .left_ns = 0, .reported = true, .reason = T("why"), .actor = T("who"),   \
        .findings = {                                                                              \
            BP_SD_FAILING,                                                                         \
            T("refused"),                                                                          \
            true,                                                                                  \
            T("new disk")                                                                          \
        }                                                                                          \
    }

static const struct replica_counter counter = {4711};
static const struct replica_text text = {T("type_url")};
static const struct bp_kv_write kv_write = {
    T("actor"), {.type = BP_KV_OP_DELETE, .kind = T("kind"), .key = T("key")}};
static const struct bp_kv_txn txn = {T("actor"), {compares, 1}, {ops, 2}, {ops + 1, 1}};
static const struct bp_kv_compact compact = {1099511627776};
static const struct bp_kv_txn_result txn_result = {true, 12, {results, 1}};
static const struct bp_kv_version version = {.kind = 3,
                                             .key = T("key"),
                                             .deleted = false,
                                             .value = T("value"),
                                             .lease = T("lease"),
                                             .actor = T("actor"),
                                             .created = 4,
                                             .version = 2,
                                             .time_ns = 1700000000000000000,
                                             .depth = 6,
                                             .prev = {7, 1},
                                             .jump = {5, 0}};
static const struct bp_kv_index index_record = {{9, 2}, 4, 2, 6, {5, 0}, 1};
static const struct bp_sd_register reg = {T("actor"), T("pid"), T("echo"), T("0123456789abcdef"),
                                          true};
static const struct bp_sd_report report = {T("actor"), T("pid"), T("why"), 5, DETAILS};
static const struct bp_sd_remove remove_command = {T("actor"), T("pid"), T("why"), 5, 2};
static const struct bp_sd_node_key node_key = {T("n1"), T("id"),
                                               T("0123456789abcdef0123456789abcdef")};
static const struct bp_sd_set_health health = {T("actor"), T("pid"), T("why"), 0, 2};
static const struct bp_sd_set_probed probed = {T("actor"), T("pid"), T("why"), 5, BP_SD_FAILING};
static const struct bp_sd_lose_host lose_host = {T("actor"), T("10.0.0.3"), T("why")};
static const struct bp_sd_register_result register_result = {T("pid"), 5};
static const struct bp_sd_change_result change_result = {true, 6, 5};
static const struct bp_sd_process process = PROCESS;
static const struct bp_sd_transition transition = {.type = 2, .time_ns = 30, .process = PROCESS};
static const struct bp_sd_nonce nonce = {T("pid"), 5, 40};
static const struct bp_sd_key key_record = {T("0123456789abcdef0123456789abcdef"), T("n1"), 50};
static const struct bp_sd_heartbeats beats = {{services, 2}};
static const struct bp_sd_last_seen last_seen = {{seen, 1}};
static const struct bp_caller_name callers[] = {{T("cert:a")}, {T("service:b")}};
static const struct bp_kv_checked_write checked_write = {
    {true, {callers, 2}}, {T("actor"), {.kind = T("kind"), .key = T("key")}}};
static const struct bp_kv_checked_txn checked_txn = {
    {false, {callers, 1}}, {T("actor"), {compares, 1}, {ops, 2}, {ops + 1, 1}}};
static const struct bp_kv_delete_prefix delete_prefix = {
    T("kind"), T("prefix"), T("after"), T("actor"), true, {false, {callers, 1}}};
static const struct bp_kv_batch batch = {128, T("key")};
static const struct bp_sd_checked_register checked_register = {
    {false, {callers, 1}}, {T("actor"), T("pid"), T("echo"), T("nonce"), true}};
static const struct bp_access_change access_change = {T("actor"), T("add"), T("remove"), true};
static const struct bp_access_denials access_denials = {T("actor"), true, T("report")};
static const struct bp_access_result access_result = {7};

static const struct {
    const char *name;
    const struct record_layout *layout;
    const void *message;
} goldens[] = {
    {"counter", &replica_counter_layout, &counter},
    {"published", &replica_published_layout, &counter},
    {"text", &replica_text_layout, &text},
    {"kv-write", &bp_kv_write_layout, &kv_write},
    {"kv-txn", &bp_kv_txn_layout, &txn},
    {"kv-compact", &bp_kv_compact_layout, &compact},
    {"kv-result", &bp_kv_result_layout, results},
    {"kv-txn-result", &bp_kv_txn_result_layout, &txn_result},
    {"kv-version", &bp_kv_version_layout, &version},
    {"kv-index", &bp_kv_index_layout, &index_record},
    {"sd-register", &bp_sd_register_layout, &reg},
    {"sd-report", &bp_sd_report_layout, &report},
    {"sd-remove", &bp_sd_remove_layout, &remove_command},
    {"sd-node-key", &bp_sd_node_key_layout, &node_key},
    {"sd-health", &bp_sd_set_health_layout, &health},
    {"sd-probed", &bp_sd_set_probed_layout, &probed},
    {"sd-lose-host", &bp_sd_lose_host_layout, &lose_host},
    {"sd-register-result", &bp_sd_register_result_layout, &register_result},
    {"sd-change-result", &bp_sd_change_result_layout, &change_result},
    {"sd-process", &bp_sd_process_layout, &process},
    {"sd-transition", &bp_sd_transition_layout, &transition},
    {"sd-nonce", &bp_sd_nonce_layout, &nonce},
    {"sd-key", &bp_sd_key_layout, &key_record},
    {"sd-heartbeats", &bp_sd_heartbeats_layout, &beats},
    {"sd-ask-last-seen", &bp_sd_ask_last_seen_layout, &beats},
    {"sd-last-seen", &bp_sd_last_seen_layout, &last_seen},
    {"kv-checked-write", &bp_kv_checked_write_layout, &checked_write},
    {"kv-checked-txn", &bp_kv_checked_txn_layout, &checked_txn},
    {"kv-delete-prefix", &bp_kv_delete_prefix_layout, &delete_prefix},
    {"kv-batch", &bp_kv_batch_layout, &batch},
    {"sd-checked-register", &bp_sd_checked_register_layout, &checked_register},
    {"access-change", &bp_access_change_layout, &access_change},
    {"access-denials", &bp_access_denials_layout, &access_denials},
    {"access-result", &bp_access_result_layout, &access_result},
};
enum { N_GOLDENS = TEST_COUNT(goldens) };

/* A message has a file for each version in which its bytes changed. */
static const char *golden_path(size_t i, unsigned version_number)
{
    const char *name = goldens[i].name;
    const char *source = getenv("DRAFT_SOURCE");
    return test_printf("%s/tests/fuzz/blueprint_codec/corpus/%s.v%u", source != NULL ? source : ".",
                       name, version_number);
}

static void messages_keep_their_bytes(void **state)
{
    for (size_t i = 0; i < N_GOLDENS; i++) {
        struct chassis_buf *now = test_buf();
        const char *path = golden_path(i, record_version(goldens[i].layout));
        record_encode(goldens[i].layout, replica_schema_version(&bp_schema), goldens[i].message,
                      now);
        if (getenv("GOLDEN_WRITE") != NULL && access(path, F_OK) != 0) {
            test_write_file(path, chassis_buf_view(now));
        }
        if (!chassis_view_eq(chassis_buf_view(now), test_read_file(path))) {
            fail_msg("the bytes of '%s' changed without a new version", goldens[i].name);
        }
    }
}

static void golden_files_of_every_version_decode(void **state)
{
    for (unsigned v = 1; v <= replica_schema_version(&bp_schema); v++) {
        for (size_t i = 0; i < N_GOLDENS; i++) {
            struct chassis_buf *again = test_buf();
            struct bp_sd_transition room[2]; /* the largest, and more */
            const char *path = golden_path(i, v);
            if (v < goldens[i].layout->fields()->since || v > record_version(goldens[i].layout)) {
                continue;
            }
            assert_true(goldens[i].layout->size <= sizeof room);
            assert_ok(
                record_decode(goldens[i].layout, test_read_file(path), test_arena(), room, NULL));
            record_encode(goldens[i].layout, (uint8_t)v, room, again);
            assert_view_equal(test_read_file(path), chassis_buf_view(again));
        }
    }
}

static void every_cut_and_every_flipped_version_is_refused(void **state)
{
    for (size_t i = 0; i < N_GOLDENS; i++) {
        const struct record_layout *layout = goldens[i].layout;
        struct chassis_buf *bytes = test_buf();
        struct chassis_arena arena;
        struct chassis_error err = {0};
        struct bp_sd_transition room[2];
        chassis_arena_init(&arena, NULL, 0, 1 << 20);
        record_encode(layout, replica_schema_version(&bp_schema), goldens[i].message, bytes);
        for (size_t len = 0; len < bytes->len; len++) {
            assert_int_equal(
                record_decode(layout, chassis_view(bytes->data, len), &arena, room, &err),
                CHASSIS_MALFORMED);
        }
        chassis_buf_append_byte(bytes, 0);
        assert_int_equal(record_decode(layout, chassis_buf_view(bytes), &arena, room, &err),
                         CHASSIS_MALFORMED);
        bytes->data[0] = (uint8_t)(record_version(layout) + 1);
        char both[64];
        snprintf(both, sizeof both, "version %d, this build knows up to %d", bytes->data[0],
                 bytes->data[0] - 1);
        assert_error(record_decode(layout, chassis_buf_view(bytes), &arena, room, &err), &err,
                     CHASSIS_BAD_VERSION, both);
        bytes->data[0] = 0;
        assert_int_equal(record_decode(layout, chassis_buf_view(bytes), &arena, room, &err),
                         CHASSIS_MALFORMED);
        chassis_arena_fini(&arena);
    }
}

static void assert_golden(const struct record_layout *layout)
{
    bool found = layout == NULL;
    for (size_t i = 0; i < N_GOLDENS; i++) {
        found = found || strcmp(goldens[i].layout->name, layout->name) == 0;
    }
    if (!found) {
        fail_msg("'%s' has no golden bytes", layout->name);
    }
}

static void everything_in_the_schema_has_golden_bytes(void **state)
{
    for (unsigned i = 0; i < BP_TABLES; i++) {
        assert_golden(bp_schema.tables[i]->layout);
        assert_golden(bp_schema.tables[i]->prefixed);
    }
    for (unsigned id = 0; id <= UINT8_MAX; id++) {
        const struct replica_command *c = replica_schema_command(&bp_schema, (uint8_t)id);
        if (c != NULL) {
            assert_golden(c->layout);
            assert_golden(c->result);
        }
    }
}

static void no_two_records_share_an_identifier(void **state)
{
    const char *names[UINT8_MAX + 1] = {0};
    for (size_t i = 0; i < N_GOLDENS; i++) {
        const struct record_layout *layout = goldens[i].layout;
        if (names[layout->id] != NULL) {
            assert_string_equal(names[layout->id], layout->name);
        }
        names[layout->id] = layout->name;
    }
}

static void text_is_utf8(void **state)
{
    const char *good[] = {
        "", "a", "\xc3\xa9", "\xe2\x82\xac", "\xf0\x9f\x98\x80", "\xf4\x8f\xbf\xbf"};
    const char *bad[] = {"\x80",
                         "\xc3",
                         "\xc0\xaf",
                         "\xe0\x80\xaf",
                         "\xed\xa0\x80",
                         "\xf0\x80\x80\x80",
                         "\xf4\x90\x80\x80",
                         "\xff",
                         "a\xe2\x82"};
    for (size_t i = 0; i < TEST_COUNT(good); i++) {
        assert_true(chassis_utf8_valid(V(good[i])));
    }
    for (size_t i = 0; i < TEST_COUNT(bad); i++) {
        assert_false(chassis_utf8_valid(V(bad[i])));
    }
    assert_false(chassis_utf8_valid(chassis_view("a\0b", 3)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(messages_keep_their_bytes),
        cmocka_unit_test(golden_files_of_every_version_decode),
        cmocka_unit_test(every_cut_and_every_flipped_version_is_refused),
        cmocka_unit_test(everything_in_the_schema_has_golden_bytes),
        cmocka_unit_test(no_two_records_share_an_identifier),
        cmocka_unit_test(text_is_utf8),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
