#include "runtime/origin.h"

#include "http/origin.h"

int chassis_runtime_check_origin(const struct chassis_settings *settings, struct chassis_call *call,
                                 struct chassis_error *err)
{
    const char *origin = chassis_call_metadata(call, "origin");
    if (origin == NULL || strncmp(chassis_call_method(call)->path, "GET ", 4) == 0) {
        return 0;
    }
    return http_check_call_origin(
        call, (struct http_origins){.items = settings->origins.items, .n = settings->origins.n},
        err);
}
