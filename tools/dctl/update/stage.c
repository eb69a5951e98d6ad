/* The record draft/update, by which a centre stages updates: see follower.h.
 *
 * FOLLOWER_STAGE has two lines: the last value of the record, and the environment that was followed
 * then, which a hold keeps. There is no file without a record.
 */
#include <poll.h>
#include <unistd.h>

#include "catalyst/sites.h"
#include "follower.h"
#include "member/member.h"
#include "os/os.h"
#include "platform/blueprint.h"

#define RECORD    "draft/update"
#define TEXT_KIND "type.googleapis.com/core.registry.key_value.v1.Value"
#define SPACES    " \t\r\n"

enum {
    READ_MS = 5000,
    ANSWER_MS = 15000, /* unless there is --timeout */
    POLL_MS = 100,
    LINK_MS = 90000, /* longer than the longest pause between two dials */
    COPY_MS = 5000,  /* for the records to follow a new link */
};

static char *first_word(struct dctl *d, const char *text)
{
    text += strspn(text, SPACES);
    return chassis_arena_strndup(&d->arena, text, strcspn(text, SPACES));
}

static int read_record(struct dctl *d, const char **ret_value, struct chassis_error *err)
{
    const struct chassis_call_options options = {.timeout_ms = READ_MS, .idempotent = true};
    Google__Protobuf__Any kind = blueprint_any(TEXT_KIND, chassis_view(NULL, 0));
    KV(GetRequest) req = KV_INIT(GET_REQUEST);
    KV(GetResponse) *res = NULL;
    KV(Value) * value;
    req.key = chassis_arena_strdup(&d->arena, RECORD);
    req.value = &kind;
    if (access(MACHINE_ENV, F_OK) != 0) {
        machine_call_with(d, NULL, NULL);
    } else if (machine_call_as_self(d, err) != 0) {
        return dctl_code_of(err);
    }
    int rc = DCTL_CALL(d, key_value_get, &options, &req, &res, err);
    if (rc == CHASSIS_NOT_FOUND || (rc == 0 && res->value == NULL)) {
        *ret_value = "";
        return 0;
    }
    if (rc != 0 || core__registry__key_value__v1__value__decode(
                       chassis_view(res->value->value.data, res->value->value.len), &d->arena,
                       &value, err) != 0) {
        return dctl_code_of(err);
    }
    *ret_value = first_word(d, value->data);
    return 0;
}

static bool is_listed(const struct follower_source *s, const char *environment)
{
    return strcmp(environment, s->environment) == 0 ||
           (s->also != NULL && follower_has_name(s->also, environment));
}

/* A value that is not listed may be a mistyped "hold", so it holds too. */
static void choose(struct dctl *d, struct follower_source *s, const char *value, const char *last)
{
    s->held = !is_listed(s, value);
    s->unlisted = s->held && strcmp(value, FOLLOWER_HOLD) != 0 ? value : NULL;
    const char *chosen = s->held ? last : value;
    if (is_listed(s, chosen) && strcmp(chosen, s->environment) != 0) {
        s->url = MACHINE_TEXT(d, "%.*s%s", (int)(strlen(s->url) - strlen(s->environment)), s->url,
                              chosen);
        s->environment = chosen;
    }
}

void follower_stage(struct dctl *d, struct follower_source *source, bool refresh)
{
    struct chassis_error why = {0};
    const char *saved = host_read(d, FOLLOWER_STAGE, NULL);
    saved = saved != NULL ? saved : "";
    const char *value = first_word(d, saved), *last = first_word(d, saved + strlen(value));
    if (refresh && access(machine_yaml(d, MACHINE_BLUEPRINT), F_OK) == 0 &&
        read_record(d, &value, &why) != 0) {
        dctl_printf(d->err, "dctl: the last value of " RECORD " counts: %s\n",
                    chassis_error_text(&why));
    }
    if (value[0] == '\0') {
        if (refresh) {
            unlink(FOLLOWER_STAGE);
        }
        return;
    }
    choose(d, source, value, last);
    const char *text = MACHINE_TEXT(d, "%s\n%s\n", value, source->environment);
    /* The run goes on, because it is what frees a full disk, or reports it. */
    if (refresh && strcmp(text, saved) != 0 &&
        host_write(FOLLOWER_STAGE, chassis_view_str(text), 0600, false, &why) != 0) {
        dctl_printf(d->err, "dctl: " RECORD " is not remembered: %s\n", chassis_error_text(&why));
    }
}

