/* Blocking requests that keep their connections, and that another thread can end at once. */
#include "fetch/internal.h"

#include <stdlib.h>

#include "base/assert.h"

enum { POLL_MS = 60000, CONNECTIONS_KEPT = 8 };

struct chassis_fetch_handle {
    CURLM *multi; /* has the connections */
    CURL *easy;
};

int chassis_fetch_handle_new(struct chassis_fetch_handle **ret_handle, struct chassis_error *err)
{
    int rc = fetch_load(err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_fetch_handle *h = chassis_base_zalloc(sizeof *h);
    h->multi = fetch_curl.multi_init();
    h->easy = fetch_curl.easy_init();
    CHASSIS_ASSERT(h->multi != NULL && h->easy != NULL);
    fetch_curl.multi_setopt(h->multi, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_KEPT);
    *ret_handle = h;
    return 0;
}

void chassis_fetch_handle_free(struct chassis_fetch_handle *h)
{
    if (h != NULL) {
        fetch_curl.easy_cleanup(h->easy);
        fetch_curl.multi_cleanup(h->multi);
        free(h);
    }
}

static CURLcode perform(struct chassis_fetch_handle *h, const struct chassis_fetch_request *request)
{
    while (!atomic_load(&request->cancelled)) {
        int running, left;
        if (fetch_curl.multi_perform(h->multi, &running) != CURLM_OK) {
            return CURLE_FAILED_INIT;
        }
        const CURLMsg *m = fetch_curl.multi_info_read(h->multi, &left);
        if (m != NULL && m->msg == CURLMSG_DONE) {
            return m->data.result;
        }
        fetch_curl.multi_poll(h->multi, NULL, 0, POLL_MS, NULL);
    }
    return CURLE_ABORTED_BY_CALLBACK;
}

int chassis_fetch_handle_run(struct chassis_fetch_handle *h, struct chassis_fetch_request *request)
{
    struct fetch_transfer t = {.request = request, .easy = h->easy};
    CURLcode code = CURLE_FAILED_INIT;
    if (fetch_transfer_begin(&t, "draft") == 0 &&
        fetch_curl.multi_add_handle(h->multi, h->easy) == CURLM_OK) {
        code = perform(h, request);
        fetch_curl.multi_remove_handle(h->multi, h->easy);
    }
    fetch_transfer_end(&t, code);
    fetch_curl.easy_reset(h->easy);
    return request->error.code;
}

void chassis_fetch_handle_cancel(struct chassis_fetch_handle *h,
                                 struct chassis_fetch_request *request)
{
    atomic_store(&request->cancelled, true);
    fetch_curl.multi_wakeup(h->multi);
}
