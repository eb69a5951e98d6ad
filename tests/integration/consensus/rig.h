/* Whole nodes on real threads, disks and sockets, in one process. */
#ifndef DRAFT_CONSENSUS_RIG_H
#define DRAFT_CONSENSUS_RIG_H

#include <stdatomic.h>

#include "test.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "consensus/options.h"
#include "consensus/peers/transport_grpc.h"
#include "lib/serve.h"
#include "lib/system.h"
#include "os/future.h"

struct rig_node {
    char directory[300], name[12], address[64];
    uint16_t port;
    struct chassis_executor *loop, *writer, *preparer, *apply;
    struct chassis_pool *workers;
    struct chassis_server *server;
    struct chassis_http *http;
    struct chassis_transport *transport;
    struct chassis_consensus *node;
    struct chassis_state_machine machine;
    struct chassis_state_machine_ops ops; /* set `version` before a start: another build */
    atomic_uint entry_version;            /* of the last command */
    atomic_int ready, leading, committed;
    char refusal[512];
    char secret[300]; /* path; the transport reads it later, on the loop */
    uint64_t store_bytes_max;
    uint32_t command_bytes_max;
    struct chassis_disk *disk;      /* NULL = the machine's */
    const uint32_t *table_versions; /* not NULL: a build with the second table */
    bool only_open;                 /* consensus is not started */
    bool failed;                    /* a fault point, while it was opened */
};
static struct {
    char root[256];
    unsigned n;
    struct rig_node nodes[3];
    char members[3][96];
    const char *member_list[3];
    uint64_t checkpoint_entries, checkpoint_bytes;
    unsigned election_ms, stall_ms; /* 0 = the default */
} rig;

static const char *const rig_tables[] = {"values", "later"};

/* "key=value" sets, "+key=value" in the second table, "-key" deletes; the result is the log index. */
static int rig_apply(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                     struct chassis_buf *ret_result)
{
    ((struct rig_node *)data)->entry_version = entry->version;
    const uint8_t *eq = memchr(entry->command.data, '=', entry->command.len);
    if (entry->command.len > 1 && entry->command.data[0] == '-') {
        int rc =
            chassis_txn_del(txn, 0, chassis_view(entry->command.data + 1, entry->command.len - 1));
        CHASSIS_ASSERT(rc == 0 || rc == CHASSIS_NOT_FOUND);
        return 0;
    }
    if (eq == NULL) {
        return CHASSIS_INVALID_ARGUMENT;
    }
    size_t key_len = (size_t)(eq - entry->command.data);
    CHASSIS_ASSERT(chassis_txn_put(txn, entry->command.data[0] == '+',
                                   chassis_view(entry->command.data, key_len),
                                   chassis_view(eq + 1, entry->command.len - key_len - 1)) == 0);
    chassis_buf_append_le64(ret_result, entry->index);
    return 0;
}
static enum chassis_frees rig_frees(void *data, struct chassis_view command)
{
    return command.data[0] == '-' ? CHASSIS_FREES_LATER : CHASSIS_FREES_NOTHING;
}
static void rig_leadership(void *data, bool leader, uint64_t term)
{
    ((struct rig_node *)data)->leading = leader;
}
static int rig_ask(void *data, uint64_t from, struct chassis_view question,
                   struct chassis_buf *ret_answer)
{
    chassis_buf_printf(ret_answer, "%s heard %.*s from %llu", ((struct rig_node *)data)->name,
                       CHASSIS_VIEW_ARG(question), (unsigned long long)from);
    return 0;
}
static const struct chassis_state_machine_ops rig_ops = {.apply = rig_apply,
                                                         .leadership = rig_leadership,
                                                         .ask = rig_ask,
                                                         .ask_node = rig_ask,
                                                         .version = 3,
                                                         .frees = rig_frees};

/* --- waiting: conditions, never a fixed time --------------------------------------------------- */

static inline bool is_ready_within(unsigned i, unsigned timeout_ms)
{
    uint64_t end = chassis_os_monotonic_ns() + timeout_ms * CHASSIS_NS_PER_MS;
    while (rig.nodes[i].ready == 0 && chassis_os_monotonic_ns() <= end) {
        poll(NULL, 0, 1);
    }
    return rig.nodes[i].ready != 0;
}

struct rig_proposal {
    atomic_bool done;
    struct chassis_proposal p;
};
static inline void rig_proposed(struct chassis_proposal *p)
{
    chassis_container_of(p, struct rig_proposal, p)->done = true;
}
static inline int rig_propose(unsigned i, const char *command, const char *id, uint64_t timeout_ms,
                              uint64_t *ret_index)
{
    struct rig_proposal *r = chassis_base_zalloc(sizeof *r);
    chassis_buf_append_str(&r->p.command, command);
    r->p.request_id = V(id);
    r->p.timeout_ns = timeout_ms * CHASSIS_NS_PER_MS;
    r->p.done = rig_proposed;
    chassis_consensus_propose(rig.nodes[i].node, &r->p);
    test_wait_until(r->done);
    int status = r->p.status;
    if (ret_index != NULL && r->p.result.len == 8) {
        *ret_index = chassis_get_le64(r->p.result.data);
    }
    if (status != 0) {
        print_message("propose '%.40s': %s\n", command, chassis_error_text(&r->p.error));
    }
    chassis_buf_fini(&r->p.result);
    free(r);
    return status;
}

