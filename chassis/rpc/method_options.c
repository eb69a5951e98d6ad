#include "rpc/method_options.h"

#include <string.h>

static const struct chassis_method_options *row_of(const struct chassis_service *service,
                                                   const char *method)
{
    const struct chassis_method_options *o = service->options;
    while (o != NULL && o->method != NULL && strcmp(o->method, method) != 0) {
        o++;
    }
    return o != NULL && o->method != NULL ? o : NULL;
}

/* Of several rows "*" the last one counts. */
static const struct chassis_method_options *default_row(const struct chassis_service *service)
{
    const struct chassis_method_options *all = NULL;
    for (const struct chassis_method_options *o = service->options; o != NULL && o->method != NULL;
         o++) {
        all = strcmp(o->method, "*") == 0 ? o : all;
    }
    return all;
}

static void inherit(struct chassis_method_options *row, const struct chassis_method_options *all)
{
#define INHERIT(option) (row->option = row->option ? row->option : all->option)
    if (!row->is_public) {
        INHERIT(access);
        INHERIT(scope);
    }
    if (!row->never_blocks) { /* it stands for a value of runs_on */
        INHERIT(runs_on);
    }
    INHERIT(never_blocks);
    INHERIT(idempotent);
    INHERIT(encoded);
    INHERIT(rare);
    INHERIT(request_bytes_max);
    INHERIT(state_bytes);
    INHERIT(prepare);
    INHERIT(prepare_each);
    INHERIT(read_ahead);
    INHERIT(timeout_ms);
    INHERIT(never_shed);
    INHERIT(allows_fibers);
#undef INHERIT
}

const struct chassis_method_options *rpc_options_of(const struct chassis_service *service,
                                                    const char *method,
                                                    struct chassis_method_options *ret_row)
{
    const struct chassis_method_options *own = row_of(service, method), *all = default_row(service);
    const struct chassis_method_options *row = own != NULL ? own : all;
    if (row == NULL) {
        return NULL;
    }
    *ret_row = *row;
    if (ret_row->inherit && all != NULL) {
        inherit(ret_row, all);
    }
    return ret_row;
}

static bool has_guard(const struct chassis_method_options *row)
{
    return row->access != CHASSIS_ACCESS_PUBLIC || row->scope != NULL;
}

/* A row with a class or a scope of its own has said who may call. */
void rpc_options_unguarded(const struct chassis_service *service, struct chassis_buf *out)
{
    const struct chassis_method_options *all = default_row(service);
    for (size_t i = 0; all != NULL && i < service->type->n_methods; i++) {
        const struct chassis_method *method = service->type->methods[i].method;
        const struct chassis_method_options *own = row_of(service, method->name);
        if (own != NULL && has_guard(all) && !has_guard(own) && !own->inherit && !own->is_public) {
            chassis_buf_printf(out, "%s%s", out->len != 0 ? ", " : "", method->path + 1);
        }
    }
}
