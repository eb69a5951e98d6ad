/* dctl cluster add, remove, promote, update. */
#include <inttypes.h>
#include <string.h>

#include "auth/auth.h"
#include "base/host_port.h"
#include "base/prng.h"
#include "cluster.h"
#include "config/join_file.h"
#include "cli/connect.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "cli/value.h"

typedef Draft__Cluster__V1__Member member;

enum { CHANGE_MS = 25000, TTL_MS = 24 * 3600 * 1000 }; /* a node gives up on a change after 20 s */

/* Cuts "name@host:port". False if there is no name. The server judges the address. */
static bool split(struct dctl *d, const char *text, char **ret_name, char **ret_address)
{
    char *name = chassis_arena_strdup(&d->arena, text), *at = strchr(name, '@');
    if (at == NULL || at == name) {
        return false;
    }
    *at = '\0';
    *ret_name = name;
    *ret_address = at + 1;
    return true;
}

static struct dctl_node *describe(struct dctl *d, uint64_t id, const char *name)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_u64(&d->arena, map, "number", id);
    dctl_add_text(&d->arena, map, "name", name);
    return map;
}

static void print_join_file(struct dctl *d, const Draft__Cluster__V1__AddRequest *req,
                            const Draft__Cluster__V1__AddResponse *res, struct join_file *file)
{
    struct join_service *service = &file->services[file->n_services++];
    struct host_port address = {0};
    struct chassis_buf text = {0};
    (void)host_port_parse(req->peer_address, &address);
    file->name = req->name;
    file->address = address.host;
    file->expires_s = res->expires;
    *service =
        (struct join_service){.name = res->service, .cluster = res->cluster_id, .member = res->id};
    for (size_t i = 0; i < res->n_members && service->n_ask < JOIN_ASK_MAX; i++) {
        if (!res->members[i]->learner) {
            service->ask[service->n_ask++] = res->members[i]->address;
        }
    }
    join_file_print(file, &text);
    dctl_printf(d->out, "%s", (const char *)text.data);
    chassis_buf_fini(&text);
    file->address = NULL;
}

static int cmd_add(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Cluster__V1__AddRequest req = DRAFT__CLUSTER__V1__ADD_REQUEST__INIT;
    Draft__Cluster__V1__AddResponse *res;
    struct chassis_call_options options = dctl_call_options(d, CHANGE_MS);
    struct join_file file = {0};
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    uint64_t ttl_s = dctl_duration_ms(d, "ttl", TTL_MS) / 1000;
    if (!split(d, argv[0], &req.name, &req.peer_address)) {
        return dctl_usage(d, "'%s' must be NAME@HOST:PORT", argv[0]);
    }
    if (ttl_s == 0 || ttl_s > UINT32_MAX) {
        return dctl_usage(d, "--ttl must be from 1s to 49710d");
    }
    chassis_base_random_bytes(file.token, sizeof file.token);
    chassis_auth_sha256(chassis_view(file.token, sizeof file.token), hash);
    req.token_sha256 = (ProtobufCBinaryData){sizeof hash, hash};
    req.learner = dctl_flag(d, "learner");
    req.ttl_seconds = (uint32_t)ttl_s;
    if (dctl_cluster_choose_node(d, err) != 0 ||
        DCTL_CALL(d, cluster_add, &options, &req, &res, err) != 0) {
        return err->code;
    }
    print_join_file(d, &req, res, &file);
    dctl_printf(d->err,
                "member %" PRIu64 " '%s' was added; copy the file there and run within %s:\n"
                "    %s --join %s.join --raft.node-id=%s\n",
                res->id, req.name, dctl_field_or(d, "ttl", "24h"), res->service, req.name,
                req.name);
    return 0;
}

/* How many more voters may fail. */
static const char *outlook(struct dctl *d, member *const *members, size_t n)
{
    unsigned voters = 0;
    for (size_t i = 0; i < n; i++) {
        voters += !members[i]->learner;
    }
    return voters == 1   ? "1 voter is left"
           : voters == 2 ? "2 voters are left, and both are needed"
                         : chassis_arena_printf(&d->arena, "%u voters are left, and %u may fail",
                                                voters, (voters - 1) / 2);
}

