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

static int log_in(struct chassis_call *call, const struct chassis_form *form,
                  struct chassis_error *err)
{
    const char *name = chassis_form_value(form, "name");
    if (name == NULL || name[0] == '\0' || strlen(name) > 200) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "give a name of 1 to 200 bytes");
    }
    if (!is_password(chassis_view_str(chassis_form_value(form, "password")))) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "the password is wrong");
    }
    chassis_cookie_set_signed(call, key,
                              &(struct chassis_cookie){"user", name, .max_age_s = 86400});
    return 0;
}

static int authenticate(struct chassis_call *call, struct chassis_json *claims, void *data,
                        struct chassis_error *err)
{
    chassis_json_add_text(claims, "sub", chassis_cookie_get_signed(call, key, "user"));
    return 0;
}

static int get_name(struct chassis_call *call, const struct chassis_http_request *request,
                    struct chassis_error *err)
{
    return chassis_http_text(call, chassis_call_claim(call, "sub"));
}

static int log_out(struct chassis_call *call, const struct chassis_http_request *request,
                   struct chassis_error *err)
{
    chassis_cookie_remove(call, &(struct chassis_cookie){.name = "user"});
    return 0;
}

void add_login(struct chassis *c)
{
    key = chassis_cookie_key(c, "cookie-key");
    chassis_with_authenticator(c, authenticate, NULL);
    chassis_with_runner(c, &(struct chassis_runner){.prepare = read_password});
    chassis_with_form_route(c, &(struct chassis_form_route){"/login", .function = log_in});
    chassis_with_http_route(
        c, &(struct chassis_http_route){"GET", "/login", .function = get_name, .scope = ""});
    chassis_with_http_route(c,
                            &(struct chassis_http_route){"DELETE", "/login", .function = log_out});
}
