/* The service under test: its configuration, and the stages of its boot that differ. */
#include <stdio.h>
#include <unistd.h>

#include "auth/jwt.h"
#include "base/json_text.h"
#include "base/view.h"
#include "rpc/client/resolver.h"
#include "rpc/server_impl.h"
#include "runtime/drain.h"
#include "runtime/databases.h"
#include "runtime/internal.h"
#include "testing/kit/kit.h"

enum { FLAGS_MAX = 128, SECRETS_MAX = 64, SETTLE_MS = 20, SETTLE_ROUNDS = 50, READY_MS = 60000 };

static struct {
    struct chassis_config_pair flags[FLAGS_MAX], secrets[SECRETS_MAX];
    size_t n_flags, n_secrets;
    char *argv[2 * FLAGS_MAX];
    struct chassis_broker_plugin brokers[RUNTIME_BROKERS_MAX];
} service;

/* ---- before the start ---- */

static void set_pair(struct chassis_config_pair *pairs, size_t *n, size_t max, const char *name,
                     const char *value)
{
    size_t i = 0;
    while (i < *n && strcmp(pairs[i].name, name) != 0) {
        i++;
    }
    if (i == max) {
        kit_fail("'%s' is one too many: the kit has room for %zu", name, max);
    }
    pairs[i] = (struct chassis_config_pair){chassis_arena_strdup(&kit.arena, name),
                                            chassis_arena_strdup(&kit.arena, value)};
    *n += i == *n;
}

static void before_start(const char *function)
{
    if (kit.c != NULL) {
        kit_fail("the service runs already: call %s at the beginning of the test", function);
    }
}

void chassis_test_config(struct chassis_test *t, const char *key, const char *value)
{
    before_start("chassis_test_config");
    set_pair(service.flags, &service.n_flags, FLAGS_MAX, key, value);
}

void chassis_test_secret(struct chassis_test *t, const char *name, const char *value)
{
    set_pair(service.secrets, &service.n_secrets, SECRETS_MAX, name, value);
}

void chassis_test_date(struct chassis_test *t, const char *date)
{
    int64_t seconds;
    int32_t nanos;
    before_start("chassis_test_date");
    if (!text_parse_timestamp(chassis_view_str(date), &seconds, &nanos) || seconds < 946684800 ||
        seconds >= 7258118400) {
        kit_fail("'%s' is no date from 2000 to 2199 like '2030-01-31T12:00:00Z'", date);
    }
    threads_set_wall(seconds * (int64_t)CHASSIS_NS_PER_S + nanos);
}

/* ---- callers ---- */

int service_verify_token(void *data, const char *token, struct chassis_auth_claims *ret_claims,
                         struct chassis_error *err)
{
    *ret_claims = (struct chassis_auth_claims){.process = "test", .name = "test"};
    return strcmp(token, KIT_TOKEN) == 0
               ? 0
               : chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "the token is no process's");
}

/* No issuer signs the tokens of a test. */
int service_verify_user(void *data, struct chassis_view text, struct chassis_arena *arena,
                        struct chassis_access_token *ret_token, struct chassis_error *err)
{
    struct chassis_access_token token = {.expires_s = INT64_MAX};
    int rc = chassis_jwt_parse(text, arena, &token.jwt, err);
    if (rc != 0) {
        return rc;
    }
    /* A token of the service's own must get to its authenticator. */
    bool from_kit = memmem(text.data, text.len, "." KIT_SIGNATURE, sizeof KIT_SIGNATURE) != NULL;
    if (!from_kit && kit.c != NULL && kit.c->authenticator.check != NULL) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "token refused: it is not the test's");
    }
    if (chassis_jwt_seconds(&token.jwt, "exp", &token.expires_s) && token.expires_s <= time(NULL)) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "token refused: it has expired");
    }
    token.n_scopes = chassis_jwt_list(&token.jwt, "scope", &token.scopes);
    if (token.n_scopes == 0) {
        token.n_scopes = chassis_jwt_list(&token.jwt, "scp", &token.scopes);
    }
    *ret_token = token;
    return 0;
}

const char *service_certificate(enum chassis_access access)
{
    return access == CHASSIS_ACCESS_OPERATOR ? "test-operator"
           : access == CHASSIS_ACCESS_PEER   ? "test-peer"
                                             : NULL;
}

/* ---- stages ---- */

