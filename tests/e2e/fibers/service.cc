/* A service whose method allows fibers. Speak takes "PLACE TEXT", and calls the
 * target NEXT with TEXT from that place. It answers "OUTPUT fiber|thread shared|alone": where it ran, and
 * whether another handler ran on its thread during the call. */
#include <pthread.h>

#include <cstdlib>
#include <stdexcept>
#include <string>

#include <chassis/cache.h>
#include <chassis/chassis.h>
#include <chassis/sql.h>

#include "examples/echo/v1/echo.chassis.h"

static struct chassis_client *next;
static struct chassis_cache *cache;
static struct chassis_sql *db;
static thread_local volatile unsigned n_steps; /* of all handlers on this thread */

struct errand {
    std::string text, output;
    bool is_shared = false;
};

static bool is_on_fiber()
{
    static thread_local char *low;
    static thread_local size_t size;
    if (low == nullptr) {
        pthread_attr_t attributes;
        pthread_getattr_np(pthread_self(), &attributes);
        pthread_attr_getstack(&attributes, reinterpret_cast<void **>(&low), &size);
        pthread_attr_destroy(&attributes);
    }
    return uintptr_t(__builtin_frame_address(0)) - uintptr_t(low) >= size;
}

static int call_next(errand *e, chassis_error *err)
{
    echo_SpeakResponse *answer;
    unsigned before = n_steps;
    CHASSIS_TRY(echo_speak_sync(next, echo_SpeakRequest(.input = e->text.data()), nullptr, nullptr,
                                &answer, err));
    e->is_shared |= n_steps != before;
    n_steps = n_steps + 1;
    e->output = answer->output;
    return 0;
}

static int call_in_transaction(struct chassis_sql *txn, void *data, chassis_error *err) noexcept
{
    auto e = static_cast<errand *>(data);
    CHASSIS_TRY(chassis_sql_exec(txn, CHASSIS_SQL("SELECT $1", e->text), err));
    return call_next(e, err);
}

static int call_in_loader(void *data, chassis_buf *value, chassis_error *err) noexcept
{
    auto e = static_cast<errand *>(data);
    CHASSIS_TRY(call_next(e, err));
    chassis_buf_append_str(value, e->output.c_str());
    return 0;
}

static int get_cached(errand *e, chassis_error *err)
{
    chassis_buf value = {};
    int rc = chassis_cache_get(cache, chassis_view_str(e->text.c_str()), 1, call_in_loader, e,
                               &value, err);
    e->output.assign(value.data, value.data + value.len);
    chassis_buf_fini(&value);
    return rc;
}

/* The runtime of C++ keeps the caught exception for each thread. */
static int call_in_catch(errand *e, chassis_error *err)
{
    try {
        try {
            throw std::runtime_error(e->text);
        } catch (...) {
            CHASSIS_TRY(call_next(e, err));
            throw;
        }
    } catch (const std::runtime_error &caught) {
        e->output = caught.what();
    }
    return 0;
}

static int call_in_span(errand *e, chassis_error *err)
{
    struct chassis_span *span = chassis_span_begin("outer");
    auto kept = echo_SpeakRequest(.input = chassis_answer_text(e->text));
    int rc = 0;
    for (int i = 0; i < 2 && rc == 0; i++) {
        CHASSIS_BLOCK_ARENA();
        auto inner = echo_SpeakRequest_new(.input = e->text.data());
        rc = call_next(e, err);
        if (rc == 0 && (e->text != inner->input || e->text != kept->input)) {
            rc = chassis_error_set(err, CHASSIS_INTERNAL, "a literal has changed");
        }
    }
    chassis_log_info(chassis_log_module("fibers"), "called",
                     chassis_f_str("output", e->output.c_str()));
    chassis_span_end(span, rc);
    return rc;
}

[[gnu::noinline]] static int fill_stack(volatile char *above)
{
    volatile char room[512] = {above[0]};
    return room[0] == 0 ? fill_stack(room) + room[1] : 0;
}

static int speak(struct chassis_call *, const echo_SpeakRequest *req, echo_SpeakResponse *res,
                 chassis_error *err)
{
    const std::string input = req->input, place = input.substr(0, input.find(' '));
    errand e{input.substr(place.size() + 1), ""};
    n_steps = n_steps + 1;
    CHASSIS_TRY(place == "transaction" ? chassis_sql_transaction(db, call_in_transaction, &e, err)
                : place == "loader"    ? get_cached(&e, err)
                : place == "catch"     ? call_in_catch(&e, err)
                : place == "span"      ? call_in_span(&e, err)
                                       : call_next(&e, err));
    if (place == "throw") {
        throw std::runtime_error(e.text);
    }
    if (place == "overflow" && is_on_fiber()) {
        volatile char zero = 0;
        fill_stack(&zero);
    }
    res->output = chassis_answer_text(e.output + (is_on_fiber() ? " fiber" : " thread") +
                                      (e.is_shared ? " shared" : " alone"));
    return 0;
}

int main(int argc, char **argv)
{
    static echo_functions functions;
    static chassis_method_options options[2];
    functions.speak = speak;
    options[0].method = "Speak";
    options[0].allows_fibers = true;
    struct chassis *c = chassis_new("fibers", argc, argv);
    next = chassis_target(c, getenv("NEXT"));
    cache = chassis_cache(c, "main");
    db = chassis_database(c, "main");
    chassis_service service = echo_service_from(&functions, nullptr);
    service.options = options;
    chassis_with_rpc_handler(c, service);
    return chassis_run(c);
}
