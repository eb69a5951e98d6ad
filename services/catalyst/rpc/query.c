/* The parameters of a request. One that is ignored would give another result than was asked for. */
#include <string.h>

#include "catalyst/rpc/http.h"

static int refuse(const char *name, const char *const *known, struct chassis_error *err)
{
    struct chassis_buf names = {0};
    for (size_t i = 0; known[i] != NULL; i++) {
        chassis_buf_printf(&names, "%s%s", i != 0 ? ", " : "", known[i]);
    }
    const char *hint = strcmp(name, "group") == 0 ? "; a group is joined by gRPC or pushed to a URL"
                       : strcmp(name, "stream") == 0 ? "; the path names the stream: /events/STREAM"
                                                     : "";
    chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                      "parameter '%.64s' is not known: this request takes %s%s", name,
                      names.len != 0 ? (const char *)names.data : "none", hint);
    chassis_buf_fini(&names);
    return CHASSIS_INVALID_ARGUMENT;
}

int cat_http_check_query(const struct chassis_call *call, const char *const *known,
                         struct chassis_error *err)
{
    unsigned seen = 0;
    const char *name;
    for (size_t i = 0; (name = cat_http_query_name(call, i)) != NULL; i++) {
        unsigned k = 0;
        while (known[k] != NULL && strcmp(known[k], name) != 0) {
            k++;
        }
        if (known[k] == NULL && name[0] != '\0' && strcmp(name, "_") != 0) {
            return refuse(name, known, err);
        }
        if (known[k] != NULL && (seen & 1u << k) != 0) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "parameter '%s' is given twice; 'sql' can ask for one of "
                                     "several values",
                                     name);
        }
        seen |= 1u << k;
    }
    return 0;
}