static int ping(struct dctl *d, SITE(PingResponse) * *ret_res, struct chassis_error *err)
{
    const SITE(PingRequest) req = SITE_INIT(PING_REQUEST);
    return DCTL_READ(d, sites_ping, &req, ret_res, err);
}

/* Catalyst may be down, or have its key from a drop-in of its unit, so both sources count. */
static bool is_site(struct dctl *d)
{
    const char *yaml = machine_yaml(d, MACHINE_CATALYST);
    struct machine_config config = {0};
    struct chassis_error ignored = {0};
    SITE(PingResponse) * res;
    if (access(MACHINE_SITE, F_OK) == 0) {
        return true;
    }
    if (access(yaml, F_OK) != 0) {
        return false;
    }
    machine_config_read(d, MACHINE_CATALYST, yaml, &config, &ignored);
    return config.site_file != NULL ||
           (follower_connect_to_catalyst(d, &ignored) == 0 && ping(d, &res, &ignored) == 0);
}

/* A link may have died unnoticed, so the centre must answer. The first answer may overtake the offer
 * of new records, so it takes two. */
static int check_link(struct dctl *d, struct chassis_error *err)
{
    SITE(PingResponse) * res;
    if (follower_connect_to_catalyst(d, err) != 0 || ping(d, &res, err) != 0) {
        return chassis_error_wrap(err, "ask Catalyst");
    }
    uint64_t until_ns =
        chassis_os_monotonic_ns() + dctl_duration_ms(d, "timeout", ANSWER_MS) * CHASSIS_NS_PER_MS;
    for (unsigned answers = 0; res->problem[0] == '\0';) {
        if (answers >= 2 && !res->copying) {
            return 0;
        }
        if (chassis_os_monotonic_ns() >= until_ns) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s",
                                     res->copying ? "the centre's records are still on their way"
                                                  : "the centre does not answer");
        }
        uint64_t heard = res->heard;
        poll(NULL, 0, POLL_MS);
        if (ping(d, &res, err) != 0) {
            return chassis_error_wrap(err, "ask Catalyst");
        }
        answers += res->heard != heard;
    }
    return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%.*s", (int)strcspn(res->problem, ":"),
                             res->problem);
}

/* The link must be up at two looks in a row. */
static int await_link(struct dctl *d, struct chassis_error *err)
{
    uint64_t until_ns = chassis_os_monotonic_ns() + LINK_MS * CHASSIS_NS_PER_MS;
    int rc = check_link(d, err);
    bool was_up = false;
    while (rc == 0 ? !was_up : chassis_os_monotonic_ns() < until_ns) {
        was_up = rc == 0;
        poll(NULL, 0, COPY_MS);
        rc = check_link(d, err);
    }
    return rc;
}

/* A fleet that uses no stages must get its updates also while the centre is down. */
static int await_centre(struct dctl *d, const struct follower_source *source,
                        struct chassis_error *err)
{
    struct chassis_error why = {0};
    uint64_t timeout_ms = d->timeout_ms;
    int rc = 0;
    if (is_site(d)) {
        rc = dctl_flag(d, "scheduled") ? await_link(d, &why) : check_link(d, &why);
    }
    d->timeout_ms = timeout_ms;
    if (rc == 0) {
        return 0;
    }
    if (source->also == NULL && access(FOLLOWER_STAGE, F_OK) != 0) {
        dctl_printf(d->err, "dctl: a hold of the centre would not be seen: %s\n",
                    chassis_error_text(&why));
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "the centre may have set a hold, so its trial waits for the link, or for --retry: %s",
        chassis_error_text(&why));
}

/* A download may take hours, and the centre may have changed its mind meanwhile. */
int follower_look_for_hold(struct dctl *d, const struct follower_source *source,
                           struct follower_state *state, struct chassis_error *err)
{
    struct follower_source now;
    if (state->held || state->begun || dctl_flag(d, "retry") ||
        follower_source_read(d, &now, &(struct chassis_error){0}) != 0) {
        return 0;
    }
    if (await_centre(d, &now, err) != 0) {
        return dctl_code_of(err);
    }
    follower_stage(d, &now, true);
    state->held = now.held || strcmp(now.environment, source->environment) != 0;
    return 0;
}
