/* Parameters in paths, cookies, escaping and saved uploads, in the test kit. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <chassis/forms.h>
#include <chassis/test.h>
#include <chassis/web.h>
#include <chassis/websocket.h>

#include "base/fault.h"

#define OLD_SECRET "an old secret of more than 32 bytes"
#define NEW_SECRET "a new secret of more than 32 bytes"
/* "ann" until 2030-01-01T00:01:00Z, signed by Python's hmac. Browsers keep cookies across upgrades. */
#define OLD_COOKIE "user=ann.1893456060._MyeUPcGzkoCPsIvKxN-apP0xhoEVIWRmlHfkHlxCkQ"
#define NEW_COOKIE "user=ann.1893456060.MIkIwNF4JkIwqtAgxMSXPi8B1rYj8mMB0KBVy5BjYxw"

static struct chassis_cookie_key *key;
static struct chassis_cookie cookie; /* what /set, /sign and /remove use */
static char folder[256];

static const char *describe_route(struct chassis_call *call, const char *rest)
{
    const char *a = chassis_http_parameter(call, "a"), *b = chassis_http_parameter(call, "b");
    return chassis_arena_printf(chassis_call_answer_arena(call), "[%s|%s|%s|%s]",
                                chassis_call_method(call)->name, a != NULL ? a : "-",
                                b != NULL ? b : "-", rest);
}

static void answer(struct chassis_call *call, const char *text)
{
    chassis_http_answer(call, text != NULL ? 200 : 404, "text/plain", chassis_view_str(text));
}

static void tell_route(struct chassis_call *call, const struct chassis_http_request *request)
{
    answer(call, describe_route(call, request->rest));
}

static void greet_socket(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_websocket_send(call, chassis_websocket_text(describe_route(call, request->rest)));
}

static void use_cookie(struct chassis_call *call, const struct chassis_http_request *request)
{
    const char *verb = request->rest, *text = "";
    if (strcmp(verb, "set") == 0) {
        chassis_cookie_set(call, &cookie);
    } else if (strcmp(verb, "sign") == 0) {
        chassis_cookie_set_signed(call, key, &cookie);
    } else if (strcmp(verb, "remove") == 0) {
        chassis_cookie_remove(call, &cookie);
    } else if (strcmp(verb, "get") == 0) {
        text = chassis_cookie_get(call, cookie.name);
    } else {
        text = chassis_cookie_get_signed(call, key, cookie.name);
    }
    answer(call, text);
}

static void escape(struct chassis_call *call, const struct chassis_http_request *request)
{
    const char *text = chassis_http_query(call, "text");
    answer(call,
           chassis_arena_printf(chassis_call_answer_arena(call), "[%s|%s]",
                                chassis_escape_html(NULL, text), chassis_escape_url(NULL, text)));
}

