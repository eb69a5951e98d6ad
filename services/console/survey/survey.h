/* Asks the platform and every registered process whether all is well.
 *
 * Invariants: it has no timer, and makes calls only inside survey_get. While Blueprint does not
 * answer, it goes on with the processes that it knows. Proofs of the cluster secret go only to the
 * addresses in the options.
 * Threads: any that may block. Ownership: the options are copied.
 */
#ifndef SURVEY_SURVEY_H
#define SURVEY_SURVEY_H

#include <chassis/client.h>

#include "report.h"

enum survey_part { /* of the platform */
                   SURVEY_BLUEPRINT,
                   SURVEY_CATALYST,
                   SURVEY_FUSE,
                   SURVEY_DRACO,
                   SURVEY_DRASI,
                   SURVEY_PARTS,
};

struct survey_options {
    /* "host:port,…". Blueprint's are required. The others are also found in the registry. */
    const char *endpoints[SURVEY_PARTS];
    const struct chassis_tls_files *tls; /* NULL = plaintext */
    const char *cluster_secret_file;     /* may be NULL */
    /* As for a client; may be NULL. Only the services of the platform get the token. */
    void (*token_now)(void *data, struct chassis_buf *out);
    void *token_data;
    uint32_t timeout_ms; /* of each call; 0 = 2,000 */
    bool series;         /* else the services of a report have none */
    /* Services that must have a healthy instance. Ends with NULL; may be NULL. */
    const char *const *expected;
};

struct survey;
int survey_new(const struct survey_options *options, struct survey **ret_survey,
               struct chassis_error *err);
/* After the last survey_get has returned. Reports stay valid. NULL is fine. */
void survey_free(struct survey *survey);

/* Returns the last report if it is younger than 2 s, or 5 ms for each process if that is longer. Else
 * it asks, which takes a few timeouts at most. It never fails: a failure is a finding. Callers at the
 * same time share one round of calls. */
const struct survey_report *survey_get(struct survey *survey);
void survey_release(const struct survey_report *report); /* NULL is fine */

/* Adds the kinds of the records that `dctl deploy` and `dctl machine` write. */
struct chassis_type_registry;
void survey_add_deployment_types(struct chassis_type_registry *types);

#endif
