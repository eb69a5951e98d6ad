/* A service in a build folder, as chassis_service() describes it in NAME.release.json.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_RELEASE_TARGET_H
#define DCTL_RELEASE_TARGET_H

#include "binary.h"

#define RELEASE_TARGETS "chassis-release" /* the folder of those files in a build folder */

struct release_target {
    const char *name, *version;
    const char *chassis_version, *notice; /* of Draft; "" if unknown */
    /* Set with `chassis_version`. The first is "" unless llhttp is compiled into the chassis. The
     * second is NAME@VERSION of Debian's source package, or "". */
    const char *llhttp_version, *llhttp_source;
    const char *strip;          /* the program */
    const char *sysroot;        /* without a slash at its end; "" = this machine */
    struct host_words programs; /* the first is /usr/bin/NAME if `has_entry_point` */
    bool has_entry_point;
    struct host_words plugins;   /* files for /usr/lib/draft */
    struct host_words libraries; /* names that are given to dlopen */
    struct host_words modules;   /* files of the system that libraries load by their path */
    struct host_words folders;   /* that it serves */
    struct release_elf elf;      /* of the first program */
    struct release_contract contract;
    struct release_entry *files; /* of a folder, which has no `programs`; else NULL */
    size_t n_files;
};

/* The names of the services of a build folder, sorted. */
int release_target_names(struct dctl *d, const char *build, struct host_words *ret_names,
                         struct chassis_error *err);
/* Runs protoc, which writes into the folder `work`. */
int release_target_read(struct dctl *d, const char *build, const char *name, const char *work,
                        struct release_target *ret_target, struct chassis_error *err);

#endif
