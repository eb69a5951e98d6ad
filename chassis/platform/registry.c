/* Opening and closing the client of Blueprint. */
#include "platform/registry_impl.h"

static const char *copy(struct chassis_registry *r, const char *text)
{
    return text != NULL ? chassis_arena_strdup(&r->arena, text) : NULL;
}

static void registry_free(struct chassis_registry *r)
{
    for (unsigned i = 0; i < r->n_nodes; i++) {
        chassis_client_free(r->nodes[i].client);
    }
    chassis_arena_fini(&r->arena);
    chassis_buf_fini(&r->token);
    pthread_cond_destroy(&r->changed);
    pthread_mutex_destroy(&r->mutex);
    free(r);
}

int chassis_registry_open(const struct chassis_registry_options *options,
                          struct chassis_registry **ret_registry, struct chassis_error *err)
{
    struct chassis_registry *r = chassis_base_zalloc(sizeof *r);
    const struct chassis_tls_files *tls = options->tls;
    r->loop = options->loop;
    r->log = chassis_log_module("registry");
    r->options = *options;
    r->options.backoff_min_ms = options->backoff_min_ms != 0 ? options->backoff_min_ms : 100;
    r->options.backoff_max_ms = options->backoff_max_ms != 0 ? options->backoff_max_ms : 10000;
    r->options.call_timeout_ms = options->call_timeout_ms != 0 ? options->call_timeout_ms : 3000;
    chassis_arena_init(&r->arena, NULL, 0, 0);
    pthread_mutex_init(&r->mutex, NULL);
    pthread_cond_init(&r->changed, NULL);
    resolver_init(r);
    r->registered = chassis_gauge("chassis_registry_registered",
                                  "1 while Blueprint answers our reports.", NULL, 0);
    r->reconnects = chassis_counter("chassis_registry_reconnects_total",
                                    "Times the way to Blueprint had to be found anew.", NULL, 0);
    r->options.ca = copy(r, options->ca);
    if (tls != NULL) {
        r->tls = (struct chassis_tls_files){copy(r, tls->ca), copy(r, tls->certificate),
                                            copy(r, tls->key), copy(r, tls->server_name)};
        r->options.tls = &r->tls;
    }
    int rc = nodes_init(r, err);
    rc = rc == 0 ? nodes_watch(r, err) : rc;
    if (rc != 0) {
        registry_free(r);
        return rc;
    }
    CHASSIS_ASSERT(options->interval_ms != 0);
    *ret_registry = r;
    return 0;
}

static void close_on_loop(void *data)
{
    member_stop(data);
    resolver_fini(data);
}

void chassis_registry_close(struct chassis_registry *r, uint64_t wait_ms)
{
    if (r == NULL) {
        return;
    }
    chassis_registry_wait_left(r, wait_ms);
    pthread_mutex_lock(&r->mutex);
    r->closing = true;
    pthread_mutex_unlock(&r->mutex);
    chassis_client_free(r->cluster); /* its last news reach the loop before the next call */
    chassis_os_call(r->loop, close_on_loop, r);
    registry_free(r);
}

struct chassis_resolver *chassis_registry_resolver(struct chassis_registry *r)
{
    return &r->resolver;
}

void chassis_registry_status(struct chassis_registry *r, struct chassis_registry_status *ret_status)
{
    pthread_mutex_lock(&r->mutex);
    *ret_status = r->status;
    pthread_mutex_unlock(&r->mutex);
}
