/* Validation of the settings of Draft's own services, for --check-config and for the start.
 *
 * Invariants: a validator writes no file and takes no configured port, because the service may be
 * running. A setting that can fail a start has a validator.
 * Threads: the main thread. No loop or worker runs yet. Ownership: texts and lists are borrowed.
 */
#ifndef CHASSIS_RUNTIME_VALIDATE_H
#define CHASSIS_RUNTIME_VALIDATE_H

#include <chassis/chassis.h>

#include "config/optional.h"

struct chassis_validator {
    int (*validate)(struct chassis *c, void *data, struct chassis_error *err);
    void *data;
    /* It only tries what the start does anyway, such as reading a file, so the start skips it.
     * Only such a validator may read secrets, or call chassis_runtime_verifier_start, which then
     * starts nothing. */
    bool dry_run;
    const char *section; /* of its keys, if that may be optional */
};
void chassis_runtime_with_validator(struct chassis *c, struct chassis_validator validator);

/* If `applies` returns true once the keys are read, a mistake in one of the sections does not stop
 * the start. It switches that part off, and degrades the check "settings". */
void chassis_runtime_with_optional(struct chassis *c, const struct config_optional *sections,
                                   bool (*applies)(void));

/* For validators. Each error begins with `key`. */
/* Fails if another listener of this process has the port. 0 is always free. */
int chassis_runtime_claim_port(struct chassis *c, const char *key, const char *host, int64_t port,
                               struct chassis_error *err);
/* Fails unless this machine can listen on the host. */
int chassis_runtime_validate_host(const char *key, const char *host, bool beyond_loopback,
                                  struct chassis_error *err);
/* Fails unless the directory is writable, or can be made. Accepts NULL and "". */
int chassis_runtime_validate_directory(struct chassis *c, const char *key, const char *path,
                                       struct chassis_error *err);
/* The same for a file. */
int chassis_runtime_validate_file(struct chassis *c, const char *key, const char *path,
                                  struct chassis_error *err);
/* Fails unless chassis_auth_secret_open would succeed. */
int chassis_runtime_validate_secret_file(struct chassis *c, const char *key, const char *path,
                                         bool create, struct chassis_error *err);
/* True in --check-config if the service's unit may have secrets that this process lacks. */
bool chassis_runtime_may_lack_secrets(const struct chassis *c);

#endif