static inline int propose(unsigned i, const char *command)
{
    return rig_propose(i, command, "", 0, NULL);
}

struct rig_read {
    atomic_bool done;
    struct chassis_read r;
};
static inline void rig_read_done(struct chassis_read *r)
{
    chassis_container_of(r, struct rig_read, r)->done = true;
}
/* The value after a linearizable read. Empty if the read fails or the key is missing. */
static inline const char *get(unsigned i, const char *key)
{
    struct rig_node *node = &rig.nodes[i];
    struct rig_read *r = chassis_base_zalloc(sizeof *r);
    r->r.done = rig_read_done;
    chassis_consensus_read(node->node, &r->r);
    test_wait_until(r->done);
    int status = r->r.status;
    free(r);
    if (status != 0) {
        print_message("read: %s\n", chassis_status_name(status));
        return "";
    }
    struct chassis_store *store = chassis_consensus_store_acquire(node->node);
    struct chassis_txn *txn;
    struct chassis_view v;
    assert_ok(chassis_store_begin(store, false, &txn, NULL));
    const char *value = chassis_txn_get(txn, key[0] == '+', V(key), &v) == 0 ? test_text(v) : "";
    chassis_txn_abort(txn);
    chassis_consensus_store_release(node->node, store);
    return value;
}

/* --- life -------------------------------------------------------------------------------------- */

static inline void rig_ready(int status, const char *text, void *data)
{
    struct rig_node *node = data;
    snprintf(node->refusal, sizeof node->refusal, "%s", text);
    node->ready = status == 0 ? 1 : status;
}

static inline int rig_start(unsigned i, struct chassis_error *err)
{
    struct rig_node *n = &rig.nodes[i];
    char store[340];
    n->ready = 0;
    n->leading = 0;
    assert_ok(chassis_os_thread_start("loop", &n->loop));
    assert_ok(chassis_os_thread_start("writer", &n->writer));
    assert_ok(chassis_os_thread_start("preparer", &n->preparer));
    assert_ok(chassis_os_thread_start("apply", &n->apply));
    assert_ok(chassis_os_pool_start("work", 1, &n->workers));
    snprintf(store, sizeof store, "%s/store", n->directory);
    n->machine = (struct chassis_state_machine){.ops = &n->ops,
                                                .data = n,
                                                .tables = rig_tables,
                                                .n_tables = n->table_versions != NULL ? 2 : 1,
                                                .table_versions = n->table_versions};
    struct chassis_server_options so = {.cluster_secret = V("a test's secret"),
                                        .message_bytes_max = 8 << 20}; /* as over TCP */
    struct chassis_transport_grpc_options to = {.cluster_secret_file = NULL};
    if (rig.n > 1) {
        to.cluster_secret_file = n->secret;
        struct chassis_buf value = {0};
        assert_ok(chassis_auth_secret_open(n->secret, true, &value, err));
        so.cluster_secret = chassis_buf_view(&value);
        n->transport = chassis_transport_grpc_new(&to);
        assert_ok(chassis_server_new(&so, &n->server, err));
        assert_ok(chassis_server_add(n->server, chassis_transport_grpc_service(n->transport), err));
        if (serve_grpc(n->server, n->address, &n->http, err) != 0) {
            print_message("%s\n", err->text);
            fail();
        }
        chassis_buf_fini(&value);
    }
    struct chassis_consensus_options o = {
        .name = n->name,
        .members = rig.member_list,
        .n_members = rig.n,
        .secret = V("a test's secret"),
        .directory = n->directory,
        .store_directory = store,
        .disk = n->disk != NULL ? n->disk : chassis_disk_posix(),
        .clock = chassis_clock_posix(),
        .loop = n->loop,
        .writer = n->writer,
        .preparer = n->preparer,
        .apply = n->apply,
        .worker = chassis_os_pool_executor(n->workers),
        .repository = &chassis_repository_lmdb,
        .store_bytes_max = n->store_bytes_max != 0 ? n->store_bytes_max : 1 << 30,
        .command_bytes_max = n->command_bytes_max,
        .machine = &n->machine,
        .transport = n->transport,
        .election_ms = rig.election_ms != 0 ? rig.election_ms : 300,
        .heartbeat_ms = 50,
        .stall_ms = rig.stall_ms,
        .checkpoint_entries = rig.checkpoint_entries,
        .checkpoint_bytes = rig.checkpoint_bytes,
        .trailing_entries = 8,
        .segment_bytes = 1 << 20,
        .reserve_bytes = 1 << 20,
    };
    int rc = chassis_consensus_open(&o, &n->node, err);
    n->failed = chassis_fault_disarm();
    if (rc != 0) {
        n->node = NULL;
    } else if (!n->only_open) {
        chassis_consensus_start(n->node, rig_ready, n);
    }
    return rc;
}

