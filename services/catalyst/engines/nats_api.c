/* Requests to JetStream in its own JSON. The structs of libnats lack what newer servers have added,
 * so an update through them would reset those settings.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_lex.h"
#include "base/view.h"
#include "catalyst/engines/nats_store.h"

struct member {
    struct chassis_view name, value; /* as written, with their quotes */
};

static bool take_value(struct lexer *l, struct chassis_view *ret_value)
{
    lex_peek(l);
    const uint8_t *start = l->p;
    if (lex_skip_verbatim(l) != 0) {
        return false;
    }
    *ret_value = chassis_view(start, (size_t)(l->p - start));
    return true;
}

/* The lexer is at the start of an object, or behind one of its members. */
static bool take_member(struct lexer *l, struct member *ret_member)
{
    return (lex_take(l, '{') || lex_take(l, ',')) && take_value(l, &ret_member->name) &&
           lex_take(l, ':') && take_value(l, &ret_member->value);
}

static bool is_named(const struct member *member, const char *name)
{
    size_t len = strlen(name);
    return member->name.len == len + 2 && memcmp(member->name.data + 1, name, len) == 0;
}

/* Empty if the object has no such member. */
static struct chassis_view find_member(struct chassis_view object, const char *name)
{
    struct chassis_error ignored = {0};
    struct lexer l = lex_init(object, NULL, &ignored);
    for (struct member member; take_member(&l, &member);) {
        if (is_named(&member, name)) {
            return member.value;
        }
    }
    return chassis_view_str("");
}

static struct chassis_view body_of(const natsMsg *message)
{
    return chassis_view(natsMsg_GetData(message), (size_t)natsMsg_GetDataLength(message));
}

/* CHASSIS_NOT_FOUND if the answer is "no message found". The caller destroys `*ret_answer`, also
 * after a failure. */
static int ask_stream(struct connection *c, const char *verb, const char *stream, const char *body,
                      natsMsg **ret_answer, struct chassis_error *err)
{
    char subject[CAT_REMOTE_NAME_MAX + 32], what[32];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.%s.%s", verb, stream);
    snprintf(what, sizeof what, "%s of stream", verb);
    int64_t wait_ms = c == &c->backend->checking ? CAT_REMOTE_CHECK_MS : ANSWER_MS;
    natsStatus status = natsConnection_RequestString(ret_answer, c->nats, subject, body, wait_ms);
    if (status != NATS_OK) {
        return cat_nats_failed(status, err, what, stream);
    }
    struct chassis_view error = find_member(body_of(*ret_answer), "error");
    if (error.len == 0) {
        return 0;
    }
    bool no_message = chassis_view_is(find_member(error, "err_code"), "10037");
    struct chassis_view why = find_member(error, "description");
    return chassis_error_set(err, no_message ? CHASSIS_NOT_FOUND : CHASSIS_UNAVAILABLE,
                             "%s '%s': %.*s", what, stream, CHASSIS_VIEW_ARG(why));
}

/* False if `config` is no whole object. */
static bool print_changed(struct chassis_view config, const char *name, const char *value,
                          struct chassis_buf *out)
{
    struct chassis_error ignored = {0};
    struct lexer l = lex_init(config, NULL, &ignored);
    chassis_buf_printf(out, "{");
    for (struct member member; take_member(&l, &member);) {
        if (!is_named(&member, name)) {
            chassis_buf_printf(out, "%.*s:%.*s,", CHASSIS_VIEW_ARG(member.name),
                               CHASSIS_VIEW_ARG(member.value));
        }
    }
    chassis_buf_printf(out, "\"%s\":%s}", name, value);
    return lex_take(&l, '}');
}

int cat_nats_configure(struct connection *c, const char *stream, const char *name,
                       const char *value, struct chassis_error *err)
{
    natsMsg *info = NULL, *answer = NULL;
    struct chassis_buf config = {0};
    int rc = ask_stream(c, "INFO", stream, "", &info, err);
    if (rc == 0 && print_changed(find_member(body_of(info), "config"), name, value, &config)) {
        rc = ask_stream(c, "UPDATE", stream, (const char *)config.data, &answer, err);
    } else if (rc == 0) {
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "stream '%s' has no settings", stream);
    }
    chassis_buf_fini(&config);
    natsMsg_Destroy(info);
    natsMsg_Destroy(answer);
    return rc;
}

bool cat_nats_ends_before(struct cat_backend_stream *stream, uint64_t sequence)
{
    char body[CAT_REMOTE_NAME_MAX + 64];
    natsMsg *answer = NULL;
    struct chassis_error err = {0};
    snprintf(body, sizeof body, "{\"seq\":%" PRIu64 ",\"next_by_subj\":\"%s\"}", sequence,
             stream->subject);
    int rc = ask_stream(&stream->backend->managing, "MSG.GET", stream->name, body, &answer, &err);
    natsMsg_Destroy(answer);
    return rc == CHASSIS_NOT_FOUND;
}
