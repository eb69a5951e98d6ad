/* The pure parts of sites: the file, records, classes, and how a site is judged. */
#include "base/hex.h"
#include "catalyst/sites/centre/model.h"
#include "test.h"

#define MINUTE  UINT64_C(60000)
#define SILENCE (15 * MINUTE)
#define NOW     UINT64_C(1800000000000)

static void a_file_is_read_as_written_and_refused_wherever_it_is_cut(void **state)
{
    struct cat_site_file file = {{"shop-7", 0xabc}, .routes = {"shop", 2, {{"a", true}, {"b"}}}};
    struct cat_site_file read;
    struct chassis_buf text = {0}, again = {0};
    struct chassis_error err = {0};
    assert_int_equal(cat_site_file_add_address(&file, "[::1]:2620", NULL), 0);
    assert_int_equal(cat_site_file_add_address(&file, "centre.example:1", NULL), 0);
    assert_int_equal(cat_site_file_add_address(&file, "a\nkey:1", NULL), CHASSIS_MALFORMED);
    assert_int_equal(cat_site_file_add_address(&file, "no-port", NULL), CHASSIS_MALFORMED);
    cat_site_key(chassis_view_str("secret"), &file.identity, file.key);
    cat_site_file_write(&file, &text);
    assert_int_equal(cat_site_file_parse(chassis_buf_view(&text), &read, NULL), 0);
    cat_site_file_write(&read, &again);
    assert_string_equal((char *)again.data, (char *)text.data);
    for (size_t len = 0; len < text.len - 1; len++) {
        assert_int_not_equal(cat_site_file_parse(chassis_view(text.data, len), &read, NULL), 0);
    }
    chassis_buf_append_view(&text, chassis_buf_view(&again));
    assert_int_equal(cat_site_file_parse(chassis_buf_view(&text), &read, &err), CHASSIS_MALFORMED);
    assert_contains(err.text, "line 11: 'format' is there twice");
    assert_int_equal(cat_site_file_parse(chassis_view_str("format: 2\nnew: 1"), &read, NULL),
                     CHASSIS_BAD_VERSION);
    chassis_buf_fini(&text);
    chassis_buf_fini(&again);
}

static int parse_with(const char *space, char digit, const char *check, struct chassis_error *err)
{
    const char *text = test_printf("format:%s1\nidentity: a/0000000000000abc\ncentre: %sc:1\n"
                                   "class: c\nup:\ndown:\n%skey: %s%c\n",
                                   space, space, check, test_repeat("0", 63), digit);
    return cat_site_file_parse(chassis_view_str(text), &(struct cat_site_file){0}, err);
}

/* The check is Python's. */
static void a_typing_error_is_refused_and_the_spaces_of_a_mail_are_not(void **state)
{
    struct chassis_error err = {0};
    assert_ok(parse_with("\xc2\xa0\xe2\x80\x8b", '0', "check: 0c55b203\n", NULL));
    assert_ok(parse_with(" ", '1', "", NULL));
    assert_ok(parse_with(" ", '0', "--- # as YAML\ncheck: \"0c55b203\" # see: mail\n", NULL));
    assert_int_equal(parse_with(" ", '1', "check: 0c55b203\n", &err), CHASSIS_MALFORMED);
    assert_contains(err.text, "do not match");
    assert_int_equal(parse_with("?", '0', "", NULL), CHASSIS_MALFORMED);
}

/* Boards in the field have keys and digests of earlier builds. The values are Python's. */
static void keys_and_digests_stay_what_they_are(void **state)
{
    struct cat_site_identity identity;
    uint8_t key[CAT_LINK_KEY_LEN];
    char text[2 * sizeof key + 1];
    assert_false(cat_site_identity_parse("a/0000000000000ABC", &identity));
    assert_false(cat_site_identity_parse("a/abc", &identity));
    assert_false(cat_site_identity_parse("/0000000000000abc", &identity));
    assert_true(cat_site_identity_parse("a/0000000000000abc", &identity));
    cat_site_key(chassis_view_str("secret"), &identity, key);
    hex_encode(key, sizeof key, text);
    assert_string_equal(text, "3fc6debe5a121532cea07ca9c4cd7c100b21981250f62477e9fbca1b59c070b1");
    assert_int_equal(cat_record_digest("kind", "key", chassis_view_str("value")),
                     UINT64_C(0x545637ea351e9e8f));
}

