#include "extension/object.h"

#include <poll.h>

#include "base/backoff.h"
#include "base/json_lex.h"
#include "base/view.h"

enum { TRIES = 6, REFUSAL_BYTES_MAX = 64 << 10 };

/* NULL: the accessor has none. */
static const char *url_of(const char *accessor, struct chassis_arena *arena)
{
    struct chassis_view key, url;
    struct lexer l = lex_init(chassis_view_str(accessor), arena, NULL);
    bool more = lex_take(&l, '{');
    while (more && lex_string(&l, &key) == 0 && lex_take(&l, ':')) {
        if (chassis_view_is(key, "url")) {
            return lex_string(&l, &url) == 0 ? chassis_arena_text(arena, url) : NULL;
        }
        more = lex_skip(&l, 1) == 0 && lex_take(&l, ',');
    }
    return NULL;
}

static int try_once(const struct chassis_object_transfer *t, const char *url,
                    struct chassis_error *err)
{
    struct chassis_fetch_request r = {.method = t->upload ? "PUT" : "GET",
                                      .url = url,
                                      .body_path = t->upload ? t->path : NULL,
                                      .answer_path = t->upload ? NULL : t->path,
                                      .answer_bytes_max = REFUSAL_BYTES_MAX,
                                      .tls = t->tls};
    int rc = chassis_fetch_run(&r, t->stop);
    if (rc != 0) {
        rc = chassis_status_class(rc) == CHASSIS_CLASS_RETRY ? rc : CHASSIS_FAILED_PRECONDITION;
        chassis_error_set(err, rc, "%s", r.error.text);
    } else if (r.status / 100 != 2) {
        /* Pages and XML are left out. They may repeat the signature. */
        const char *text = r.answer.len != 0 ? (const char *)r.answer.data : "";
        bool later = r.status >= 500 || r.status == 408 || r.status == 429;
        rc = chassis_error_set(err, later ? CHASSIS_UNAVAILABLE : CHASSIS_FAILED_PRECONDITION,
                               "HTTP %u %.*s", r.status, (int)strcspn(text, "<\r\n"), text);
    }
    chassis_fetch_request_fini(&r);
    return rc;
}

int chassis_object_transfer(const struct chassis_object_transfer *t, struct chassis_error *err)
{
    struct chassis_error why = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const char *url = url_of(t->accessor, &arena);
    int rc =
        url != NULL
            ? try_once(t, url, &why)
            : chassis_error_set(&why, CHASSIS_FAILED_PRECONDITION,
                                "its accessor has no URL; use a provider such as file/v1 or s3/v1");
    for (unsigned i = 1; rc == CHASSIS_UNAVAILABLE && i < TRIES && (t->stop == NULL || !*t->stop);
         i++) {
        poll(NULL, 0, (int)backoff_ceiling(100, 2000, i));
        rc = try_once(t, url, &why);
    }
    chassis_arena_fini(&arena);
    return rc == 0 ? 0
                   : chassis_error_set(err, rc, "%s '%s': %s", t->upload ? "upload" : "download",
                                       t->name, why.text);
}
