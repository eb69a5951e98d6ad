/* Functions on older versions of elements. */
#include "drasi/language/expr.h"

/* The newest version of `e` that is not newer than `ms`, or NULL. That may be `e` itself. */
static const struct drs_element *version_at(struct drs_eval *eval, const struct drs_element *e,
                                            int64_t ms)
{
    if (e->time_ms <= ms) {
        return e;
    }
    return eval->archive != NULL && e->number != 0 && drs_eval_spend(eval, 1, 0)
               ? eval->archive->find(eval->archive, eval, e->number, ms)
               : NULL;
}

static struct drs_value run_version(const struct drs_call *call)
{
    int64_t ms;
    if (!drs_moment_ms(call->args[1], &ms)) {
        return drs_eval_fail(call->eval);
    }
    const struct drs_element *version = version_at(call->eval, call->args[0].element, ms);
    return version != NULL ? drs_element_value(version) : drs_null();
}

/* With the variant, it begins with the version that held at the start of the range. */
static struct drs_value run_versions(const struct drs_call *call)
{
    struct drs_eval *eval = call->eval;
    struct drs_value *items = NULL;
    size_t count = 0;
    int64_t from_ms, to_ms;
    if (!drs_moment_ms(call->args[1], &from_ms) || !drs_moment_ms(call->args[2], &to_ms)) {
        return drs_eval_fail(eval);
    }
    const struct drs_element *e =
        from_ms <= to_ms ? version_at(eval, call->args[0].element, to_ms) : NULL;
    while (e != NULL && (e->time_ms >= from_ms || call->variant) &&
           drs_eval_spend(eval, 0, DRS_VALUE_BYTES)) {
        items = drs_grow(eval->arena, items, count, sizeof *items);
        items[count++] = drs_element_value(e);
        e = e->time_ms > from_ms ? version_at(eval, e, e->time_ms - 1) : NULL;
    }
    for (size_t i = 0; i < count / 2; i++) {
        struct drs_value newer = items[i];
        items[i] = items[count - 1 - i];
        items[count - 1 - i] = newer;
    }
    return drs_list(items, count);
}

enum {
    FLAGS = FUNCTION_PASSES | FUNCTION_GIVES_NULL | FUNCTION_READS_TIME | FUNCTION_READS_VERSIONS
};

const struct drs_function drs_version_functions[] = {
    {"drasi.getVersionByTimestamp", "ea", run_version, 0, FLAGS},
    {"drasi.getVersionsByTimeRange", "eaa", run_versions, false, FLAGS},
    {"#versions_since", "eaa", run_versions, true, FLAGS},
    {0},
};