static struct cat_record_tree tree;

static void put(const char *kind, const char *key, const char *value)
{
    struct chassis_view view = chassis_view_str(value);
    cat_record_tree_put(&tree, kind, key, value != NULL ? &view : NULL);
}

static const char *resolved(void)
{
    static const char *const kinds[] = {"k1", "k2"};
    struct cat_record_set set;
    const char *text = "";
    if (cat_record_tree_resolve(&tree, "a", "c", kinds, 2, &set, NULL) != 0) {
        return "too large";
    }
    for (size_t i = 0; i < set.n; i++) {
        const struct cat_record *r = set.records[i];
        text = test_printf("%s%s=%.*s ", text, r->key, CHASSIS_VIEW_ARG(r->value));
    }
    return text;
}

static void a_site_gets_its_records_over_those_of_its_class(void **state)
{
    static const char *const foreign[] = {"site/ab/x",      "site/a",   "site/a/",
                                          "site/a/ x",      "site/c/x", "sites/a/x",
                                          "site-class/a/x", "x",        "site/a/leader"};
    put("k1", "site-class/c/y", "1");
    put("k1", "site-class/c/x/z", "2");
    put("k1", "site/a/y", "3");
    put("k2", "site-class/c/y", "4");
    uint64_t version = cat_record_tree_version(&tree, "a", "c");
    for (size_t i = 0; i < sizeof foreign / sizeof foreign[0]; i++) {
        put("k1", foreign[i], "no");
    }
    assert_int_equal(cat_record_tree_version(&tree, "a", "c"), version);
    put("k3", "site-class/c/z", "no");
    assert_string_equal(resolved(), "x/z=2 y=3 y=4 ");
    version = cat_record_tree_version(&tree, "a", "c");
    put("k1", "site/a/y", NULL);
    assert_int_not_equal(cat_record_tree_version(&tree, "a", "c"), version);
    assert_string_equal(resolved(), "x/z=2 y=1 y=4 ");
    cat_record_tree_drop_kind(&tree, "k1");
    assert_string_equal(resolved(), "y=4 ");

    char *large = memset(test_alloc(CAT_RECORDS_BYTES_MAX), 'x', CAT_RECORDS_BYTES_MAX);
    large[CAT_RECORDS_BYTES_MAX - 7] = '\0';
    put("k1", "site/a/b", large);
    assert_string_not_equal(resolved(), "too large");
    put("k2", "site/a/y", "44");
    assert_string_equal(resolved(), "too large");
    cat_record_tree_fini(&tree);
}

static void the_largest_class_is_stored_whole(void **state)
{
    struct cat_site_class c = {0}, read;
    struct chassis_buf row = {0};
    for (int i = 0; i < CAT_LINK_ROUTES_MAX; i++) {
        struct chassis_view name = chassis_view_str(test_printf("%0128d", i));
        assert_int_equal(cat_site_class_add_stream(&c, name, i % 2, NULL), 0);
    }
    for (int i = 0; i <= CAT_RECORD_KINDS_MAX; i++) {
        int rc = cat_site_class_add_kind(&c, chassis_view_str(test_printf("%0255d", i)), NULL);
        assert_int_equal(rc, i < CAT_RECORD_KINDS_MAX ? 0 : CHASSIS_INVALID_ARGUMENT);
    }
    assert_int_equal(cat_site_class_finish(&c, "shop", 0, NULL), 0);
    cat_site_class_encode(&c, &row);
    assert_int_equal(cat_site_class_decode("shop", chassis_buf_view(&row), &read, NULL), 0);
    assert_true(cat_site_class_same_routes(&c, &read));
    assert_memory_equal(c.kinds, read.kinds, sizeof c.kinds);
    assert_int_equal(read.silence_ms, SILENCE);
    chassis_buf_fini(&row);
}

