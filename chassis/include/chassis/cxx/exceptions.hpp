/* The macros of <chassis/cxx.h> in C++. Include that header. */
#ifndef CHASSIS_CXX_EXCEPTIONS_HPP
#define CHASSIS_CXX_EXCEPTIONS_HPP

#include <chassis/call.h>

#define CHASSIS_NOEXCEPT     noexcept
#define CHASSIS_MEMBER(name) name##_

#ifdef __cpp_exceptions
extern "C++" {
#include <exception>

extern "C" {
/* The library is C. It finds this function by a weak reference, and runs each callback that returns
 * a status within it. */
__attribute__((used, visibility("default"))) inline int
chassis_try_(int (*step)(void *, struct chassis_error *), void *data, struct chassis_error *err,
             int (*caught)(const char *what, struct chassis_error *)) noexcept
{
    try {
        return step(data, err);
    } catch (const std::exception &e) {
        return caught(e.what(), err);
    } catch (...) {
        return caught("no std::exception", err);
    }
}
/* Runs `step` within `try_step`, and logs an exception with the stack of its throw. */
int chassis_run_in_try_(decltype(chassis_try_) *try_step,
                        int (*step)(void *, struct chassis_error *), void *data,
                        struct chassis_error *err);
}

template <typename Step> static int chassis_catch_(struct chassis_error *err, Step step) noexcept
{
    auto run = [](void *data, struct chassis_error *) { return (*static_cast<Step *>(data))(); };
    return chassis_run_in_try_(chassis_try_, run, &step, err);
}
}
#define CHASSIS_CATCH(err, step) chassis_catch_((err), [&]() -> int { return (step); })
#else
#define CHASSIS_CATCH(err, step) (step)
#endif

#endif
