/* The cookies of a call. */
#include <chassis/web.h>

#include "base/assert.h"
#include "base/view.h"
#include "http/web/cookie_text.h"
#include "http/route_answer.h"
#include "os/os.h"
#include "rpc/call_impl.h"

enum { SESSION_S = 24 * 3600 }; /* of a signed cookie without max_age_s */

static uint64_t read_clock_s(void)
{
    return (uint64_t)chassis_wall_ns(chassis_clock_posix()) / CHASSIS_NS_PER_S;
}

/* With a key, the first valid one counts: a sibling host can plant others of the same name. */
static const char *find_cookie(struct chassis_call *call, const struct chassis_cookie_key *key,
                               const char *name)
{
    size_t n;
    const struct chassis_pair *headers = chassis_call_all_metadata(call, &n);
    for (size_t i = 0; i < n; i++) {
        struct chassis_view rest = headers[i].value, value;
        while (strcmp(headers[i].key, "cookie") == 0 && cookie_find_next(&rest, name, &value)) {
            if (key == NULL || cookie_verify(key, name, read_clock_s(), value, &value)) {
                return cookie_decode_value(value, chassis_call_answer_arena(call));
            }
        }
    }
    return NULL;
}

const char *chassis_cookie_get(struct chassis_call *call, const char *name)
{
    return find_cookie(call, NULL, name);
}

const char *chassis_cookie_get_signed(struct chassis_call *call,
                                      const struct chassis_cookie_key *key, const char *name)
{
    CHASSIS_ASSERT(key != NULL);
    return find_cookie(call, key, name);
}

static bool begins_with_https(const char *value)
{
    return value != NULL && strncasecmp(value, "https", 5) == 0;
}

/* A browser drops a Secure cookie that comes by plain HTTP. So TLS counts only if it reaches to the
 * browser. Origin shows HTTPS behind a proxy that does not. */
static bool came_by_https(struct chassis_call *call)
{
    const char *forwarded = chassis_call_metadata(call, "x-forwarded-proto");
    return begins_with_https(chassis_call_metadata(call, "origin")) ||
           (forwarded != NULL ? begins_with_https(forwarded) : chassis_call_peer(call)->encrypted);
}

/* Sets the header, or keeps the call from succeeding as any lost header does. */
static void send_cookie(struct chassis_call *call, struct chassis_cookie cookie,
                        const struct chassis_buf *value)
{
    struct chassis_error err;
    struct chassis_buf header = {0};
    cookie.https_only = cookie.https_only || came_by_https(call);
    if (cookie_format(&cookie, value, &header, &err) == 0) {
        chassis_call_set_header(call, "set-cookie", chassis_buf_view(&header));
    } else if (!call->is_context && atomic_load(&call->bad_answer) == NULL) {
        chassis_log_warn(chassis_call_logger(call), "a cookie cannot be set", chassis_f_err(&err));
        rpc_call_refuse_answer(call, &err);
        call->has_lost_header = true;
    }
    chassis_buf_fini(&header);
}

void chassis_cookie_set(struct chassis_call *call, const struct chassis_cookie *cookie)
{
    struct chassis_buf value = {0};
    cookie_encode_value(cookie->value, &value);
    send_cookie(call, *cookie, &value);
    chassis_buf_fini(&value);
}

void chassis_cookie_set_signed(struct chassis_call *call, const struct chassis_cookie_key *key,
                               const struct chassis_cookie *cookie)
{
    struct chassis_buf value = {0};
    uint64_t expiry_s = read_clock_s() + (cookie->max_age_s != 0 ? cookie->max_age_s : SESSION_S);
    cookie_encode_value(cookie->value, &value);
    cookie_sign(key, cookie->name != NULL ? cookie->name : "", expiry_s, &value);
    send_cookie(call, *cookie, &value);
    http_make_private(call);
    chassis_buf_fini(&value);
}

void chassis_cookie_remove(struct chassis_call *call, const struct chassis_cookie *cookie)
{
    send_cookie(call, *cookie, NULL);
}
