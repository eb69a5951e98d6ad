/* The macros of <chassis/cxx.h> in C++. Include that header. */
#ifndef CHASSIS_CXX_EXCEPTIONS_HPP
#define CHASSIS_CXX_EXCEPTIONS_HPP

#include <chassis/call.h>

#define CHASSIS_NOEXCEPT     noexcept
#define CHASSIS_MEMBER(name) name##_

#ifdef __cpp_exceptions
extern "C++" {
#include <exception>

/* The exception's text may hold what the caller must not see, so only the log gets it. */
static inline int chassis_caught_(const char *what, struct chassis_error *err)
{
    struct chassis_call *call = chassis_current();
    chassis_log_error(call != nullptr ? chassis_call_logger(call) : chassis_log_module("rpc"),
                      "uncaught exception", chassis_f_str("what", what));
    return chassis_error_set(err, CHASSIS_INTERNAL, "uncaught exception: see the service's log");
}

template <typename Step> static int chassis_catch_(struct chassis_error *err, Step step) noexcept
{
    try {
        return step();
    } catch (const std::exception &e) {
        return chassis_caught_(e.what(), err);
    } catch (...) {
        return chassis_caught_("no std::exception", err);
    }
}
}
#define CHASSIS_CATCH(err, step) chassis_catch_((err), [&]() -> int { return (step); })
#else
#define CHASSIS_CATCH(err, step) (step)
#endif

#endif
