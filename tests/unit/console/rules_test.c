/* The console's rules: sessions, invitations, a browser's headers, and what viewers do not see. */
#include "test.h"

#include "console/sessions/browser.h"
#include "console/sessions/model.h"
#include "console/targets/described.h"
#include "console/targets/redact.h"
#include "core/message_broker/actors/v1/actors.pb-c.h"
#include "core/registry/key_value/v1/key_value.pb-c.h"
#include "draft/events/v1/events.pb-c.h"
#include "draft/extensions/v1/extensions.pb-c.h"

#define KEY V("0123456789abcdef0123456789abcdef")

static struct chassis_error err;

static void a_session_holds_until_its_end_and_only_unchanged(void **state)
{
    const struct console_session ann = {"Ann: Ü. 1", CONSOLE_VIEWER, 1000};
    struct console_session read;
    struct chassis_buf *text = test_buf();
    console_session_encode(KEY, &ann, text);
    struct chassis_view view = chassis_buf_view(text);
    assert_ok(console_session_decode(KEY, view, 999, &read, &err));
    assert_string_equal(read.name, ann.name);
    assert_int_equal(read.role, CONSOLE_VIEWER);
    assert_error(console_session_decode(KEY, view, 1000, &read, &err), &err,
                 CHASSIS_UNAUTHENTICATED, "has ended");
    assert_error(console_session_decode(V("another key"), view, 0, &read, &err), &err,
                 CHASSIS_UNAUTHENTICATED, "not made by this console");
    for (size_t i = 0; i < text->len; i++) {
        text->data[i] ^= 1;
        assert_int_not_equal(console_session_decode(KEY, view, 0, &read, &err), 0);
        text->data[i] ^= 1;
        assert_int_not_equal(
            console_session_decode(KEY, chassis_view(text->data, i), 0, &read, &err), 0);
    }
}

static void an_invitation_works_once_and_in_time(void **state)
{
    struct console_invitations *all = test_alloc(sizeof *all);
    struct console_session s;
    assert_int_equal(console_invitation_use(all, "", 100, 50, &s, &err), CHASSIS_UNAUTHENTICATED);
    assert_ok(console_invitation_add(all, "one", "ann", CONSOLE_OPERATOR, 100, 600, &err));
    assert_ok(console_invitation_add(all, "two", "bob", CONSOLE_VIEWER, 100, 600, &err));
    assert_ok(console_invitation_use(all, "one", 699, 50, &s, &err));
    assert_string_equal(s.name, "ann");
    assert_int_equal(s.role, CONSOLE_OPERATOR);
    assert_int_equal(s.expires_s, 749);
    assert_int_equal(console_invitation_use(all, "one", 699, 50, &s, &err),
                     CHASSIS_UNAUTHENTICATED);
    assert_int_equal(console_invitation_use(all, "two", 700, 50, &s, &err),
                     CHASSIS_UNAUTHENTICATED);

    const char *const names[] = {"", "a\nb", "\xff", "a\xc2\x9b", test_repeat("n", 129)};
    for (size_t i = 0; i < TEST_COUNT(names); i++) {
        assert_int_equal(console_invitation_add(all, "x", names[i], CONSOLE_VIEWER, 700, 1, &err),
                         CHASSIS_INVALID_ARGUMENT);
    }
    for (int i = 0; i < CONSOLE_INVITATIONS_MAX; i++) {
        assert_ok(console_invitation_add(all, "x", "many", CONSOLE_VIEWER, 700, 1, &err));
    }
    assert_int_equal(console_invitation_add(all, "x", "more", CONSOLE_VIEWER, 700, 1, &err),
                     CHASSIS_RESOURCE_EXHAUSTED);
    assert_ok(console_invitation_add(all, "x", "later", CONSOLE_VIEWER, 701, 1, &err));
}

static void an_actor_survives_its_header(void **state)
{
    char name[CHASSIS_ACTOR_BYTES_MAX + 1];
    struct chassis_buf *header = test_buf();
    rpc_actor_encode("Jürgen 100%@host", header);
    assert_string_equal(header->data, "J%C3%BCrgen%20100%25@host");
    assert_true(rpc_actor_decode((const char *)header->data, name));
    assert_string_equal(name, "Jürgen 100%@host");
    assert_true(rpc_actor_decode(test_repeat("n", 128), name));
    const char *const wrong[] = {"", "%", "a%4", "a%00b", "%0A", "%C3", test_repeat("n", 129)};
    for (size_t i = 0; i < TEST_COUNT(wrong); i++) {
        assert_false(rpc_actor_decode(wrong[i], name));
    }
}

static void headers_tell_foreign_pages_and_names(void **state)
{
    assert_view_text(console_cookie_find("xs=1; s2=2;s=3; t=4", "s"), "3");
    assert_view_text(console_cookie_find("t=s=1", "s"), "");
    assert_view_text(console_cookie_find(NULL, "s"), "");

    assert_false(console_is_foreign(NULL, NULL, "a:1", NULL));
    assert_false(console_is_foreign("http://A:1", "same-origin", "a:1", NULL));
    assert_false(console_is_foreign("https://c.test", NULL, "10.0.0.1:1", "https://c.test:443/"));
    assert_true(console_is_foreign("http://c.test", NULL, "10.0.0.1:1", "https://c.test"));
    assert_true(console_is_foreign("https://c.test.evil", NULL, "c.test", "https://c.test"));
    assert_true(console_is_foreign("http://a:2", NULL, "a:1", NULL));
    assert_true(console_is_foreign("null", NULL, "", NULL));
    assert_true(console_is_foreign(NULL, "same-site", "a:1", NULL));

    const char *const fixed[] = {"localhost:1", "a.LOCALHOST", "127.0.0.1:2300", "[::1]:1", NULL};
    const char *const rebindable[] = {"evil.test", "localhost.evil.test:1", "laptop", "127.0.0.1.x",
                                      ""};
    for (size_t i = 0; i < TEST_COUNT(fixed); i++) {
        assert_true(console_host_is_fixed(fixed[i]));
        assert_false(console_host_is_fixed(rebindable[i]));
    }
    assert_false(console_url_is_remote(NULL) || console_url_is_remote("http://127.0.0.1:1/") ||
                 console_url_is_remote("https://[::1]") ||
                 console_url_is_remote("http://localhost"));
    assert_true(console_url_is_remote("https://10.0.0.1") &&
                console_url_is_remote("https://c.test"));
}

