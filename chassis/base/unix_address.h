/* Addresses of Unix sockets, as gRPC writes them: "unix:PATH" or "unix:///ABSOLUTE/PATH".
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_UNIX_ADDRESS_H
#define CHASSIS_BASE_UNIX_ADDRESS_H

#include <string.h>

enum { UNIX_PATH_BYTES_MAX = 107 }; /* sun_path without its NUL */

/* The path within `address`; NULL for any other kind of address. */
static inline const char *unix_address_path(const char *address)
{
    if (strncmp(address, "unix:", strlen("unix:")) != 0) {
        return NULL;
    }
    address += strlen("unix:");
    return strncmp(address, "///", 3) == 0 ? address + 2 : address;
}

/* Why gRPC's clients cannot dial this path, or NULL. They read it as a part of a URI. */
static inline const char *unix_path_problem(const char *path)
{
    if (path[0] == '\0' || strncmp(path, "//", 2) == 0) {
        return "write unix:PATH or unix:///ABSOLUTE/PATH";
    }
    if (strlen(path) > UNIX_PATH_BYTES_MAX) {
        return "the path of a socket has at most 107 bytes: use a shorter or a relative one";
    }
    return strpbrk(path, "?#") != NULL ? "the path of a socket cannot have '?' or '#'" : NULL;
}

#endif
