/* Wrappers of other libraries' functions. The linker's option --wrap=NAME sends the calls of the
 * program and of its static libraries to the wrapper. Calls inside shared libraries stay as they are.
 * CMakeLists.txt finds the names in the sources, at the start of a line.
 */
#ifndef CHASSIS_TESTING_KIT_WRAP_H
#define CHASSIS_TESTING_KIT_WRAP_H

#include <time.h>

/* Declares real_NAME, the library's own function. */
#define REAL(type, name, parameters) type real_##name parameters __asm__("__real_" #name)
#define WRAP_SYMBOL(type, name, symbol, parameters)                                                \
    type real_##name parameters __asm__("__real_" symbol);                                         \
    type wrap_##name parameters __asm__("__wrap_" symbol);                                         \
    type wrap_##name parameters
/* Declares real_NAME and begins the definition of the wrapper. */
#define WRAP(type, name, parameters) WRAP_SYMBOL(type, name, #name, parameters)
/* With a time_t of 64 bits on a machine of 32, glibc's functions have other symbols. */
#if defined(__USE_TIME_BITS64) && __TIMESIZE == 32
#define WRAP_TIME(type, name, symbol64, parameters) WRAP_SYMBOL(type, name, #symbol64, parameters)
#else
#define WRAP_TIME(type, name, symbol64, parameters) WRAP_SYMBOL(type, name, #name, parameters)
#endif

/* Naming these makes the linker take the files of wrappers out of the archive. */
extern const char wrap_libc, wrap_uv;

#endif