/* What a viewer gets of a message, both as JSON with ' for ". */
static const char *shown(const ProtobufCMessageDescriptor *type, const char *json)
{
    struct chassis_buf *whole = test_buf(), *rest = test_buf(), *out = test_buf();
    assert_ok(chassis_json_parse_bytes(type, V(test_json("%s", json)), NULL, false, test_arena(),
                                       whole, &err));
    console_redact(type, chassis_buf_view(whole), NULL, rest);
    assert_ok(chassis_json_print_bytes(type, chassis_buf_view(rest), NULL, out, &err));
    return (const char *)out->data;
}

static const char *change_of(const char *kind)
{
    return test_printf("{'attributes':{'recordkind':{'ceString':'%s'}},'textData':'the record'}",
                       kind);
}

static void viewers_see_no_keys_and_all_else(void **state)
{
    const char *records =
        shown(&core__registry__key_value__v1__list_response__descriptor,
              "{'revision':7,'values':{'a':{'@type':'x/"
              "draft.certificates.v1.Authority','@bytes':'EgNrZXk='},"
              "'b':{'@type':'x/core.authentication.basic.v1.Entity','@bytes':'EgFhGgJwdw=='},"
              "'c':{'@type':'x/no.Message','@bytes':'CP///w=='}}}");
    assert_lacks(records, "EgNrZXk");
    assert_contains(records,
                    test_json("Entity','value':'EgFh'")); /* the name without the password */
    assert_contains(records, "CP///w==");
    assert_contains(records, test_json("'revision':'7'"));

    assert_string_equal(
        shown(&draft__extensions__v1__execution__descriptor,
              "{'status':'s','inputObjects':{'in':{'toUpload':'u','toDownload':'d'}},'token':{}}"),
        test_json("{'status':'s','inputObjects':{'in':{'toDownload':'d'}}}"));

    const ProtobufCMessageDescriptor *event =
        &core__message_broker__actors__v1__cloud_event__descriptor;
    assert_lacks(shown(event, change_of("draft.certificates.v1.Authority")), "the record");
    assert_contains(shown(event, change_of("shop.v1.Limit")), "the record");
}

static void viewers_see_only_the_origin_of_a_webhook(void **state)
{
    static const char *const rows[][2] = {
        {"https://h", "https://h"},
        {"https://h:8443/", "https://h:8443"},
        {"https://h/key", "https://h/***"},
        {"https://h?key", "https://h/***"},
        {"http://[::1]:80#key", "http://[::1]:80/***"},
        {"https://u:p@ss@h/key@part/more", "https://h/***"},
        {"https://u:pa/ss@h/", "https://***"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        assert_string_equal(shown(&draft__events__v1__group_config__descriptor,
                                  test_printf("{'push':{'url':'%s'}}", rows[i][0])),
                            test_json("{'push':{'url':'%s'}}", rows[i][1]));
    }
}

/* Of a list whose record is a Timestamp, or of an unknown type. */
static int check_record(const char *type, const char *base64)
{
    const ProtobufCMessageDescriptor *list =
        &core__registry__key_value__v1__list_response__descriptor;
    struct chassis_buf *encoded = test_buf();
    const char *json = test_json("{'values':{'a':{'@type':'x/%s','@bytes':'%s'}}}", type, base64);
    assert_ok(chassis_json_parse_bytes(list, V(json), NULL, false, test_arena(), encoded, &err));
    return console_check_described(list, chassis_buf_view(encoded), NULL, &err);
}

static void a_field_that_json_would_lose_is_named(void **state)
{
    assert_ok(check_record("google.protobuf.Timestamp", ""));
    assert_ok(check_record("google.protobuf.Timestamp", "CAEQAg=="));
    assert_ok(check_record("no.Message", "eAE="));
    assert_int_equal(check_record("google.protobuf.Timestamp", "CAF4AQ=="),
                     CHASSIS_FAILED_PRECONDITION);
    assert_contains(err.text, "field 15 of 'google.protobuf.Timestamp'");
    assert_int_equal(check_record("google.protobuf.Timestamp", "EgFh"), /* a string for a number */
                     CHASSIS_FAILED_PRECONDITION);
    assert_contains(err.text, "field 2 of");
    assert_int_equal(check_record("google.protobuf.Timestamp", "e3w="), /* a group */
                     CHASSIS_FAILED_PRECONDITION);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_session_holds_until_its_end_and_only_unchanged),
        cmocka_unit_test(an_invitation_works_once_and_in_time),
        cmocka_unit_test(an_actor_survives_its_header),
        cmocka_unit_test(headers_tell_foreign_pages_and_names),
        cmocka_unit_test(viewers_see_no_keys_and_all_else),
        cmocka_unit_test(viewers_see_only_the_origin_of_a_webhook),
        cmocka_unit_test(a_field_that_json_would_lose_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
