/* chassis_with_extension: one agent for each extension, on one client of Draco. */
#include "auth/token_file.h"
#include "config/keys.h"
#include "extension/agent.h"
#include "os/future.h"
#include "rpc/client/cluster.h"
#include "rpc/client/failover.h"
#include "runtime/drain.h"
#include "runtime/internal.h"

enum { EXTENSIONS_MAX = 32 };

#define EXTENSION_KEYS(KEY)                                                                        \
    KEY(address, STRING, "draco.address", NULL,                                                    \
        "Where Draco listens, as host:port[,…]; default: the service registered as draco, or "   \
        "127.0.0.1:2230 without service.entrypoint.")                                              \
    KEY(token_file, STRING, "draco.token-file", NULL,                                              \
        "File with the agent token; read again when it changes.")                                  \
    KEY(shares, LIST, "draco.shares", NULL,                                                        \
        "Where SMB shares are, each as //SERVER/SHARE=DIRECTORY; CIFS mounts are found without "   \
        "it.")

struct runtime_extensions {
    CONFIG_FIELDS(EXTENSION_KEYS)
    struct chassis *chassis;
    struct chassis_extension items[EXTENSIONS_MAX];
    struct chassis_agent *agents[EXTENSIONS_MAX];
    struct chassis_client *client;
    unsigned n, n_open;
    bool closing;
    struct chassis_token_file *token;
    struct chassis_error *err; /* of the boot */
    struct chassis_future *closed;
};
CONFIG_TABLE(runtime_extension_keys, runtime_extensions, EXTENSION_KEYS);

static int open_client(struct chassis *c, struct runtime_extensions *x, struct chassis_error *err)
{
    const char *address = x->address != NULL    ? x->address
                          : c->registry != NULL ? "draco"
                                                : "127.0.0.1:2230";
    if (x->token_file != NULL && chassis_token_file_open(x->token_file, &x->token, err) != 0) {
        return chassis_error_wrap(err, "draco.token-file");
    }
    struct chassis_buf target = {0};
    chassis_buf_printf(&target, "%s%s", strchr(address, ':') == NULL ? "draft:///" : "", address);
    struct chassis_client_options options = {
        .target = (const char *)target.data,
        .target_key = "draco.address",
        .keepalive_ms = RPC_KEEPALIVE_SHORT_MS,
        .tls = c->tls,
        .ca = c->tls_files.ca,
        .resolver = c->resolver,
        .executor = chassis_loop(c),
        .token_now = x->token != NULL ? chassis_token_file_now : c->token_now,
        .token_data = x->token != NULL ? (void *)x->token : c->registry,
    };
    int rc = chassis_client_new(&options, &x->client, err);
    chassis_buf_fini(&target);
    if (rc == 0) {
        rpc_client_watch_cluster(x->client, &(struct rpc_cluster_options){.service = "draco"});
    }
    return rc;
}

static int start(void *data)
{
    struct chassis *c = data;
    struct runtime_extensions *x = c->extensions;
    struct chassis_error *err = x->err;
    struct chassis_shares shares = {x->shares.items, x->shares.n};
    int rc = chassis_shares_check(shares, err) != 0 ? chassis_error_wrap(err, "draco.shares")
                                                    : open_client(c, x, err);
    struct chassis_agent_options options = {
        .executor = chassis_loop(c), .tls = c->tls_files, .shares = shares, .client = x->client};
    while (rc == 0 && x->n_open < x->n) {
        options.extension = x->items[x->n_open];
        rc = chassis_agent_open(&options, &x->agents[x->n_open], err);
        x->n_open += rc == 0;
    }
    return rc;
}

static enum chassis_check_state check(void *data, struct chassis_buf *ret_why)
{
    const struct runtime_extensions *x = data;
    for (unsigned i = 0; !x->closing && i < x->n_open; i++) {
        const char *refusal = chassis_agent_refusal(x->agents[i]);
        if (refusal != NULL) {
            chassis_buf_printf(ret_why, "Draco denies this process the jobs of '%s': %s",
                               x->items[i].name, refusal);
            return CHASSIS_CHECK_DEGRADED;
        }
        if (!chassis_agent_is_well(x->agents[i])) {
            chassis_buf_printf(ret_why, "jobs of '%s' cannot begin here: the log says why",
                               x->items[i].name);
            return CHASSIS_CHECK_DEGRADED;
        }
    }
    return CHASSIS_CHECK_OK;
}

static void agent_closed(void *data)
{
    struct runtime_extensions *x = data;
    if (--x->n_open == 0) {
        chassis_future_done(x->closed);
    }
}

static void close_agents(void *data)
{
    struct runtime_extensions *x = data;
    unsigned n = x->n_open++; /* this function counts as one */
    x->closing = true;
    for (unsigned i = 0; i < n; i++) {
        chassis_agent_close(x->agents[i], chassis_runtime_work_grace_ms(x->chassis), agent_closed,
                            x);
    }
    agent_closed(x);
}

static void unstage(struct chassis *c)
{
    c->extensions->closed = chassis_future_new();
    chassis_os_post_call(chassis_loop(c), close_agents, c->extensions);
    chassis_future_wait(c->extensions->closed);
    chassis_client_free(c->extensions->client);
    chassis_token_file_close(c->extensions->token);
}

static int stage(struct chassis *c, struct chassis_error *err)
{
    c->extensions->err = err;
    int rc = chassis_loop_call(c->loop, start, c);
    if (rc != 0) {
        unstage(c);
    }
    return rc;
}

void chassis_with_extension(struct chassis *c, const struct chassis_extension *extension)
{
    if (c->extensions == NULL) {
        c->extensions = chassis_base_zalloc(sizeof *c->extensions);
        c->extensions->chassis = c;
        c->start_agents = stage;
        c->stop_agents = unstage;
        chassis_with_config(c, runtime_extension_keys, c->extensions);
        chassis_with_check(c, "agents", check, c->extensions);
    }
    CHASSIS_ASSERT(c->extensions->n < EXTENSIONS_MAX && extension->name != NULL &&
                   extension->run != NULL);
    c->extensions->items[c->extensions->n++] = *extension;
}