static const char *judged(struct cat_site_facts *f, uint64_t now_ms, uint64_t listening_ms)
{
    char reason[CAT_SITE_REASON_SIZE];
    uint64_t since_ms;
    cat_site_age(f, SILENCE, now_ms, listening_ms);
    const char *text = cat_site_healths[cat_site_health(f)];
    for (unsigned kind = 0; kind < CAT_SITE_FINDINGS; kind++) {
        if (cat_site_judge(f, kind, SILENCE, now_ms, &since_ms, reason)) {
            text = test_printf("%s %s", text, cat_site_findings[kind]);
        }
    }
    return text;
}

static void silence_counts_from_the_last_link(void **state)
{
    struct cat_site_facts f = {.added_ms = NOW, .records = CAT_RECORDS_CURRENT};
    assert_string_equal(judged(&f, NOW + SILENCE - 1, NOW), "unseen");
    assert_string_equal(judged(&f, NOW + SILENCE, NOW), "unseen unseen");
    f.connected = f.mute = true;
    f.state.seen_ms = NOW;
    assert_string_equal(judged(&f, NOW + SILENCE, 0), "silent silent");
    assert_int_equal(f.state.seen_ms, NOW);
    f.mute = false;
    assert_string_equal(judged(&f, NOW, NOW), "healthy");
    f.connected = false;
    assert_string_equal(judged(&f, NOW + SILENCE - 1, NOW), "away");
    assert_string_equal(judged(&f, NOW + 4 * SILENCE, MINUTE), "away"); /* at a new leader */
    assert_string_equal(judged(&f, NOW + 4 * SILENCE, 3 * MINUTE), "silent silent");
    assert_string_equal(judged(&f, NOW + 4 * SILENCE, 0), "silent silent"); /* as it was saved */
    assert_string_equal(judged(&f, NOW / 2, NOW), "away"); /* the clock was set back */
    assert_string_equal(judged(&f, NOW / 2 + SILENCE, NOW), "silent silent");
}

static void a_site_is_behind_after_a_while_and_losses_age(void **state)
{
    struct cat_site_facts f = {
        .state.seen_ms = NOW, .connected = true, .records = CAT_RECORDS_CURRENT, .up = 1000};
    assert_string_equal(judged(&f, NOW, NOW), "healthy");
    assert_string_equal(judged(&f, NOW + SILENCE, NOW), "healthy behind");
    f.up = 999;
    f.records = CAT_RECORDS_PENDING;
    assert_string_equal(judged(&f, NOW + SILENCE, NOW), "healthy");
    assert_string_equal(judged(&f, NOW + 2 * SILENCE, NOW), "healthy behind");
    f.records = CAT_RECORDS_CURRENT;
    f.refusal = (char[]){"full"};
    assert_string_equal(judged(&f, NOW + 2 * SILENCE, NOW), "unhealthy behind");
    f.problems = f.refusal;
    f.state.lost = 1;
    f.state.lost_ms = NOW;
    assert_string_equal(judged(&f, NOW + 95 * SILENCE, NOW), "unhealthy unhealthy behind lost");
    f.connected = false;
    assert_string_equal(judged(&f, NOW + 96 * SILENCE, NOW), "silent silent");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_is_read_as_written_and_refused_wherever_it_is_cut),
        cmocka_unit_test(a_typing_error_is_refused_and_the_spaces_of_a_mail_are_not),
        cmocka_unit_test(keys_and_digests_stay_what_they_are),
        cmocka_unit_test(a_site_gets_its_records_over_those_of_its_class),
        cmocka_unit_test(the_largest_class_is_stored_whole),
        cmocka_unit_test(silence_counts_from_the_last_link),
        cmocka_unit_test(a_site_is_behind_after_a_while_and_losses_age),
    };
    return cmocka_run_group_tests_name("catalyst_sites", tests, NULL, NULL);
}
