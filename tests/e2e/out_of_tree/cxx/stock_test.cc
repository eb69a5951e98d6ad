#include <stdexcept>
#include <string>

#include <chassis/fanout.h>
#include <chassis/test.h>
#include <stock.chassis.h>

void setup(chassis *c);

static void values_are_stored(chassis_test *t)
{
    const char *tea =
        R"({"name":"tea","count":"2","tags":["a",""],"fresh":true,"made":"2030-01-01T00:00:00Z"})";
    chassis_test_request(t, "POST", "/items", tea, 200, tea);
    chassis_test_query(t, "main", "SELECT count FROM items WHERE note IS NULL", R"([{"count":2}])");
}

static void an_exception_fails_the_call_and_rolls_back(chassis_test *t)
{
    chassis_event event{};
    event.type = chassis_view_str("item.delivered");
    event.data = chassis_view_str(R"({"name":"tea","count":"1"})");
    chassis_test_event(t, &event);
    chassis_test_call(t, "Add", "{}", CHASSIS_INTERNAL, "uncaught exception");
    chassis_test_call(t, "Delete", R"({"name":"tea"})", CHASSIS_INTERNAL, "uncaught exception");
    chassis_test_call(t, "Delete", R"({"name":"tea","count":"1"})", 0, nullptr);
    chassis_test_advance(t, 1000);
    chassis_test_published(t, "item.deleted", 1);
}

static void literals_and_lists_own_their_temporaries(chassis_test *t)
{
    auto *call = chassis_test_start(t, "Split", R"({"name":"tea","count":"2","tags":["a"]})");
    chassis_test_receive(t, call, R"({"name":"tea0"})");
    chassis_test_receive(t, call,
                         R"({"name":"tea1","tags":["a","of tea1"],"made":"1970-01-01T00:00:01Z"})");
    chassis_test_equal(t, chassis_test_wait(t, call), 0);
    chassis_test_finish(t, chassis_test_start(t, "Split", "{}"), CHASSIS_INTERNAL, "uncaught");
    chassis_event event{};
    event.type = chassis_view_str("item.delivered");
    event.data = chassis_view_str("{}");
    chassis_test_event(t, &event);
    chassis_test_query(t, "main", "SELECT name FROM items", "[]");
}

static void calls_fan_out(chassis_test *t)
{
    struct chassis_client *depot = nullptr;
    chassis_test_answer(t, "depot", &stock_add_method, R"({"fresh":true})");
    chassis_client(chassis_test_chassis(t), "depot", &depot, nullptr);
    chassis_arena arena;
    chassis_arena_init(&arena, nullptr, 0, 0);
    chassis_fanout fanout{};
    stock_Item *answers[2];
    for (auto &answer : answers) {
        CHASSIS_FANOUT_ADD(&fanout, stock_add, depot, stock_Item(), nullptr, &arena, &answer,
                           nullptr);
    }
    chassis_test_equal(t, chassis_fanout_run(&fanout, nullptr), 0);
    chassis_test_check(t, answers[0]->fresh && answers[1]->fresh);
    chassis_arena_fini(&arena);
}

static void a_query_owns_its_temporary_texts(chassis_test *t)
{
    struct chassis_sql *db = chassis_database(chassis_test_chassis(t), "main");
    const std::string name(40, 'n'), table = "items";
    struct {
        int count : 4;
    } bits = {3};
    const auto insert =
        CHASSIS_SQL(("INSERT INTO " + table + " (name, note, count) VALUES ($1, $2, $3)").c_str(),
                    "a/" + name, ("b/" + name).c_str(), bits.count);
    const std::string reuse[] = {"c/" + name, "d/" + name};
    chassis_test_equal(t, chassis_sql_exec(db, insert, nullptr), 0);
    chassis_test_equal(t, chassis_sql_exec(db, CHASSIS_SQL("SELECT 1"), nullptr), 0);
    const std::string row = R"([{"count":3,"name":"a/)" + name + R"(","note":"b/)" + name + "\"}]";
    chassis_test_query(t, "main", "SELECT * FROM items", row.c_str());
}

