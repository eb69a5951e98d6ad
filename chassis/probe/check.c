#include "probe/check.h"

#include <ctype.h>
#include <string.h>

static bool is_one_word(struct chassis_view text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] <= ' ' || text.data[i] > '~' || text.data[i] == '#') {
            return false;
        }
    }
    return true;
}

int health_check_parse(struct chassis_view text, struct health_check *ret_check,
                       struct chassis_error *err)
{
    struct health_check check = {.kind = HEALTH_CHECK_TCP};
    if (text.len == 0 || text.len > HEALTH_CHECK_MAX || !is_one_word(text)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a check has 1 to %d characters of ASCII, without spaces and '#'",
                                 HEALTH_CHECK_MAX);
    }
    memcpy(check.text, text.data, text.len);
    if (strncmp(check.text, "http:/", 6) == 0 && check.text[6] != '/') {
        check.kind = HEALTH_CHECK_HTTP;
    } else if (strcmp(check.text, "grpc") == 0 ||
               (strncmp(check.text, "grpc:", 5) == 0 && strchr(check.text, '/') == NULL)) {
        check.kind = HEALTH_CHECK_GRPC;
    } else if (strcmp(check.text, "tcp") != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%s' is no check: write tcp, http:/PATH, grpc or grpc:SERVICE",
                                 check.text);
    }
    *ret_check = check;
    return 0;
}

void health_check_set_host(struct health_check *check, struct chassis_view host)
{
    if (check->kind != HEALTH_CHECK_HTTP || host.len == 0 || host.len >= sizeof check->host) {
        return;
    }
    for (size_t i = 0; i < host.len; i++) {
        if (!isalnum(host.data[i]) && memchr("-._", host.data[i], 3) == NULL) {
            return;
        }
    }
    memcpy(check->host, host.data, host.len);
    check->host[host.len] = '\0';
}

const char *health_check_argument(const struct health_check *check)
{
    const char *colon = strchr(check->text, ':');
    return colon != NULL ? colon + 1 : "";
}

struct chassis_view health_check_address(const struct health_check *check, struct chassis_view grpc,
                                         struct chassis_view http)
{
    bool by_http =
        check->kind == HEALTH_CHECK_HTTP || (check->kind == HEALTH_CHECK_TCP && grpc.len == 0);
    return by_http ? http : grpc;
}
