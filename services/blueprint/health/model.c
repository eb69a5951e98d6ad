#include "model.h"

#include <stdio.h>

#include "../service_discovery/model.h"
#include "base/amount.h"
#include "base/hash.h"

enum { FAILURES = 3, SUCCESSES = 2 };

struct time_entry {
    const char *key;
    uint32_t otherwise_ms, min_ms, max_ms;
    const char *range;
};
static const struct time_entry interval = {"draft.check.interval", 10000, 1000, 300000, "1s to 5m"};
static const struct time_entry timeout = {"draft.check.timeout", 2000, 10, 60000, "10ms to 1m"};

static int time_of(const struct bp_sd_details *details, const struct time_entry *entry,
                   uint32_t *ret_ms, struct chassis_error *err)
{
    struct chassis_view value = bp_sd_metadata_value(details, entry->key);
    uint64_t ms = entry->otherwise_ms;
    char text[32] = "";
    if (value.len != 0 && value.len < sizeof text) {
        memcpy(text, value.data, value.len);
    }
    if (value.len != 0 &&
        (!amount_parse_ms(text, 0, &ms) || ms < entry->min_ms || ms > entry->max_ms)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s: '%s' is not a time from %s",
                                 entry->key, text, entry->range);
    }
    *ret_ms = (uint32_t)ms;
    return 0;
}

int bp_check_of(const struct bp_sd_details *details, struct bp_check *ret_check,
                struct chassis_error *err)
{
    struct chassis_view text = bp_sd_metadata_value(details, "draft.check");
    struct bp_check c = {0};
    if (text.len == 0) {
        return 0;
    }
    if (health_check_parse(text, &c.check, err) != 0) {
        chassis_error_wrap(err, "draft.check");
        return CHASSIS_INVALID_ARGUMENT;
    }
    health_check_set_host(&c.check, bp_sd_metadata_value(details, "draft.check.host"));
    int rc = time_of(details, &interval, &c.interval_ms, err);
    rc = rc == 0 ? time_of(details, &timeout, &c.timeout_ms, err) : rc;
    if (rc != 0) {
        return rc;
    }
    struct chassis_view address =
        health_check_address(&c.check, details->address, details->http_address);
    if (!host_port_split(address, &c.at) || c.at.port == 0) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT, "draft.check: '%s' needs host:port in %s", c.check.text,
            c.check.kind == HEALTH_CHECK_HTTP ? "draft.http_address" : "advertise_address");
    }
    if (strcmp(c.at.host, "localhost") == 0) {
        snprintf(c.at.host, sizeof c.at.host, "127.0.0.1");
    }
    struct chassis_view name = bp_sd_metadata_value(details, "draft.tls_name");
    if (name.len != 0) {
        snprintf(c.tls_name, sizeof c.tls_name, "%.*s", CHASSIS_VIEW_ARG(name));
    }
    *ret_check = c;
    return 1;
}

static bool is_within(const char *network, const char *ip)
{
    struct ip_network parsed;
    return ip_network_parse(network, &parsed) && ip_networks_have(&parsed, 1, ip);
}

uint64_t bp_check_admit(const struct bp_check *check, const struct bp_check_origin *origin,
                        const char **ret_why)
{
    const char *host = check->at.host;
    bool listed = ip_networks_have(origin->networks, origin->n_networks, host);
    if (!is_within("0.0.0.0/0", host) && !is_within("::/0", host)) {
        *ret_why = "only IP addresses are probed, not names";
    } else if (is_within("0.0.0.0", host) || is_within("::", host) ||
               is_within("::ffff:0:0/96", host)) {
        *ret_why = "the address is not that of one machine in its usual form";
    } else if (check->check.kind == HEALTH_CHECK_HTTP && check->tls_name[0] != '\0') {
        *ret_why = "the process has TLS, which the HTTP probe does not speak: use grpc or tcp";
    } else if (is_within("127.0.0.0/8", host) || is_within("::1", host)) {
        *ret_why = "the address is a loopback address, but the report did not come over loopback";
        return origin->local || listed ? origin->node : 0;
    } else if (listed || is_within(origin->ip, host)) {
        return BP_SD_ANY_NODE;
    } else {
        *ret_why = "the address is neither the sender's nor in blueprint.health.networks";
    }
    return 0;
}

struct bp_probers bp_probers_of(const struct chassis_consensus_status *status)
{
    struct bp_probers probers = {.n = 0};
    for (unsigned i = 0; i < status->n_members && status->leader_id != 0; i++) {
        const struct chassis_consensus_member *member = &status->members[i];
        bool is_there = member->connected || member->id == status->id;
        if (member->id != status->leader_id && !member->learner && is_there) {
            probers.ids[probers.n++] = member->id;
        }
    }
    if (probers.n == 0 && status->leader_id != 0) {
        probers.ids[probers.n++] = status->leader_id;
    }
    return probers;
}

/* The finalizer of SplitMix64. FNV alone would favour one node. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31);
}

uint64_t bp_prober_of(const struct bp_probers *probers, struct chassis_view pid, uint64_t probed_by)
{
    if (probed_by != BP_SD_ANY_NODE) {
        return probed_by;
    }
    uint64_t hash = chassis_fnv1a(pid.data, pid.len), chosen = 0, highest = 0;
    for (unsigned i = 0; i < probers->n; i++) {
        uint64_t score = mix(hash ^ mix(probers->ids[i]));
        if (score >= highest) {
            highest = score;
            chosen = probers->ids[i];
        }
    }
    return chosen;
}

enum bp_suspicion bp_streak_add(struct bp_streak *streak, bool success, bool failing)
{
    streak->successes = success ? streak->successes + 1 : 0;
    streak->failures = success ? 0 : streak->failures + 1;
    if (success) {
        return failing && streak->successes >= SUCCESSES ? BP_SUSPECT_PASSING : BP_SUSPECT_NOTHING;
    }
    bool due = failing ? streak->failures % FAILURES == 0 : streak->failures >= FAILURES;
    return due ? BP_SUSPECT_FAILING : BP_SUSPECT_NOTHING;
}
