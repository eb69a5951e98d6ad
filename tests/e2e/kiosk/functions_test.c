/* Routes and forms that are functions, and the page for their failures, in the test kit. */
#include <stdio.h>

#include <chassis/files.h>
#include <chassis/forms.h>
#include <chassis/test.h>
#include <chassis/web.h>

static struct chassis_cookie_key *key;

#define ROUTE(name)                                                                                \
    static int name(struct chassis_call *call, const struct chassis_http_request *request,         \
                    struct chassis_error *err)

ROUTE(tell_route)
{
    return chassis_http_text(call, chassis_call_method(call)->name);
}

ROUTE(say_nothing)
{
    return 0;
}

ROUTE(refuse)
{
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "no '%s'", chassis_http_query(call, "item"));
}

ROUTE(send_on)
{
    return chassis_http_redirect(call, chassis_http_query(call, "to"));
}

ROUTE(allow_caching)
{
    chassis_call_set_header(call, "cache-control", chassis_view_str("private, max-age=5"));
    return chassis_http_query(call, "fail") != NULL
               ? chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "log in again")
               : chassis_http_html(call, "<p>");
}

static int log_in(struct chassis_call *call, const struct chassis_form *form,
                  struct chassis_error *err)
{
    const char *name = chassis_form_value(form, "name");
    if (name == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "give a name");
    }
    chassis_cookie_set_signed(call, key, &(struct chassis_cookie){"user", .value = name});
    return chassis_http_redirect(call, "/mine");
}

static int authenticate(struct chassis_call *call, struct chassis_json *claims, void *data,
                        struct chassis_error *err)
{
    chassis_json_add_text(claims, "sub", chassis_cookie_get(call, "who"));
    return 0;
}

__attribute__((no_sanitize_address)) static void
write_page(const struct chassis_http_failure *failure, struct chassis_http_error_page *page,
           void *data)
{
    char local[40], *volatile hidden = local; /* from the compiler, which would warn */
    if (strcmp(failure->path, "/local") == 0) {
        snprintf(local, sizeof local, "<h1>%u</h1>", failure->status);
        page->html = hidden;
    } else if (failure->wants_html && failure->status == 401) {
        page->location = "/login";
    } else if (failure->wants_html) {
        page->html = chassis_arena_printf(page->arena, "<h1>%u</h1>%s", failure->status,
                                          chassis_escape_html(page->arena, failure->error->text));
    }
}

static void setup(struct chassis *c)
{
    static const struct chassis_http_route routes[] = {
        {"GET", "/", .function = tell_route},
        {"DELETE", "/cart", .function = tell_route},
        {"DELETE", "/cart/{item}", .function = tell_route},
        {"GET", "/all", .function = tell_route, .reach = CHASSIS_REACH_PREFIX},
        {"GET", "/nothing", .function = say_nothing},
        {"GET", "/refuse", .function = refuse},
        {"GET", "/on", .function = send_on},
        {"GET", "/mine", .function = tell_route, .scope = ""},
        {"GET", "/kept", .function = allow_caching, .scope = ""},
    };
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        chassis_with_http_route(c, &routes[i]);
    }
    chassis_with_form_route(c, &(struct chassis_form_route){"/login", .function = log_in});
    chassis_with_folder(c, &(struct chassis_folder){"/own", SOURCE "/docs", .scope = ""});
    chassis_with_folder(c, &(struct chassis_folder){"/lasting", SOURCE "/docs", .scope = "",
                                                    .cache_control = "private, max-age=9"});
    chassis_with_authenticator(c, authenticate, NULL);
    chassis_with_error_page(c, write_page, NULL);
    key = chassis_cookie_key(c, "key");
}

/* `expected` "": there is no such header. */
static void expect_header(struct chassis_test *t, const char *name, const char *expected)
{
    const char *actual = chassis_test_answer_header(t, name);
    if (strcmp(actual != NULL ? actual : "", expected) != 0) {
        chassis_test_fail(t, "%s is '%s', not '%s'", name, actual != NULL ? actual : "", expected);
    }
}