/* Without handlers of signals: Ctrl-C ends the test. */
static int start_loop(struct chassis *c, struct chassis_error *err)
{
    return chassis_loop_start("loop", &c->loop, err);
}

static int get_secret(struct chassis_secret_store *store, const char *name,
                      struct chassis_buf *ret_secret, struct chassis_error *err)
{
    for (size_t i = 0; i < service.n_secrets; i++) {
        if (strcmp(service.secrets[i].name, name) == 0) {
            *ret_secret = (struct chassis_buf){0};
            chassis_buf_append_str(ret_secret, service.secrets[i].value);
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "no secret '%s'", name);
}

static int start_secrets(struct chassis *c, struct chassis_error *err)
{
    static const struct chassis_secret_store_ops ops = {.get = get_secret};
    static struct chassis_secret_store store = {&ops};
    c->secret_stores[c->n_secret_stores++] = &store;
    return 0;
}

static int start_server(struct chassis *c, struct chassis_error *err)
{
    int rc = stage_server(c, err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_server_options *o = &c->server->options, access;
    o->verify_token = service_verify_token;
    o->verify_user = service_verify_user;
    access = *o;
    access.operators = (const char *[]){service_certificate(CHASSIS_ACCESS_OPERATOR), NULL};
    access.peers = (const char *[]){service_certificate(CHASSIS_ACCESS_PEER), NULL};
    rpc_access_free(c->server->access);
    c->server->access = rpc_access_new(&access);
    return 0;
}

static int resolve(struct chassis_resolver *resolver, const char *name, chassis_endpoints_cb update,
                   void *data, struct chassis_resolution **ret_resolution,
                   struct chassis_error *err)
{
    update(&(struct chassis_endpoint){.address = chassis_test_format(&kit, "%s" KIT_SUFFIX, name)},
           1, NULL, data);
    *ret_resolution = NULL;
    return 0;
}

static void token_now(void *data, struct chassis_buf *out)
{
    chassis_buf_append_str(out, KIT_TOKEN);
}

static int start_registry(struct chassis *c, struct chassis_error *err)
{
    static struct chassis_resolver resolver = {.start = resolve};
    c->resolver = &resolver;
    c->token_now = token_now;
    return 0;
}

static int start_serving(struct chassis *c, struct chassis_error *err)
{
    snprintf(c->host, sizeof c->host, "%s.test", c->settings.name);
    snprintf(c->rpc_address, sizeof c->rpc_address, "%s" KIT_SUFFIX, c->settings.name);
    snprintf(c->http_address, sizeof c->http_address, "%s.test:2", c->settings.name);
    return chassis_server_start(c->server, err);
}

static int leave_out(struct chassis *c, struct chassis_error *err)
{
    return 0;
}

static const struct runtime_stage stages[] = {
    {"loop", start_loop, unstage_loop},
    {"secrets", start_secrets, NULL},
    {"tls", leave_out, NULL},
    {"users", leave_out, NULL},
    {"rpc", start_server, unstage_server},
    {"registry", start_registry, unstage_registry},
    {"listen", start_serving, NULL},
    {"ports", leave_out, requests_close},
    {"routes", leave_out, NULL},
    {"agents", leave_out, NULL},
    {NULL, NULL, NULL},
};

/* ---- the start ---- */

static void forget_environment(void)
{
    for (char **variable = environ; *variable != NULL;) {
        if ((strncmp(*variable, "DRAFT_", 6) == 0 || strncmp(*variable, "OTEL_", 5) == 0) &&
            strchr(*variable, '=') != NULL) {
            unsetenv(chassis_arena_strndup(&kit.arena, *variable, strcspn(*variable, "=")));
            variable = environ;
        } else {
            variable++;
        }
    }
    unsetenv("NOTIFY_SOCKET");
    unsetenv("WATCHDOG_USEC");
}

static void force(const char *section, const char *name, const char *value)
{
    set_pair(service.flags, &service.n_flags, FLAGS_MAX,
             chassis_test_format(&kit, "%s%s", section, name), value);
}

/* Whatever the broker's kind, its client is that of Catalyst. */
static void configure(struct chassis *c)
{
    force("service.", "entrypoint", "http://blueprint" KIT_SUFFIX);
    for (unsigned i = 0; i < c->n_brokers; i++) {
        const char *kind = c->brokers[i].plugin->kind;
        service.brokers[i] = (struct chassis_broker_plugin){kind, chassis_broker_catalyst.open};
        c->brokers[i].plugin = &service.brokers[i];
        force("brokers.", chassis_test_format(&kit, "%s.url", kind), "catalyst");
    }
    for (unsigned i = 0; i < c->n_repositories; i++) {
        const char *kind = c->repositories[i].repository->kind;
        force("repositories.", chassis_test_format(&kit, "%s.engine", kind), "memory");
        force("repositories.", chassis_test_format(&kit, "%s.path", kind), "memory");
    }
    service.argv[c->argc++] = chassis_arena_strdup(&kit.arena, "--config=/dev/null");
    for (size_t i = 0; i < service.n_flags; i++) {
        service.argv[c->argc++] = chassis_arena_printf(&kit.arena, "--%s=%s", service.flags[i].name,
                                                       service.flags[i].value);
    }
    if (c->databases != NULL && postgres_is_wanted()) {
        c->databases->test_url = postgres_url_for;
    } else if (c->databases != NULL) {
        sqlite_take_over();
    }
    c->log_sink = kit_log_sink();
    c->other_stages = stages;
    c->fetch_instead = http_attempt;
    c->in_memory = true;
    c->wants_registration = true; /* for leases: the service may register in its main */
}

static void stop_polling(void *data)
{
    struct chassis *c = data;
    chassis_cancel(chassis_loop(c), &c->poll);
}

/* Later polls of the checks would only make long times slow. */
static void await_ready(struct chassis *c)
{
    for (unsigned ms = 0; !chassis_runtime_is_ready(c); ms += 10) {
        if (ms == READY_MS) {
            kit_fail("the service is not ready after a minute: %s %s", c->checks_json.data,
                     c->problems_text.len != 0 ? (const char *)c->problems_text.data : "");
        }
        threads_sleep(10 * CHASSIS_NS_PER_MS);
    }
    chassis_os_call(chassis_loop(c), stop_polling, c);
}

struct chassis *service_running(void)
{
    struct chassis_error err = {0};
    if (kit.c != NULL) {
        return kit.c;
    }
    forget_environment();
    service.argv[0] = chassis_arena_strdup(&kit.arena, kit.name);
    struct chassis *c = kit.c = chassis_new(kit.name, 1, service.argv);
    chassis_test_suite.setup(c);
    if (c->machine != NULL) {
        kit_fail("the kit cannot run a replicated service");
    }
    configure(c);
    if (runtime_load(c) >= 0) {
        kit_fail("the configuration is wrong, as said above: see chassis_test_config");
    }
    kit.doing = "the service has not started";
    if (runtime_boot(c, &err) != 0) {
        kit_fail("the service cannot start: %s", err.text);
    }
    life_move(&c->life, LIFE_READY);
    await_ready(c);
    kit.doing = NULL;
    service_settle();
    return c;
}

struct chassis *chassis_test_chassis(struct chassis_test *t)
{
    return service_running();
}

/* ---- time, and the end ---- */

void service_settle(void)
{
    unsigned rounds = 0;
    do {
        threads_sleep(SETTLE_MS * CHASSIS_NS_PER_MS);
    } while (threads_any_pauses() && ++rounds < SETTLE_ROUNDS);
}

void chassis_test_advance(struct chassis_test *t, uint64_t ms)
{
    service_running();
    if (ms > 100 * 366 * 86400000ULL) {
        kit_fail("%llu ms are more than a hundred years", (unsigned long long)ms);
    }
    threads_sleep(ms * CHASSIS_NS_PER_MS);
    service_settle();
}

void service_stop(void)
{
    struct chassis *c = kit.c;
    if (c == NULL) {
        return;
    }
    kit.doing = "the test is over, but a cancelled call has not ended";
    calls_cancel_all();
    life_move(&c->life, LIFE_DRAINING);
    ready_refuse(c);
    if (c->schedules != NULL) {
        c->schedules_ops->stop(c);
    }
    chassis_server_refuse(c->server);
    background_drain(c);
    chassis_server_drain(c->server, chassis_runtime_work_grace_ms(c));
    kit.doing = "the test is over, but the service has not stopped";
    life_move(&c->life, LIFE_CLOSING);
    runtime_unboot(c);
    runtime_free(c);
    kit.c = NULL;
}
