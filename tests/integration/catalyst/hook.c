#include "hook.h"

#include "base/assert.h"
#include "http/http.h"
#include "os/os.h"
#include "rpc/server.h"

struct hook hook;
EV(GroupConfig) * group;

static void copy(struct chassis_call *call, const char *name, char *out, size_t size)
{
    const char *value = chassis_call_metadata(call, name);
    snprintf(out, size, "%s", value != NULL ? value : "");
}

static void on_cancel(struct chassis_call *call, void *data)
{
    pthread_mutex_lock(&hook.lock);
    bool mine = false;
    for (unsigned i = 0; i < hook.n_parked; i++) {
        if (hook.parked[i] == call) {
            hook.parked[i] = hook.parked[--hook.n_parked];
            mine = true;
        }
    }
    pthread_mutex_unlock(&hook.lock);
    if (mine) {
        chassis_call_fail(call, CHASSIS_CANCELLED, "gone");
    }
}

void hook_consent(struct consent consent)
{
    pthread_mutex_lock(&hook.lock);
    hook.consent = consent;
    pthread_mutex_unlock(&hook.lock);
}

struct hit hook_question(void)
{
    pthread_mutex_lock(&hook.lock);
    struct hit question = hook.question;
    pthread_mutex_unlock(&hook.lock);
    return question;
}

static void on_question(struct chassis_call *call, const struct chassis_http_request *request)
{
    pthread_mutex_lock(&hook.lock);
    struct consent consent = hook.consent;
    copy(call, "webhook-request-origin", hook.question.origin, sizeof hook.question.origin);
    copy(call, "webhook-request-rate", hook.question.type, sizeof hook.question.type);
    copy(call, "authorization", hook.question.authorization, sizeof hook.question.authorization);
    hook.question.at_ms = hook_now_ms();
    atomic_fetch_add(&hook.asked, 1);
    pthread_mutex_unlock(&hook.lock);
    if (consent.origin != NULL) {
        chassis_call_set_header(call, "webhook-allowed-origin", V(consent.origin));
    }
    if (consent.rate != NULL) {
        chassis_call_set_header(call, "webhook-allowed-rate", V(consent.rate));
    }
    chassis_http_answer(call, consent.status, NULL, chassis_view(NULL, 0));
}

uint64_t hook_now_ms(void)
{
    return chassis_os_monotonic_ns() / CHASSIS_NS_PER_MS;
}

static void on_hit(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_call_on_cancel(call, on_cancel, NULL); /* before others may answer it */
    pthread_mutex_lock(&hook.lock);
    unsigned n = atomic_load(&hook.n);
    CHASSIS_ASSERT(n < HITS_MAX);
    struct hit *hit = &hook.hits[n];
    hit->at_ms = hook_now_ms();
    copy(call, "ce-id", hit->id, sizeof hit->id);
    copy(call, "ce-type", hit->type, sizeof hit->type);
    copy(call, "content-type", hit->content_type, sizeof hit->content_type);
    copy(call, "authorization", hit->authorization, sizeof hit->authorization);
    copy(call, "draft-attempt", hit->attempt, sizeof hit->attempt);
    copy(call, "webhook-request-origin", hit->origin, sizeof hit->origin);
    snprintf(hit->body, sizeof hit->body, "%.*s", CHASSIS_VIEW_ARG(request->body));
    unsigned status = n < 64 && hook.status[n] != 0 ? hook.status[n] : 200;
    if (status == 1) {
        hook.parked[hook.n_parked++] = call;
    }
    atomic_store(&hook.n, n + 1);
    pthread_mutex_unlock(&hook.lock);
    if (status == 1) {
        return;
    }
    if (hook.retry_after != NULL && (status == 429 || status == 503)) {
        chassis_call_set_header(call, "retry-after", V(hook.retry_after));
    }
    chassis_http_answer(call, status, NULL, chassis_view(NULL, 0));
}

int hook_setup(void **state)
{
    static const struct chassis_http_route routes[] = {
        {.method = "POST",
         .path = "/hook",
         .handle = on_hit,
         .never_blocks = true,
         .lasting = true},
        {.method = "OPTIONS", .path = "/hook", .handle = on_question, .never_blocks = true}};
    struct chassis_server_options server = {0};
    memset(&hook, 0, sizeof hook);
    pthread_mutex_init(&hook.lock, NULL);
    hook.consent = (struct consent){200, "*", "*"};
    assert_int_equal(chassis_server_new(&server, &hook.server, NULL), 0);
    assert_int_equal(chassis_server_start(hook.server, NULL), 0);
    const struct chassis_http_options options = {.address = "127.0.0.1:0",
                                                 .server = hook.server,
                                                 .routes = routes,
                                                 .n_routes = 2,
                                                 .name = "hook",
                                                 .version = "1"};
    assert_int_equal(chassis_http_start(&options, &hook.http, NULL), 0);
    snprintf(hook.url, sizeof hook.url, "http://127.0.0.1:%u/hook", chassis_http_port(hook.http));
    group = test_message(
        &draft__events__v1__group_config__descriptor,
        "{'stream':'s','name':'g'," EARLIEST ",'backoffMs':[1],'push':{'url':'%s'}}", hook.url);
    rig_setup(state);
    rig_stream("s");
    return 0;
}

int hook_teardown(void **state)
{
    rig_teardown(state);
    chassis_http_quiesce(hook.http, 0);
    chassis_server_drain(hook.server, 1000);
    chassis_http_stop(hook.http);
    chassis_server_free(hook.server);
    return 0;
}

void push_group_create(void)
{
    EV(CreateGroupRequest) req = EV_INIT(CREATE_GROUP_REQUEST);
    req.config = group;
    rig_call_message(RPC(group, create), &req, 0);
}

void push_group_update(void)
{
    EV(UpdateGroupRequest) req = EV_INIT(UPDATE_GROUP_REQUEST);
    req.config = group;
    rig_call_message(RPC(group, update), &req, 0);
}

const EV(PushStatus) * push_status(void)
{
    const EV(PushStatus) *push = group_of("g")->push;
    assert_non_null(push);
    return push;
}

bool is_refused_with(const char *reason)
{
    const EV(PushStatus) *push = push_status();
    return push->state == STATE(UNVERIFIED) && strstr(push->reason, reason) != NULL;
}