static void a_function_takes_its_own_path_alone(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/", NULL, 200, "GET /");
    chassis_test_request(t, "GET", "/favicon.ico", NULL, 404, NULL);
    chassis_test_request(t, "DELETE", "/cart?a=1", NULL, 200, "DELETE /cart");
    chassis_test_request(t, "DELETE", "/cart/7", NULL, 200, "DELETE /cart/{item}");
    chassis_test_request(t, "DELETE", "/cart/", NULL, 404, NULL);
    chassis_test_request(t, "DELETE", "/cart/7/", NULL, 404, NULL);
    chassis_test_request(t, "GET", "/all/7/", NULL, 200, "GET /all");
    chassis_test_form(t, "POST", "/login/x", (struct chassis_test_part[]){{.name = NULL}}, 404,
                      NULL);
}

static void the_status_of_a_function_ends_its_call(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/nothing", NULL, 204, NULL);
    chassis_test_request(t, "GET", "/refuse?item=tea", NULL, 404, "{\"message\":\"no 'tea'\"}");
    expect_header(t, "content-type", "application/json");
    chassis_test_form(t, "POST", "/login", (struct chassis_test_part[]){{"a", .value = "b"}, {0}},
                      400, "{\"message\":\"give a name\"}");
}

static void a_location_stays_one_header(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/on?to=/a%2520b%3Fc=%C3%A4%0D%0Aset-cookie:%20d", NULL, 303,
                         NULL);
    expect_header(t, "location", "/a%20b?c=%C3%A4%0D%0Aset-cookie:%20d");
    expect_header(t, "set-cookie", "");
    chassis_test_request(t, "GET", "/on", NULL, 500, NULL);
    chassis_test_request(t, "GET", "/on?to=", NULL, 500, NULL);
}

static void a_browser_gets_the_page_for_a_failure(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/mine", NULL, 401, NULL);
    chassis_test_header(t, "accept", "text/html,*/*;q=0.8");
    chassis_test_request(t, "GET", "/refuse?item=%3Cb%3E", NULL, 404,
                         "<h1>404</h1>no &#39;&lt;b&gt;&#39;");
    expect_header(t, "content-type", "text/html; charset=utf-8");
    chassis_test_request(t, "GET", "/unknown", NULL, 404, "<h1>404</h1>");
    chassis_test_request(t, "PUT", "/cart", NULL, 405, "<h1>405</h1>");
    chassis_test_request(t, "GET", "/mine", NULL, 303, NULL);
    expect_header(t, "location", "/login");
}

static void no_cache_keeps_what_is_one_users(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/", NULL, 200, NULL);
    expect_header(t, "cache-control", "");
    chassis_test_form(t, "POST", "/login",
                      (struct chassis_test_part[]){{"name", .value = "Ann"}, {0}}, 303, NULL);
    expect_header(t, "cache-control", "no-store");
    chassis_test_header(t, "cookie", "who=ann");
    chassis_test_request(t, "GET", "/mine", NULL, 200, NULL);
    expect_header(t, "cache-control", "no-store");
    chassis_test_request(t, "GET", "/kept", NULL, 200, "<p>");
    expect_header(t, "cache-control", "private, max-age=5");
}

static void a_private_file_has_one_rule_for_caches(struct chassis_test *t)
{
    chassis_test_header(t, "cookie", "who=ann");
    chassis_test_request(t, "GET", "/lasting/guide/handlers.md", NULL, 200, NULL);
    expect_header(t, "cache-control", "private, max-age=9");
    chassis_test_request(t, "GET", "/own/guide/handlers.md", NULL, 200, NULL);
    expect_header(t, "cache-control", "no-store");
}

static void no_cache_keeps_the_page_for_a_failure(struct chassis_test *t)
{
    chassis_test_header(t, "accept", "text/html");
    chassis_test_request(t, "GET", "/refuse?item=tea", NULL, 404, "<h1>404</h1>");
    expect_header(t, "cache-control", "no-store");
    chassis_test_header(t, "cookie", "who=ann");
    chassis_test_request(t, "GET", "/kept?fail", NULL, 303, NULL);
    expect_header(t, "cache-control", "no-store");
}

static void a_page_in_a_local_variable_is_not_sent(struct chassis_test *t)
{
    chassis_test_header(t, "accept", "text/html");
    chassis_test_request(t, "GET", "/local", NULL, 404, NULL);
    expect_header(t, "content-type", "application/json");
}

CHASSIS_TEST_MAIN(setup, a_function_takes_its_own_path_alone,
                  the_status_of_a_function_ends_its_call, a_location_stays_one_header,
                  a_browser_gets_the_page_for_a_failure, no_cache_keeps_what_is_one_users,
                  a_private_file_has_one_rule_for_caches, no_cache_keeps_the_page_for_a_failure,
                  a_page_in_a_local_variable_is_not_sent)