static int cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Cluster__V1__RemoveRequest req = DRAFT__CLUSTER__V1__REMOVE_REQUEST__INIT;
    Draft__Cluster__V1__RemoveResponse *res;
    struct chassis_call_options options = dctl_call_options(d, CHANGE_MS);
    req.name = argv[0];
    if (dctl_cluster_choose_node(d, err) != 0 ||
        DCTL_CALL(d, cluster_remove, &options, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = describe(d, res->id, res->name);
    dctl_add_text(&d->arena, map, "new_leader", res->new_leader);
    if (res->new_leader[0] != '\0' && d->format == DCTL_TABLE) {
        dctl_printf(d->out, "leadership went to %s\n", res->new_leader);
    }
    return dctl_print_or(d, map, "member %" PRIu64 " '%s' was removed; %s\n", res->id, res->name,
                         outlook(d, res->members, res->n_members));
}

static int cmd_promote(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Cluster__V1__PromoteRequest req = DRAFT__CLUSTER__V1__PROMOTE_REQUEST__INIT;
    Draft__Cluster__V1__PromoteResponse *res;
    struct chassis_call_options options = dctl_call_options(d, CHANGE_MS);
    req.name = argv[0];
    if (dctl_cluster_choose_node(d, err) != 0 ||
        DCTL_CALL(d, cluster_promote, &options, &req, &res, err) != 0) {
        return err->code;
    }
    return dctl_print_or(d, describe(d, res->id, req.name), "member %" PRIu64 " '%s' votes now\n",
                         res->id, req.name);
}

static int cmd_update(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Cluster__V1__UpdateRequest req = DRAFT__CLUSTER__V1__UPDATE_REQUEST__INIT;
    Draft__Cluster__V1__UpdateResponse *res;
    struct chassis_call_options options = dctl_call_options(d, CHANGE_MS);
    if (!split(d, argv[0], &req.name, &req.peer_address)) {
        return dctl_usage(d, "'%s' must be NAME@HOST:PORT", argv[0]);
    }
    if (dctl_cluster_choose_node(d, err) != 0 ||
        DCTL_CALL(d, cluster_update, &options, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = describe(d, res->id, req.name);
    dctl_add_text(&d->arena, map, "address", req.peer_address);
    return dctl_print_or(d, map, "member %" PRIu64 " '%s' is at %s now\n", res->id, req.name,
                         req.peer_address);
}

/* clang-format off */
static const struct dctl_option options[] = {DCTL_CLUSTER_SERVICE_OPTION, {0}};
static const struct dctl_option add_options[] = {
    DCTL_CLUSTER_SERVICE_OPTION,
    {"learner", 0, DCTL_FLAG, NULL, "It stays a learner until `dctl cluster promote`.", NULL, false},
    {"ttl", 0, DCTL_DURATION, "TIME", "How long the join file is valid; default 24h.", NULL, false},
    {0},
};

const struct dctl_command dctl_cluster_members_commands[] = {
    {"cluster add", "NAME@HOST:PORT", "Add a member, and print its join file.",
     "Give the file to `blueprint --join FILE` on the new node. Keep it secret: it is good for the\n"
     "cluster secret. The node votes when it has caught up. For a member that has not started, the\n"
     "command prints a new file, and the old one stops working.",
     1, 1, add_options, cmd_add},
    {"cluster remove", "NODE", "Remove a member.",
     "A leader hands over first. The node ends when it learns of its removal.", 1, 1, options, cmd_remove},
    {"cluster promote", "NODE", "Make a learner a voter.", NULL, 1, 1, options, cmd_promote},
    {"cluster update", "NAME@HOST:PORT", "Give a member another address.", NULL, 1, 1, options, cmd_update},
    {0},
};
/* clang-format on */