static inline void rig_stop(unsigned i)
{
    struct rig_node *n = &rig.nodes[i];
    if (n->loop == NULL) {
        return;
    }
    if (n->node != NULL) {
        struct chassis_future *closed = chassis_future_new();
        chassis_consensus_close(n->node, chassis_future_done, closed);
        assert_ok(chassis_future_wait_for(closed, 20000, "", NULL));
        n->node = NULL;
    }
    if (n->server != NULL) {
        serve_end(n->server, n->http, 100);
        n->server = NULL;
    }
    chassis_os_pool_stop(n->workers);
    chassis_transport_grpc_free(n->transport);
    n->transport = NULL;
    chassis_os_thread_stop(n->loop);
    chassis_os_thread_stop(n->apply);
    chassis_os_thread_stop(n->writer);
    chassis_os_thread_stop(n->preparer);
    n->loop = NULL;
}

static inline void rig_init(unsigned n)
{
    memset(&rig, 0, sizeof rig);
    char root[256];
    test_tmpdir(root);
    memcpy(rig.root, root, sizeof root);
    rig.n = n;
    rig.checkpoint_entries = 100000;
    for (unsigned i = 0; i < n; i++) {
        struct rig_node *node = &rig.nodes[i];
        node->ops = rig_ops;
        snprintf(node->secret, sizeof node->secret, "%s/secret", root);
        node->port = test_free_port();
        snprintf(node->name, sizeof node->name, "n%u", i + 1);
        snprintf(node->address, sizeof node->address, "127.0.0.1:%u", node->port);
        snprintf(node->directory, sizeof node->directory, "%.250s/n%u", root, i + 1);
        snprintf(rig.members[i], sizeof rig.members[i], "n%u@127.0.0.1:%u", i + 1, node->port);
        rig.member_list[i] = rig.members[i];
    }
}

static inline int rig_fini(void **state)
{
    for (unsigned i = 0; i < rig.n; i++) {
        rig_stop(i);
    }
    test_rmtree(rig.root);
    return 0;
}

static inline void start_one(unsigned i)
{
    struct chassis_error err = {0};
    if (rig_start(i, &err) != 0) {
        fail_msg("%s", err.text);
    }
}

static inline void wait_ready(unsigned i)
{
    assert_true(is_ready_within(i, 20000));
    assert_int_equal(rig.nodes[i].ready, 1);
}

static inline void start_all(void)
{
    for (unsigned i = 0; i < rig.n; i++) {
        start_one(i);
    }
    for (unsigned i = 0; i < rig.n; i++) {
        wait_ready(i);
    }
}

static inline void start_cluster(unsigned n)
{
    rig_init(n);
    start_all();
}

/* -1 unless exactly one node leads. */
static inline int only_leader(void)
{
    int found = -1, leaders = 0;
    for (unsigned i = 0; i < rig.n; i++) {
        if (rig.nodes[i].node != NULL && rig.nodes[i].leading != 0) {
            found = (int)i;
            leaders++;
        }
    }
    return leaders == 1 ? found : -1;
}

static inline unsigned leader(void)
{
    int found = -1;
    test_wait_until((found = only_leader()) >= 0);
    return (unsigned)found;
}

static inline struct chassis_consensus_status status_of(unsigned i)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(rig.nodes[i].node, &status);
    return status;
}

static inline void on_checkpoint(int status, uint64_t index, void *future)
{
    chassis_future_complete(status, "", future);
}

static inline void checkpoint(unsigned i)
{
    struct chassis_future *written = chassis_future_new();
    chassis_consensus_checkpoint(rig.nodes[i].node, on_checkpoint, written);
    assert_ok(chassis_future_wait_for(written, 20000, "", NULL));
}

/* A path in the node's directory. */
static inline const char *path_in(unsigned i, const char *name)
{
    return test_printf("%s/%s", rig.nodes[i].directory, name);
}

static inline int set_large(unsigned node, const char *key, size_t len)
{
    char *command = chassis_base_alloc(len + 1);
    int n = snprintf(command, len, "%s=", key);
    memset(command + n, 'x', len - (size_t)n);
    command[len] = '\0';
    int rc = rig_propose(node, command, "", 60000, NULL); /* many queue up under TSan */
    free(command);
    return rc;
}

#define TEST(f) cmocka_unit_test_teardown(f, rig_fini)

#endif
