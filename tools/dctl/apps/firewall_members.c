/* The addresses that the firewall admits, and that programs trust as proxies: see firewall.h. */
#include <arpa/inet.h>
#include <netdb.h>

#include "apps.h"
#include "firewall.h"
#include "member/member.h"

#define MEMBERS APP_STORE "/member-addresses" /* lines of "ADDRESS HOST" */

enum { STATUS_MS = 5000 };

static bool is_address(const char *text)
{
    struct in6_addr bytes;
    return inet_pton(AF_INET, text, &bytes) == 1 || inet_pton(AF_INET6, text, &bytes) == 1;
}

/* Reads the stored addresses of one host, or with NULL of all. */
static struct host_words read_addresses(struct dctl *d, const char *host)
{
    struct host_words addresses = {0};
    const char *text = host_read(d, MEMBERS, NULL);
    for (char *rest = DEPLOY_TEXT(d, "%s", text != NULL ? text : ""); rest != NULL;) {
        char *name = strsep(&rest, "\r\n");
        const char *address = strsep(&name, " ");
        if (name != NULL && is_address(address) && (host == NULL || strcmp(name, host) == 0)) {
            host_words_add_once(d, &addresses, address);
        }
    }
    return addresses;
}

struct host_words app_members_read(struct dctl *d)
{
    return read_addresses(d, NULL);
}

/* A host keeps its stored addresses while DNS fails. */
static struct host_words resolve_host(struct dctl *d, const char *host)
{
    struct host_words addresses = {0};
    struct addrinfo *found;
    int rc = getaddrinfo(host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
    if (rc != 0) {
        dctl_printf(d->err, "dctl: warning: cannot resolve '%s': %s\n", host, gai_strerror(rc));
        return read_addresses(d, host);
    }
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        char text[NI_MAXHOST];
        if (getnameinfo(a->ai_addr, a->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) ==
            0) {
            host_words_add_once(d, &addresses,
                                chassis_arena_strndup(&d->arena, text, strcspn(text, "%")));
        }
    }
    freeaddrinfo(found);
    host_words_sort(&addresses);
    return addresses;
}

static int fetch_hosts(struct dctl *d, struct host_words *hosts, struct chassis_error *err)
{
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    const struct chassis_call_options options = {.timeout_ms = STATUS_MS, .idempotent = true};
    machine_cluster *cluster;
    if (machine_call_as(d, NULL, err) != 0 ||
        DCTL_CALL(d, cluster_status, &options, &req, &cluster, err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < cluster->n_nodes; i++) {
        host_words_add_once(d, hosts, machine_host_of(d, cluster->nodes[i]->address));
        host_words_add_once(d, hosts, machine_host_of(d, cluster->nodes[i]->peer_address));
    }
    if (hosts->n == 0) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "Blueprint knows none yet");
    }
    host_words_sort(hosts);
    return 0;
}

int app_members_update(struct dctl *d, struct chassis_error *err)
{
    struct host_words hosts = {0};
    if (machine_env_get(d, "DRAFT_RAFT_NODE_ID") == NULL) {
        return 0; /* it is no member of a platform */
    }
    if (fetch_hosts(d, &hosts, err) != 0) {
        return chassis_error_wrap(err, "read the members for the firewall");
    }
    const char *text = "", *stored = host_read(d, MEMBERS, NULL);
    for (size_t i = 0; i < hosts.n; i++) {
        const struct host_words addresses = resolve_host(d, hosts.items[i]);
        for (size_t k = 0; k < addresses.n; k++) {
            text = DEPLOY_TEXT(d, "%s%s %s\n", text, addresses.items[k], hosts.items[i]);
        }
    }
    if (stored != NULL && strcmp(stored, text) == 0) {
        return 0;
    }
    return host_write(MEMBERS, chassis_view_str(text), 0644, false, err);
}
