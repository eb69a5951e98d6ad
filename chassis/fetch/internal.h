/* libcurl's functions, and one request while it is under way. */
#ifndef CHASSIS_FETCH_INTERNAL_H
#define CHASSIS_FETCH_INTERNAL_H

#include <curl/curl.h>
#include <stdio.h>

#include "base/list.h"
#include "fetch/fetch.h"

/* clang-format off */
#define FETCH_FUNCTIONS(X)                                                                         \
    X(global_init) X(free) X(slist_append) X(slist_free_all)                                       \
    X(url) X(url_set) X(url_get) X(url_cleanup)                                                    \
    X(easy_init) X(easy_setopt) X(easy_perform) X(easy_getinfo) X(easy_nextheader)                 \
    X(easy_strerror) X(easy_reset) X(easy_cleanup)                                                 \
    X(multi_init) X(multi_setopt) X(multi_add_handle) X(multi_remove_handle) X(multi_perform)      \
    X(multi_info_read) X(multi_poll) X(multi_wakeup) X(multi_cleanup)
/* clang-format on */

extern struct fetch_curl {
#define X(name) __typeof__(curl_##name) *name;
    FETCH_FUNCTIONS(X)
#undef X
} fetch_curl;
/* Fills fetch_curl, once. */
int fetch_load(struct chassis_error *err);

struct fetch_transfer {
    struct chassis_fetch_request *request;
    CURL *easy;
    struct curl_slist *headers;
    FILE *body, *answer;
    uint64_t file_bytes;                         /* received for `answer` */
    unsigned addresses_refused, addresses_tried; /* with `public_only` */
    struct chassis_list link;
    char error[CURL_ERROR_SIZE];
};
/* `request` and `easy` are set, the rest is zero. Call end also after a failure. */
int fetch_transfer_begin(struct fetch_transfer *t, const char *user_agent);
/* Writes the request's results. */
void fetch_transfer_end(struct fetch_transfer *t, CURLcode code);

#endif