static std::string thrower;
static int throws;

static int throw_if(const char *callback)
{
    if (thrower == callback) {
        throws++;
        throw std::runtime_error("frames=of " + thrower);
    }
    return 0;
}
#define THROW_IN(callback) [](auto...) { return throw_if(callback); }

static void setup_with_callbacks(chassis *c)
{
    setup(c);
    chassis_with_authenticator(c, THROW_IN("authenticator"), nullptr);
    const chassis_interceptor in = {"in", THROW_IN("interceptor"), nullptr, nullptr};
    chassis_with_interceptor(c, &in);
    const chassis_client_interceptor out = {"out", THROW_IN("client"), nullptr, nullptr};
    chassis_with_client_interceptor(c, &out);
    const chassis_schedule sweep = {"sweep", "every 1m", false, THROW_IN("schedule"), nullptr, 0};
    chassis_with_schedule(c, &sweep);
    const chassis_runner runner = {THROW_IN("start"), nullptr, nullptr, THROW_IN("runner"),
                                   nullptr};
    chassis_with_runner(c, &runner);
    chassis_with_subscription(c, "catalyst", "item.lost", nullptr, THROW_IN("event"), nullptr);
    chassis_with_rest_errors(
        c, [](auto...) { return static_cast<unsigned>(throw_if("writer")); }, nullptr);
    chassis_http_route route{};
    route.method = "GET";
    route.path = "/page";
    route.prepare = THROW_IN("prepare");
    route.handle = [](chassis_call *call, auto) { chassis_call_finish(call); };
    chassis_with_http_route(c, &route);
}

static void each_callback_with_a_status_may_throw(chassis_test *t)
{
    chassis_test_answer(t, "depot", &stock_add_method, "{}");
    for (const char *callback : {"authenticator", "interceptor", "prepare"}) {
        thrower = callback;
        chassis_test_request(t, "GET", "/page", nullptr, 500, nullptr);
    }
    thrower = "writer";
    chassis_test_request(t, "POST", "/items", "{", 400, nullptr);
    thrower = "client";
    struct chassis_client *depot = nullptr;
    chassis_client(chassis_test_chassis(t), "depot", &depot, nullptr);
    int code = 0;
    auto keep_code = [](const chassis_reply *r, void *to) { *static_cast<int *>(to) = r->code; };
    stock_add(depot, nullptr, nullptr, keep_code, &code);
    thrower = "schedule";
    chassis_test_advance(t, 61000);
    chassis_test_equal(t, code, CHASSIS_INTERNAL);
    thrower = "event";
    chassis_event event{};
    event.type = chassis_view_str("item.lost");
    chassis_test_event(t, &event);
    chassis_test_advance(t, 1000);
    chassis_test_equal(t, throws, 7);
    chassis_test_request(t, "GET", "/page", nullptr, 204, nullptr);
}

// The next four must fail.
static void a_runner_fails_the_start(chassis_test *t)
{
    thrower = "runner";
    chassis_test_chassis(t);
}

static void so_does_its_start(chassis_test *t)
{
    thrower = "start";
    chassis_test_chassis(t);
}

static void any_other_handler_terminates(chassis_test *t)
{
    chassis_test_call(t, "Export", "{}", CHASSIS_INTERNAL, nullptr);
}

static void an_absent_member_is_not_null(chassis_test *t)
{
    chassis_test_request(t, "POST", "/items", R"({"count":"2"})", 200, R"({"note":null})");
}

CHASSIS_TEST_MAIN(setup_with_callbacks, values_are_stored,
                  an_exception_fails_the_call_and_rolls_back, calls_fan_out,
                  literals_and_lists_own_their_temporaries, a_query_owns_its_temporary_texts,
                  each_callback_with_a_status_may_throw, a_runner_fails_the_start,
                  so_does_its_start, any_other_handler_terminates, an_absent_member_is_not_null)
