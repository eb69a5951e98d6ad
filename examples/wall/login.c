/* docs/guide/api-keys.md explains this. */
#include "login.h"

#include <chassis/forms.h>
#include <chassis/web.h>

static struct chassis_cookie_key *key;
static struct chassis_buf password;

static int read_password(struct chassis *c, void *data, struct chassis_error *err)
{
    CHASSIS_TRY(chassis_secret(c, "password", &password, err));
    return password.len != 0 ? 0 : chassis_error_set(err, CHASSIS_CONFIG, "the password is empty");
}

/* Unlike strcmp, its time does not show how much of a guess is right. */
static bool is_password(struct chassis_view guess)
{
    size_t difference = guess.len ^ password.len;
    for (size_t i = 0; i < guess.len; i++) {
        difference |= guess.data[i] ^ password.data[i % password.len];
    }
    return difference == 0;
}

static void log_in(struct chassis_call *call, const struct chassis_form *form)
{
    const char *name = chassis_form_value(form, "name");
    if (name == NULL || name[0] == '\0' || strlen(name) > 200) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "give a name of at most 200 bytes");
        return;
    }
    if (!is_password(chassis_view_str(chassis_form_value(form, "password")))) {
        chassis_call_fail(call, CHASSIS_UNAUTHENTICATED, "the password is wrong");
        return;
    }
    chassis_cookie_set_signed(call, key,
                              &(struct chassis_cookie){"user", name, .max_age_s = 86400});
    chassis_http_answer(call, 204, NULL, chassis_view_str(""));
}

static int authenticate(struct chassis_call *call, struct chassis_json *claims, void *data,
                        struct chassis_error *err)
{
    chassis_json_add_text(claims, "sub", chassis_cookie_get_signed(call, key, "user"));
    return 0;
}

static void tell_name(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_call_set_header(call, "cache-control", chassis_view_str("no-store"));
    chassis_http_answer(call, 200, "text/plain; charset=utf-8",
                        chassis_view_str(chassis_call_claim(call, "sub")));
}

static void log_out(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_cookie_remove(call, &(struct chassis_cookie){.name = "user"});
    chassis_http_answer(call, 204, NULL, chassis_view_str(""));
}

void add_login(struct chassis *c)
{
    key = chassis_cookie_key(c, "cookie-key");
    chassis_with_authenticator(c, authenticate, NULL);
    chassis_with_runner(c, &(struct chassis_runner){.prepare = read_password});
    chassis_with_form_route(c, &(struct chassis_form_route){"/login", .handle = log_in});
    chassis_with_http_route(c, &(struct chassis_http_route){"GET", "/login", .handle = tell_name});
    chassis_with_http_route(c, &(struct chassis_http_route){"DELETE", "/login", .handle = log_out});
}
