/* A pipeline of middleware turns a change of a source into changes of a source of its own.
 *
 * Invariants: it keeps no state, and gives the same changes on every machine.
 * Threads: immutable, so any. Ownership: it copies its settings. Changes borrow from the pipeline,
 * the input and the arena of `eval`.
 */
#ifndef DRASI_MIDDLEWARE_PIPELINE_H
#define DRASI_MIDDLEWARE_PIPELINE_H

#include "drasi/language/eval.h"

struct drs_pipeline;

/* Each stage is a map: {kind, name, and the settings of that kind}. CHASSIS_INVALID_ARGUMENT. */
int drs_pipeline_new(struct drs_list stages, struct drs_pipeline **ret_pipeline,
                     struct chassis_error *err);
/* The same for their list in JSON. */
int drs_pipeline_compile(struct chassis_view stages, struct drs_pipeline **ret_pipeline,
                         struct chassis_error *err);
void drs_pipeline_free(struct drs_pipeline *pipeline);
/* The first version of the engine that can run it. */
uint32_t drs_pipeline_engine(const struct drs_pipeline *pipeline);
/* It changes nothing but the properties of an element. */
bool drs_pipeline_keeps_labels(const struct drs_pipeline *pipeline);

struct drs_pipeline_input {
    /* The whole element in its source; NULL where it is not there. Relations have from_id and to_id.
     * A new pipeline is filled with `after` alone. */
    const struct drs_element *before, *after;
    int64_t time_ms;
    /* An element of the pipeline's own source, or NULL. It is asked for what `map` writes to. */
    const struct drs_element *(*find)(void *data, struct chassis_view id);
    void *data;
};

/* The changes are valid and are applied in order, in the change set of the input.
 * CHASSIS_INVALID_ARGUMENT: an element was refused; the changes of the others are returned.
 * CHASSIS_RESOURCE_EXHAUSTED: there are none. */
int drs_pipeline_run(const struct drs_pipeline *pipeline, const struct drs_pipeline_input *input,
                     struct drs_eval *eval, const struct drs_change **ret_changes,
                     size_t *ret_count, struct chassis_error *err);

#endif
