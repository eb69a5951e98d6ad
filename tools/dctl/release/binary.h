/* What a program or library needs and has, read from its file. Nothing is run, so it may be one for
 * another processor. Only ELF of 64 bits for amd64 and arm64 is read.
 *
 * Threads: the main thread. Ownership: the result lives in dctl->arena.
 */
#ifndef DCTL_RELEASE_BINARY_H
#define DCTL_RELEASE_BINARY_H

#include "files.h"

struct release_elf {
    const char *architecture;
    const char *interpreter; /* the loader's path; NULL = none */
    const char *run_path;    /* "dir:dir"; NULL = none */
    bool inherits_run_path;  /* it is a DT_RPATH, which also holds for what its libraries need */
    struct host_words needed;
    bool uses_iconv;
    bool has_symbols; /* it is not stripped; the rest is known only then */
    bool uses_sql, uses_cache, uses_broker, uses_repository, replicated;
    struct host_words serves; /* the full names of the RPC services that it can serve */
};

/* CHASSIS_MALFORMED for any other kind of file. */
int release_elf_read(struct dctl *d, const char *path, struct release_elf *ret_elf,
                     struct chassis_error *err);

#endif
