/* What differs between C and C++. See docs/guide/embedding.md. */
#ifndef CHASSIS_CXX_H
#define CHASSIS_CXX_H

#ifdef __cplusplus
#include <chassis/cxx/exceptions.hpp>
#endif

#ifndef __cplusplus
/* Evaluates `step`, which gives a status. In C++ an exception that leaves it is logged, and becomes
 * CHASSIS_INTERNAL in `err`. */
#define CHASSIS_CATCH(err, step) (step)
/* In C++ it is `noexcept`. It marks a callback that runs within a function of the chassis, which an
 * exception must not cut short. */
#define CHASSIS_NOEXCEPT
/* The member for a method whose name is a keyword of C++: `delete` in C, and `delete_` there. */
#define CHASSIS_MEMBER(name) name
#endif

#endif
