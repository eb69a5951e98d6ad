#include "controller.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>

#include <chassis/metrics.h>

#include "loop/port.h"
#include "rpc/access/guard.h"

enum { IDLE_MS = 10000, ZONE_MAX = 128 };

CONFIG_TABLE(bp_dns_config, bp_dns_options, BP_DNS_KEYS);

/* One query, in one read transaction. */
struct reading {
    struct bp_dns *dns;
    struct dns_response response;
    struct chassis_consensus_status status;
    struct chassis_txn *txn;
    struct chassis_arena arena;
    dns_instance_cb cb;
    void *cb_data;
};

static int report_process(const struct bp_sd_process *process, void *data)
{
    const struct reading *r = data;
    const struct access_need need = {ACCESS_FIND_SERVICES, .name = process->name};
    if (r->dns->options.server != NULL &&
        !access_guard_shows_anyone(r->dns->options.server, &need)) {
        return 0;
    }
    r->cb(&(struct dns_instance){process->name, process->pid, process->details.address,
                                 process->details.http_address, bp_sd_is_healthy(process)},
          r->cb_data);
    return 0;
}

/* The name of a member may be any text, but that of an instance is one label. */
static const char *label_of(const struct chassis_consensus_member *m, struct chassis_arena *arena)
{
    return dns_name_is_valid(m->name) && strchr(m->name, '.') == NULL
               ? m->name
               : chassis_arena_printf(arena, "_%llu", (unsigned long long)m->id);
}

/* Blueprint is not in its own registry. */
static void report_members(struct reading *r)
{
    for (unsigned i = 0; i < r->status.n_members; i++) {
        const struct chassis_consensus_member *m = &r->status.members[i];
        if (m->learner || m->removing) {
            continue;
        }
        r->cb(&(struct dns_instance){.service = chassis_view_str("blueprint"),
                                     .id = chassis_view_str(label_of(m, &r->arena)),
                                     .grpc_address = chassis_view_str(m->service),
                                     .healthy = m->connected || m->id == r->status.id},
              r->cb_data);
    }
}

static int each_instance(const char *service, dns_instance_cb cb, void *cb_data, void *data)
{
    struct reading *r = data;
    const struct bp_sd_filter filter = {BP_SD_FILTER_DOMAIN, chassis_view_str(service)};
    r->cb = cb;
    r->cb_data = cb_data;
    if (strcmp(service, "blueprint") == 0) {
        report_members(r);
    }
    return bp_lookup_each(&r->dns->sd->lookup, r->txn, &filter, chassis_view(NULL, 0), &r->arena,
                          report_process, r, NULL);
}

/* Returns the code of the response. */
static int read_zone(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct reading *r = data;
    const struct chassis_consensus_member *self = replica_member(&r->status, r->status.id);
    uint64_t revision = 0;
    if (replica_store_counter(txn, &bp_meta, REPLICA_COUNTER_REVISION, &revision, err) != 0 ||
        revision == 0) {
        return DNS_SERVFAIL; /* an empty node must not deny the names that the others have */
    }
    r->txn = txn;
    const struct dns_zone zone = {.name = r->dns->zone,
                                  .serial = (uint32_t)revision,
                                  .own_address = self != NULL ? self->service : "",
                                  .random = &r->dns->random,
                                  .each = each_instance,
                                  .data = r};
    return (int)dns_zone_answer(&zone, &r->response);
}

static void answer(struct chassis_view request, bool tcp, struct chassis_buf *out, void *data)
{
    struct bp_dns *dns = data;
    struct chassis_consensus *consensus = dns->sd->options.consensus;
    struct dns_query query;
    if (!dns_query_read(request, &query)) {
        return;
    }
    struct reading r = {.dns = dns};
    enum dns_code code = query.code;
    dns_response_begin(&r.response, &query, tcp, (uint32_t)(dns->options.ttl_ms / 1000), out);
    if (code == DNS_NOERROR) {
        chassis_consensus_status(consensus, &r.status);
        chassis_arena_init(&r.arena, NULL, 0, 0);
        int rc = replica_store_read(consensus, read_zone, &r, NULL);
        chassis_arena_fini(&r.arena);
        code = rc >= 0 ? (enum dns_code)rc : DNS_SERVFAIL;
    }
    dns_response_end(&r.response, code);
    chassis_counter_add(dns->responses[code], 1);
}