/* Saves the file of the field `a` as `b`. */
static void save(struct chassis_call *call, const struct chassis_form *form)
{
    struct chassis_error err;
    const struct chassis_form_part *file =
        chassis_form_file(form, chassis_http_parameter(call, "a"));
    if (chassis_form_save(call, file, folder, chassis_http_parameter(call, "b"), &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    answer(call, "");
}

static void setup(struct chassis *c)
{
    static const char *const paths[] = {"/",          "/u",          "/u/{a}", "/u/me",
                                        "/u/{a}/{b}", "/u/{a}/x y",  "/{a}/z", "/f/{b...}",
                                        "/f/{a}",     "/odd/{a}.png"};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        chassis_with_http_route(
            c, &(struct chassis_http_route){"GET", paths[i], .handle = tell_route});
    }
    chassis_with_http_route(c, &(struct chassis_http_route){"PUT", "/u/{b}", .handle = tell_route});
    chassis_with_http_route(c,
                            &(struct chassis_http_route){"GET", "/cookie", .handle = use_cookie});
    chassis_with_http_route(c, &(struct chassis_http_route){"GET", "/escape", .handle = escape});
    chassis_with_websocket(c, &(struct chassis_websocket_route){"/u/{b}", .open = greet_socket});
    chassis_with_form_route(c, &(struct chassis_form_route){"/memory/{a}/{b}", .handle = save});
    chassis_with_form_route(
        c, &(struct chassis_form_route){"/disk/{a}/{b}", save, .upload_directory = folder});
    key = chassis_cookie_key(c, "key");
}

static void expect_text(struct chassis_test *t, const char *actual, const char *expected)
{
    if (actual == NULL || strcmp(actual, expected) != 0) {
        chassis_test_fail(t, "'%s' is not '%s'", actual != NULL ? actual : "NULL", expected);
    }
}

static void the_most_specific_path_wins(struct chassis_test *t)
{
    static const char *const cases[][2] = {
        {"/u/7?a=8", "[GET /u/{a}|7|-|]"},
        {"/u/%2E.%2Fa+%C3%A4%25%zz", "[GET /u/{a}|../a+ä%%zz|-|]"},
        {"/u/me", "[GET /u/me|-|-|]"},
        {"/u/me/8", "[GET /u/me|-|-|8]"},
        {"/u/7/8", "[GET /u/{a}/{b}|7|8|]"},
        {"/%75/7/x%20y", "[GET /u/{a}/x y|7|-|]"},
        {"/u/7/8/9", "[GET /u|-|-|7/8/9]"},
        {"/u/", "[GET /u|-|-|]"},
        {"/u/7/", "[GET /u|-|-|7/]"},
        {"/u%2F7", "[GET /u|-|-|7]"},
        {"/u/z", "[GET /u/{a}|z|-|]"},
        {"/v/z", "[GET /{a}/z|v|-|]"},
        {"/f/1", "[GET /f/{a}|1|-|]"},
        {"/f/1/2", "[GET /f/{b...}|-|1/2|]"},
        {"/f/", "[GET /f/{b...}|-||]"},
        {"/f", "[GET /|-|-|f]"},
        {"/odd/1.png", "[GET /|-|-|odd/1.png]"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        chassis_test_request(t, "GET", cases[i][0], NULL, 200, cases[i][1]);
    }
    chassis_test_request(t, "PUT", "/u/7", NULL, 200, "[PUT /u/{b}|-|7|]");
    chassis_test_request(t, "PUT", "/u/7/8", NULL, 405, NULL);
    expect_text(t, chassis_test_answer_header(t, "allow"), "GET, HEAD");
    chassis_test_socket_receive(t, chassis_test_socket_open(t, "/u/7", 101),
                                "[WebSocket /u/{b}|-|7|]");
    chassis_test_request(
        t, "GET", "/escape?text=%3Ca%20%26'%22%3E/%C3%A4%FF", NULL, 200,
        "[&lt;a &amp;&#39;&quot;&gt;/ä\xef\xbf\xbd|%3Ca%20%26%27%22%3E%2F%C3%A4%FF]");
    chassis_test_request(t, "GET", "/escape", NULL, 200, "[|]");
}

/* `expected` NULL: the call fails. */
static void expect_set(struct chassis_test *t, const char *path, struct chassis_cookie given,
                       const char *expected)
{
    cookie = given;
    chassis_test_request(t, "GET", path, NULL, expected != NULL ? 200 : 500, NULL);
    const char *header = chassis_test_answer_header(t, "set-cookie");
    expect_text(t, header != NULL ? header : "", expected != NULL ? expected : "");
}

/* `expected` NULL: no cookie is found. */
static void expect_read(struct chassis_test *t, const char *path, const char *header,
                        const char *expected)
{
    chassis_test_header(t, "cookie", header);
    expect_text(t, chassis_test_request(t, "GET", path, NULL, expected != NULL ? 200 : 404, NULL),
                expected != NULL ? expected : "");
}

static void a_cookie_is_safe_or_fails_the_call(struct chassis_test *t)
{
    const struct chassis_cookie plain = {"a", .value = "ä; \"%\r\n"};
    const struct chassis_cookie wrong[] = {{.name = "a=b"},
                                           {.name = NULL},
                                           {"a", .path = "/; Domain=b"},
                                           {"a", .path = "b"},
                                           {"a", .domain = "b:80"},
                                           {"__host-a", .path = "/b"},
                                           {"__Http-a", .for_scripts = true},
                                           {"a", .value = chassis_test_format(t, "%2000s", "")}};
    expect_set(t, "/cookie/set", plain,
               "a=%C3%A4%3B%20%22%25%0D%0A; Path=/; HttpOnly; SameSite=Lax");
    expect_read(t, "/cookie/get", "A=1; a; %61=2;b=\"; \ta = %C3%A4=%zz ; a=3", "ä=%zz");
    expect_read(t, "/cookie/get", "a=1%002", "1%002");
    expect_read(t, "/cookie/get", "a=", "");
    expect_read(t, "/cookie/get", "aa=1; b=a=2, a=3", NULL);
    expect_set(t, "/cookie/set",
               (struct chassis_cookie){"a", "1", 9, "/b", "c.test", CHASSIS_SAME_SITE_NONE,
                                       .for_scripts = true},
               "a=1; Path=/b; Domain=c.test; Max-Age=9; Secure; SameSite=None");
    expect_set(t, "/cookie/set", (struct chassis_cookie){.name = "__Host-a"},
               "__Host-a=; Path=/; Secure; HttpOnly; SameSite=Lax");
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        expect_set(t, "/cookie/set", wrong[i], NULL);
    }
    chassis_test_header(t, "x-forwarded-proto", "https");
    expect_set(t, "/cookie/remove", plain, "a=; Path=/; Max-Age=0; Secure; HttpOnly; SameSite=Lax");

    chassis_test_request(t, "GET", "/cookie/sign", NULL, 200, NULL); /* without a secret */
    const char *header = chassis_test_answer_header(t, "set-cookie");
    expect_read(t, "/cookie/verify", header, plain.value);
    chassis_test_advance(t, 24ULL * 3600 * 1000);
    expect_read(t, "/cookie/verify", header, NULL);
}

static void a_signed_cookie_outlasts_a_rotation_but_not_its_time(struct chassis_test *t)
{
    chassis_test_secret(t, "key", NEW_SECRET);
    chassis_test_secret(t, "key-alternate", OLD_SECRET);
    expect_set(t, "/cookie/sign", (struct chassis_cookie){"user", "ann", .max_age_s = 60},
               NEW_COOKIE "; Path=/; Max-Age=60; HttpOnly; SameSite=Lax");
    expect_read(t, "/cookie/verify", OLD_COOKIE, "ann");
    expect_read(t, "/cookie/verify", "user=bob; " NEW_COOKIE, "ann");
    expect_read(t, "/cookie/verify", "user=ann", NULL);
    cookie.name = "superuser";
    expect_read(t, "/cookie/verify", "super" NEW_COOKIE, NULL);
    cookie.name = "user";
    chassis_test_advance(t, 59000);
    expect_read(t, "/cookie/verify", NEW_COOKIE, "ann");
    chassis_test_advance(t, 1000);
    expect_read(t, "/cookie/verify", NEW_COOKIE, NULL);
}

/* The folder has only the file "x", with this content. */
static void expect_saved(struct chassis_test *t, const char *expected)
{
    char content[16] = "";
    int n_entries = 0;
    DIR *entries = opendir(folder);
    FILE *file = fopen(chassis_test_format(t, "%s/x", folder), "re");
    chassis_test_check(t, entries != NULL && file != NULL);
    while (readdir(entries) != NULL) {
        n_entries++;
    }
    content[fread(content, 1, sizeof content - 1, file)] = '\0';
    closedir(entries);
    fclose(file);
    chassis_test_equal(t, n_entries, 3);
    expect_text(t, content, expected);
}

static void an_upload_is_saved_whole_or_not_at_all(struct chassis_test *t)
{
    struct chassis_test_part parts[12] = {{"empty", "", .filename = "e"}};
    const char *tmp = getenv("DRAFT_TMP");
    snprintf(folder, sizeof folder, "%s/uploads-%d-XXXXXX", tmp != NULL ? tmp : ".", (int)getpid());
    chassis_test_check(t, mkdtemp(folder) != NULL);
    for (int i = 1; i <= 10; i++) {
        const char *text = chassis_test_format(t, "%d", i);
        parts[i] = (struct chassis_test_part){text, text, .filename = "../f"};
    }
    static const char *const cases[][2] = {{"/disk/1/x", "1"},
                                           {"/disk/2/x", "2"},
                                           {"/disk/9/x", "9"},
                                           {"/disk/empty/x", ""},
                                           {"/memory/3/x", "3"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        chassis_test_form(t, "POST", cases[i][0], parts, 200, NULL);
        expect_saved(t, cases[i][1]);
    }
    chassis_test_form(t, "POST", "/disk/1/..%2Fx", parts, 400, NULL);
    chassis_test_form(t, "POST", "/disk/1/a%2Fx", parts, 400, NULL);
    chassis_test_form(t, "POST", "/disk/none/x", parts, 400, NULL);
    for (size_t i = 0; i < 2; i++) {
        const char *path = i == 0 ? "/disk/10/x" : "/memory/10/x";
        chassis_test_form(t, "POST", "/memory/3/x", parts, 200, NULL);
        chassis_fault_arm("forms.spool.write", 1);
        chassis_test_form(t, "POST", path, &parts[10], 429, NULL);
        expect_saved(t, "3");
        chassis_fault_arm("forms.spool.nameless", 1); /* as on NFS */
        chassis_test_form(t, "POST", path, &parts[10], 200, NULL);
        chassis_test_check(t, chassis_fault_disarm());
        expect_saved(t, "10");
    }
    chassis_test_check(t,
                       remove(chassis_test_format(t, "%s/x", folder)) == 0 && rmdir(folder) == 0);
    chassis_test_form(t, "POST", "/disk/1/x", parts, 500, NULL);
}

CHASSIS_TEST_MAIN(setup, the_most_specific_path_wins, a_cookie_is_safe_or_fails_the_call,
                  a_signed_cookie_outlasts_a_rotation_but_not_its_time,
                  an_upload_is_saved_whole_or_not_at_all)
