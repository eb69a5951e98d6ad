/* A kind of middleware, and what the pipeline offers it. */
#ifndef DRASI_MIDDLEWARE_STAGE_H
#define DRASI_MIDDLEWARE_STAGE_H

#include "drasi/middleware/path.h"
#include "drasi/middleware/pipeline.h"

/* Reads settings. The first error is kept; later calls give empty values. */
struct drs_settings {
    struct chassis_arena *arena;
    struct chassis_error err;
    uint32_t engine; /* the first that knows all that was read */
};

enum drs_need { DRS_MAY, DRS_MUST };

/* The value must be a map with no other keys than these, which have ", " between them. */
void drs_settings_allow(struct drs_settings *s, struct drs_value map, const char *keys);
/* Zeroed if it is not there. */
struct drs_value drs_settings_get(struct drs_settings *s, struct drs_value map, const char *key,
                                  enum drs_type type, enum drs_need need);
/* The index among `choices`, which have ", " between them; -1 if it is not there. */
int drs_settings_choice(struct drs_settings *s, struct drs_value map, const char *key,
                        const char *choices);
/* A number that is not negative; UINT64_MAX if it is not there. */
uint64_t drs_settings_limit(struct drs_settings *s, struct drs_value map, const char *key);
const struct drs_path *drs_settings_path(struct drs_settings *s, struct drs_value map,
                                         const char *key, enum drs_need need);
/* The key of an entry of the settings, which ends with a NUL. */
static inline const char *drs_settings_key(struct drs_value map, size_t i)
{
    return (const char *)map.map.entries[i].key.data;
}

/* A change between two stages. */
struct drs_passage {
    enum drs_operation operation;
    const struct drs_element *before, *after; /* a delete has `before` alone */
    bool partial;                             /* made by `map`: what is stored is not in it */
};

struct drs_flow {
    const struct drs_pipeline_input *input;
    struct drs_eval *eval;
    struct drs_passage *items; /* the output of the present stage */
    size_t count;
};

void drs_flow_emit(struct drs_flow *flow, struct drs_passage passage);
struct drs_element *drs_flow_element(struct drs_flow *flow, struct drs_element element);
/* What the pipeline gave earlier under this id, or NULL. */
const struct drs_element *drs_flow_stored(struct drs_flow *flow, struct chassis_view id);
struct drs_map drs_flow_set(struct drs_flow *flow, struct drs_map map, struct chassis_view key,
                            struct drs_value value);
/* Text as it is, nothing for null, and JSON for other values. */
struct chassis_view drs_flow_id(struct drs_flow *flow, struct drs_value value);

/* Why a stage cannot read a value that is no text. */
static inline const char *drs_no_text(struct drs_value value)
{
    return value.type == DRS_NULL ? "it is missing or null, which needs on_error: skip"
                                  : "it is no text";
}

/* It has `expand` or `rewrite`. */
struct drs_stage_kind {
    const void *(*read)(struct drs_settings *s, struct drs_value settings);
    void (*expand)(const void *stage, struct drs_passage passage, struct drs_flow *flow);
    int (*rewrite)(const void *stage, struct drs_element *element, struct drs_flow *flow,
                   struct chassis_error *err);
};

extern const struct drs_stage_kind drs_stage_unwind, drs_stage_map, drs_stage_promote,
    drs_stage_parse_json, drs_stage_relabel, drs_stage_decoder;

#endif