/* ---- start and stop ---- */

static int take_zone(struct bp_dns *dns, struct chassis_error *err)
{
    const char *zone = dns->options.zone != NULL ? dns->options.zone : "";
    size_t len = strlen(zone);
    len -= len != 0 && zone[len - 1] == '.';
    for (size_t i = 0; i < len && len <= ZONE_MAX; i++) {
        dns->zone[i] = (char)tolower((unsigned char)zone[i]);
    }
    if (!dns_name_is_valid(dns->zone)) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "blueprint.dns.zone: '%.200s' is not a domain of up to %d letters, "
            "digits, '-' and '.'",
            zone, ZONE_MAX);
    }
    return 0;
}

int bp_dns_validate(const struct bp_dns_options *options, struct chassis_error *err)
{
    struct bp_dns dns = {.options = *options};
    struct in6_addr bytes;
    char host[INET6_ADDRSTRLEN + 1]; /* without the interface of a link-local address */
    snprintf(host, sizeof host, "%.*s", (int)strcspn(options->address, "%"), options->address);
    if (strcmp(host, "localhost") != 0 && inet_pton(AF_INET, host, &bytes) != 1 &&
        inet_pton(AF_INET6, host, &bytes) != 1) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "blueprint.dns.address: '%s' is not an IP address",
                                 options->address);
    }
    return take_zone(&dns, err);
}

static void make_counters(struct bp_dns *dns)
{
    static const char *const names[DNS_BADVERS + 1] = {"NOERROR",
                                                       "FORMERR",
                                                       "SERVFAIL",
                                                       "NXDOMAIN",
                                                       "NOTIMP",
                                                       "REFUSED",
                                                       [DNS_BADVERS] = "BADVERS"};
    for (size_t code = 0; code <= DNS_BADVERS; code++) {
        if (names[code] != NULL) {
            dns->responses[code] =
                chassis_counter("blueprint_dns_responses_total", "Responses of the DNS port.",
                                &(struct chassis_label){"code", names[code]}, 1);
        }
    }
}

struct opening {
    struct bp_dns *dns;
    struct chassis_error *err;
};

static int open_port(void *data)
{
    const struct opening *o = data;
    const struct chassis_port_options options = {.host = o->dns->options.address,
                                                 .port = (uint16_t)o->dns->options.port,
                                                 .idle_ms = IDLE_MS,
                                                 .answer = answer,
                                                 .data = o->dns};
    return chassis_port_open(o->dns->loop, &options, &o->dns->port, o->err);
}

static int close_port(void *port)
{
    chassis_port_close(port);
    return 0;
}

int bp_dns_start(struct bp_dns *dns, const struct bp_dns_options *options, struct bp_sd *sd,
                 struct chassis_error *err)
{
    if (options->port == 0) {
        return 0;
    }
    uint64_t seed;
    chassis_base_random_bytes(&seed, sizeof seed);
    chassis_prng_init(&dns->random, seed);
    dns->options = *options;
    dns->sd = sd;
    make_counters(dns);
    int rc = take_zone(dns, err);
    rc = rc == 0 ? chassis_loop_start("dns", &dns->loop, err) : rc;
    if (rc == 0 && chassis_loop_call(dns->loop, open_port, &(struct opening){dns, err}) != 0) {
        bp_dns_stop(dns);
        rc = chassis_error_wrap(err, "blueprint.dns");
    }
    return rc;
}

void bp_dns_stop(struct bp_dns *dns)
{
    if (dns->port != NULL) {
        chassis_loop_call(dns->loop, close_port, dns->port);
    }
    chassis_loop_stop(dns->loop);
    dns->port = NULL;
    dns->loop = NULL;
}
