#include "envoy/config/cluster/v3/cluster.pb-c.h"
#include "one_client.h"

#include <chassis/message.h>

static void clients_of_a_type_get_what_they_name_and_only_that(void **state)
{
    rig_instance(&rig, "echo", "1", "10.0.0.1:1");
    rig_instance(&rig, "crud", "2", "10.0.0.2:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "echo");
    client_gets(&c, FUSE_ENDPOINTS, "echo", "", "echo");
    client_quiet(&c);
    rig_instance(&rig, "crud", "3", "10.0.0.3:1");
    client_quiet(&c);
    rig_instance(&rig, "echo", "4", "10.0.0.4:1");
    client_gets(&c, FUSE_ENDPOINTS, "echo", "", "echo");
}

static void a_name_that_does_not_exist_yet_is_remembered(void **state)
{
    new_stream(FUSE_XDS_SOTW);
    snprintf(c.agent, sizeof c.agent, "gRPC C-core Linux");
    client_ask(&c, FUSE_ENDPOINTS, .names = "echo");
    client_quiet(&c);
    rig_instance(&rig, "echo", "1", "10.0.0.1:1");
    client_gets(&c, FUSE_ENDPOINTS, "echo", "", "echo");
    client_quiet(&c);
}

static void listeners_and_clusters_that_do_not_exist_are_said_so_at_once(void **state)
{
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_LISTENER, .names = "echo");
    client_gets(&c, FUSE_LISTENER, "", "", "echo");
    client_ask(&c, FUSE_CLUSTER, .names = "echo");
    client_gets(&c, FUSE_CLUSTER, "", "", "echo");
    client_quiet(&c);
    rig_instance(&rig, "echo", "1", "10.0.0.1:1");
    client_gets(&c, FUSE_CLUSTER, "echo", "", "echo");
    client_gets(&c, FUSE_LISTENER, "echo", "", "echo");
    rig_no_instance(&rig, "1");
    client_gets(&c, FUSE_LISTENER, "", "", "echo");
    client_gets(&c, FUSE_CLUSTER, "", "", "echo");
    client_quiet(&c);
}

static void answers_of_clusters_carry_all_that_of_endpoints_what_changed(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    rig_instance(&rig, "b", "2", "10.0.0.2:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = "a b c");
    client_gets(&c, FUSE_CLUSTER, "a b", "", "a b c");
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b c");
    client_gets(&c, FUSE_ENDPOINTS, "a b c", "", "a b c");
    rig_instance(&rig, "c", "3", "10.0.0.3:1");
    client_gets(&c, FUSE_CLUSTER, "a b c", "", "a b c");
    client_gets(&c, FUSE_ENDPOINTS, "c", "", "a b c");
    client_quiet(&c);
}

static void nothing_asked_for_first_means_everything(void **state)
{
    rig_route(&rig, "r", "*", "echo", "");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = NULL);
    client_gets(&c, FUSE_CLUSTER, "echo", "", NULL);
    client_ask(&c, FUSE_LISTENER, .names = NULL);
    client_gets(&c, FUSE_LISTENER, "listener/default", "", NULL);
    rig_route(&rig, "s", "*", "crud", "");
    client_gets(&c, FUSE_CLUSTER, "crud echo", "", NULL);
    rig_unroute(&rig, "r");
    client_gets(&c, FUSE_CLUSTER, "crud", "", NULL);
    client_quiet(&c);
}

static void everything_ends_when_names_are_given(void **state)
{
    rig_route(&rig, "r", "*", "echo", "");
    rig_route(&rig, "s", "*", "crud", "");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = NULL);
    client_gets(&c, FUSE_CLUSTER, "crud echo", "", "crud");
    client_quiet(&c); /* crud is known there already */
    rig_route(&rig, "t", "*", "third", "");
    client_quiet(&c);
    client_ask(&c, FUSE_CLUSTER, .names = "crud third");
    client_gets(&c, FUSE_CLUSTER, "crud third", "", NULL);
    rig_unroute(&rig, "t"); /* and no name is none */
    rig_unroute(&rig, "s");
    client_quiet(&c);
    client_ask(&c, FUSE_CLUSTER, .names = "*");
    client_gets(&c, FUSE_CLUSTER, "echo", "", "* nowhere");
    client_gets(&c, FUSE_CLUSTER, "echo", "", "* nowhere");
    client_quiet(&c);
}

static void a_request_with_an_old_nonce_neither_accepts_nor_refuses(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    rig_instance(&rig, "b", "2", "10.0.0.2:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    struct answer *first = client_expect(&c, FUSE_ENDPOINTS);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .nonce = first->nonce);
    rig_instance(&rig, "a", "3", "10.0.0.3:1");
    rig_turn(&rig);
    struct answer *second = client_expect(&c, FUSE_ENDPOINTS);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b", .nonce = first->nonce);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .nonce = first->nonce, .error = "no");
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .nonce = "made.1", .error = "no");
    client_quiet(&c);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b", .nonce = second->nonce);
    client_gets(&c, FUSE_ENDPOINTS, "b", "", "a b");
    client_quiet(&c);
}

static void one_answer_a_type_is_out_and_the_newest_follows(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    struct answer *first = client_expect(&c, FUSE_ENDPOINTS);
    for (int i = 2; i < 10; i++) {
        char pid[2] = {(char)('0' + i), '\0'};
        rig_instance(&rig, "a", pid, "10.0.0.3:1");
        client_quiet(&c);
    }
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .nonce = first->nonce);
    client_gets(&c, FUSE_ENDPOINTS, "a", "", "a");
    client_quiet(&c);
}

static void what_changes_back_before_it_is_sent_is_not_sent(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    client_gets(&c, FUSE_ENDPOINTS, "a", "", "a");
    rig_instance(&rig, "a", "2", "10.0.0.2:1");
    rig_no_instance(&rig, "2");
    client_quiet(&c);
}

static void a_refusal_is_an_error_detail_and_is_not_answered_until_something_changes(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    rig_instance(&rig, "b", "9", "10.0.0.9:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b");
    struct answer *answer = client_expect(&c, FUSE_ENDPOINTS);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b", .nonce = answer->nonce, .error = "no");
    client_quiet(&c);
    rig_instance(&rig, "a", "2", "10.0.0.2:1"); /* nobody knows what it took of both */
    client_gets(&c, FUSE_ENDPOINTS, "a b", "", "a b");
    client_quiet(&c);
}

static void order_is_clusters_endpoints_listeners_routes(void **state)
{
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ROUTES, .names = "shop");
    client_ask(&c, FUSE_LISTENER, .names = "shop");
    client_gets(&c, FUSE_LISTENER, "", "", "shop");
    client_ask(&c, FUSE_ENDPOINTS, .names = "echo");
    client_gets(&c, FUSE_ENDPOINTS, "echo", "", "echo"); /* none, or its cluster would wait */
    client_ask(&c, FUSE_CLUSTER, .names = "echo");
    client_gets(&c, FUSE_CLUSTER, "", "", "echo");
    client_quiet(&c);
    rig_route(&rig, "r", "shop", "echo", "");
    rig_turn(&rig);
    assert_int_equal(c.n_inbox, 3); /* routes come when the cluster is there */
    client_gets(&c, FUSE_CLUSTER, "echo", "", "echo");
    client_gets(&c, FUSE_ENDPOINTS, "echo", "", "echo");
    client_gets(&c, FUSE_LISTENER, "shop", "", "shop");
    client_gets(&c, FUSE_ROUTES, "shop", "", "shop");
    client_quiet(&c);
}

static void routes_wait_for_a_cluster_that_is_not_out_yet(void **state)
{
    rig_route(&rig, "r", "shop", "a", "");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = NULL);
    struct answer *clusters = client_expect(&c, FUSE_CLUSTER);
    client_ask(&c, FUSE_ROUTES, .names = "shop");
    client_quiet(&c); /* a is not there yet */
    rig_route(&rig, "r", "shop", "b", "");
    client_quiet(&c); /* and the answer that is out knows nothing of b */
    client_ask(&c, FUSE_CLUSTER, .names = NULL, .nonce = clusters->nonce);
    assert_int_equal(c.n_inbox, 1);
    client_gets(&c, FUSE_CLUSTER, "a b", "", NULL); /* a goes when the routes are accepted */
    client_gets(&c, FUSE_ROUTES, "shop", "", "shop");
    client_gets(&c, FUSE_CLUSTER, "b", "", NULL);
    client_quiet(&c);
}

static void a_new_stream_goes_on_where_the_last_one_ended(void **state)
{
    rig_route(&rig, "r", "shop", "a", "");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = NULL);
    rig_turn(&rig);
    const char *version = client_expect(&c, FUSE_CLUSTER)->version;
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = NULL, .version = version, .nonce = "old.1");
    client_quiet(&c);
    rig_route(&rig, "s", "shop", "b", "");
    client_gets(&c, FUSE_CLUSTER, "a b", "", NULL);
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = NULL, .version = version);
    client_gets(&c, FUSE_CLUSTER, "a b", "", NULL);
}

static void names_resume_for_envoy_and_not_for_who_may_have_forgotten_them(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    const char *version = client_expect(&c, FUSE_ENDPOINTS)->version;
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = "a");
    client_gets(&c, FUSE_CLUSTER, "a", "", "a");
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .version = version);
    client_quiet(&c);
    new_stream(FUSE_XDS_SOTW); /* not for clusters: some are warming */
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .version = version);
    client_gets(&c, FUSE_ENDPOINTS, "a", "", "a");
    new_stream(FUSE_XDS_SOTW);
    snprintf(c.agent, sizeof c.agent, "gRPC C-core Linux");
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .version = version);
    client_gets(&c, FUSE_ENDPOINTS, "a", "", "a");
}

/* Older Envoys keep their nonce when they reconnect (envoyproxy/envoy#30155). */
static void a_nonce_of_the_last_stream_does_not_hide_new_names(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    rig_instance(&rig, "b", "2", "10.0.0.2:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    const struct answer *old = client_expect(&c, FUSE_ENDPOINTS);
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = "a");
    client_gets(&c, FUSE_CLUSTER, "a", "", "a");
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .version = old->version, .nonce = old->nonce);
    client_quiet(&c);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b", .version = old->version, .nonce = old->nonce);
    client_gets(&c, FUSE_ENDPOINTS, "b", "", "a b");
}

static void a_name_given_up_while_an_answer_is_out_is_sent_again(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    rig_instance(&rig, "b", "2", "10.0.0.2:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b");
    const struct answer *first = client_expect(&c, FUSE_ENDPOINTS);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b", .nonce = first->nonce);
    rig_instance(&rig, "a", "3", "10.0.0.3:1");
    rig_turn(&rig);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .nonce = first->nonce);
    client_gets(&c, FUSE_ENDPOINTS, "a", "", "a b");
    client_gets(&c, FUSE_ENDPOINTS, "b", "", "a b");
}

static void versions_are_the_same_at_every_fuse(void **state)
{
    struct rig two;
    const char *versions[2];
    rig_start(&two, true);
    rig_route(&rig, "r", "shop", "a", "");
    rig_route(&rig, "s", "shop", "b", "");
    two.revision = 1;
    rig_route(&two, "s", "shop", "b", "");
    two.revision = 0;
    rig_route(&two, "r", "shop", "a", "");
    for (int i = 0; i < 2; i++) {
        client_open(&c, i == 0 ? &rig : &two, FUSE_XDS_SOTW, "", "a");
        client_ask(&c, FUSE_CLUSTER, .names = NULL);
        versions[i] = client_expect(&c, FUSE_CLUSTER)->version;
        client_close(&c);
    }
    assert_string_equal(versions[0], versions[1]);
    rig_stop(&two);
}

static void a_name_given_up_and_asked_for_again_is_sent_again(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    rig_instance(&rig, "b", "2", "10.0.0.2:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b");
    client_gets(&c, FUSE_ENDPOINTS, "a b", "", "a");
    client_quiet(&c);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a b");
    client_gets(&c, FUSE_ENDPOINTS, "b", "", "a b a b a");
    client_quiet(&c);
}

static void a_client_that_reads_slowly_gets_the_newest_when_it_can(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    new_stream(FUSE_XDS_SOTW);
    c.congested = true;
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    rig_instance(&rig, "a", "2", "10.0.0.2:1");
    client_quiet(&c);
    c.congested = false;
    rig_instance(&rig, "a", "3", "10.0.0.3:1");
    client_quiet(&c);
    fuse_xds_writable(c.session);
    client_gets(&c, FUSE_ENDPOINTS, "a", "", "a");
    client_quiet(&c);
}

static void nobody_is_answered_before_the_model_is_complete(void **state)
{
    rig_stop(&rig);
    rig_start(&rig, false);
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_CLUSTER, .names = "echo");
    rig_instance(&rig, "echo", "1", "10.0.0.1:1");
    client_quiet(&c);
    fuse_xds_ready(rig.xds);
    client_gets(&c, FUSE_CLUSTER, "echo", "", "echo");
}

static void too_much_is_refused_in_words(void **state)
{
    char *names = test_alloc(20001 * 8);
    size_t len = 0;
    for (int i = 0; i <= 20000; i++) {
        len += (size_t)sprintf(names + len, "n%d ", i);
    }
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = names);
    assert_int_equal(c.failed.code, CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(c.failed.text, "20000");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_N_TYPES, .names = "a");
    assert_int_equal(c.failed.code, CHASSIS_INVALID_ARGUMENT);
    new_stream(FUSE_XDS_SOTW);
    fuse_xds_request(c.session, V("\x0a\xff"));
    assert_int_equal(c.failed.code, CHASSIS_MALFORMED);
}

static void secrets_go_over_private_streams_only(void **state)
{
    rig.statics.upstream.secret = "front";
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_SECRET, .names = "front");
    client_gets(&c, FUSE_SECRET, "front", "", "front");
    client_close(&c);
    client_open_public(&c, &rig, FUSE_XDS_SOTW, "", "a");
    client_ask(&c, FUSE_SECRET, .names = "front");
    client_quiet(&c);
    client_close(&c);
    client_open_public(&c, &rig, FUSE_XDS_DELTA, "", "a");
    client_ask(&c, FUSE_SECRET, .names = "front");
    client_gets(&c, FUSE_SECRET, "", "front", NULL);
}

static void what_a_proxy_has_can_be_read(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    client_open(&c, &rig, FUSE_XDS_SOTW, "edge", "node-1");
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    struct answer *answer = client_expect(&c, FUSE_ENDPOINTS);
    struct fuse_proxy *proxy = fuse_proxies_find(&rig.proxies, "node-1");
    assert_non_null(proxy);
    assert_false(proxy->ops->settled(proxy));
    rig.now_ns += 5000000;
    client_ask(&c, FUSE_ENDPOINTS, .names = "a", .nonce = answer->nonce, .error = "a\nb\x01");
    Draft__Routing__V1__Proxy out = DRAFT__ROUTING__V1__PROXY__INIT;
    proxy->ops->describe(proxy, &out, test_arena());
    assert_string_equal(out.group, "edge");
    assert_string_equal(out.user_agent, "envoy");
    assert_string_equal(out.protocol, "State of the World");
    assert_false(out.in_sync);
    assert_int_equal(out.n_resources, 1);
    assert_string_equal(out.resources[0]->type, "envoy.config.endpoint.v3.ClusterLoadAssignment");
    assert_int_equal(out.resources[0]->subscribed, 1);
    assert_string_equal(out.resources[0]->sent_version, answer->version);
    assert_string_equal(out.resources[0]->acked_version, "");
    assert_string_equal(out.resources[0]->last_nack, "a b ");
    assert_int_equal(out.resources[0]->nacks, 1);
    assert_true(proxy->ops->settled(proxy));
    client_close(&c);
    assert_null(fuse_proxies_find(&rig.proxies, "node-1"));
}

static Envoy__Config__Cluster__V3__Cluster__LbPolicy
policy_given_to(enum fuse_xds_protocol protocol, const char *agent)
{
    new_stream(protocol);
    snprintf(c.agent, sizeof c.agent, "%s", agent);
    client_ask(&c, FUSE_CLUSTER, .names = "route/sticky/0");
    struct answer *answer = client_expect(&c, FUSE_CLUSTER);
    assert_int_equal(answer->n_items, 1);
    Envoy__Config__Cluster__V3__Cluster *cluster = rig_decode(
        &envoy__config__cluster__v3__cluster__descriptor, answer->items[0].bytes, test_arena());
    assert_string_equal(cluster->name, "route/sticky/0");
    assert_int_equal(cluster->type, ENVOY__CONFIG__CLUSTER__V3__CLUSTER__DISCOVERY_TYPE__EDS);
    return cluster->lb_policy;
}

/* One that dies of ring hash is in the same group as others. */
static void a_client_is_not_told_what_it_would_die_of(void **state)
{
    fixture_put(rig.model, 1,
                route(.name = "sticky", .service = "echo",
                      .rest = {.hash_kind = FUSE_HASH_HEADER, .hash_name = "x-user"}));
    enum fuse_xds_protocol protocols[] = {FUSE_XDS_SOTW, FUSE_XDS_DELTA};
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(policy_given_to(protocols[i], "gRPC C-core linux Python"),
                         ENVOY__CONFIG__CLUSTER__V3__CLUSTER__LB_POLICY__ROUND_ROBIN);
        assert_int_equal(policy_given_to(protocols[i], "gRPC Node Pure JS"),
                         ENVOY__CONFIG__CLUSTER__V3__CLUSTER__LB_POLICY__RING_HASH);
    }
}

static bool is_in_sync(const char *id)
{
    Draft__Routing__V1__Proxy out = DRAFT__ROUTING__V1__PROXY__INIT;
    struct fuse_proxy *proxy = fuse_proxies_find(&rig.proxies, id);
    proxy->ops->describe(proxy, &out, test_arena());
    return out.in_sync;
}

static void a_client_that_wants_nothing_owes_no_answer(void **state)
{
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    enum fuse_xds_protocol protocols[] = {FUSE_XDS_SOTW, FUSE_XDS_DELTA};
    for (unsigned i = 0; i < 2; i++) {
        new_stream(protocols[i]);
        snprintf(c.agent, sizeof c.agent, "gRPC Java");
        client_ask(&c, FUSE_CLUSTER, .names = "a");
        client_expect(&c, FUSE_CLUSTER);
        assert_false(is_in_sync("a"));
        client_ask(&c, FUSE_CLUSTER, .unsubscribe = "a");
        assert_true(is_in_sync("a"));
        client_ask(&c, FUSE_CLUSTER, .names = "a");
        assert_string_equal(client_expect(&c, FUSE_CLUSTER)->names, "a");
    }
}

static void note_settled(bool settled, void *data)
{
    *(bool *)data = settled;
}

static void a_silent_grpc_client_holds_up_no_other_and_no_stop(void **state)
{
    struct client silent;
    bool settled = false;
    rig_instance(&rig, "a", "1", "10.0.0.1:1");
    rig_instance(&rig, "b", "2", "10.0.0.2:1");
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_ENDPOINTS, .names = "a");
    client_gets(&c, FUSE_ENDPOINTS, "a", "", "a");
    client_open(&silent, &rig, FUSE_XDS_SOTW, "", "silent");
    snprintf(silent.agent, sizeof silent.agent, "gRPC Go");
    client_ask(&silent, FUSE_ENDPOINTS, .names = "b");
    rig_instance(&rig, "b", "3", "10.0.0.3:1");
    rig_pass(&rig, 1000 * CHASSIS_NS_PER_MS);
    assert_true(is_in_sync("a") && !is_in_sync("silent"));
    fuse_proxies_await(&rig.proxies, 1000, note_settled, &settled);
    rig_pass(&rig, CHASSIS_NS_PER_MS);
    assert_true(settled);
    client_close(&silent);
}

static void a_refused_listener_is_offered_again(void **state)
{
    new_stream(FUSE_XDS_SOTW);
    client_ask(&c, FUSE_LISTENER, .names = "*");
    for (uint64_t pause_ms = 2000; pause_ms <= 4000; pause_ms *= 2) {
        const struct answer *answer = client_expect(&c, FUSE_LISTENER);
        client_ask(&c, FUSE_LISTENER, .names = "*", .nonce = answer->nonce, .error = "cannot bind");
        rig_pass(&rig, (pause_ms - 1) * CHASSIS_NS_PER_MS);
        client_quiet(&c);
        rig_pass(&rig, 2 * CHASSIS_NS_PER_MS);
    }
    client_gets(&c, FUSE_LISTENER, "listener/default", "", "*");
    rig_pass(&rig, 60000 * CHASSIS_NS_PER_MS);
    client_quiet(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(clients_of_a_type_get_what_they_name_and_only_that),
        T(a_name_that_does_not_exist_yet_is_remembered),
        T(listeners_and_clusters_that_do_not_exist_are_said_so_at_once),
        T(answers_of_clusters_carry_all_that_of_endpoints_what_changed),
        T(nothing_asked_for_first_means_everything),
        T(everything_ends_when_names_are_given),
        T(a_request_with_an_old_nonce_neither_accepts_nor_refuses),
        T(one_answer_a_type_is_out_and_the_newest_follows),
        T(what_changes_back_before_it_is_sent_is_not_sent),
        T(a_refusal_is_an_error_detail_and_is_not_answered_until_something_changes),
        T(order_is_clusters_endpoints_listeners_routes),
        T(routes_wait_for_a_cluster_that_is_not_out_yet),
        T(a_new_stream_goes_on_where_the_last_one_ended),
        T(names_resume_for_envoy_and_not_for_who_may_have_forgotten_them),
        T(a_nonce_of_the_last_stream_does_not_hide_new_names),
        T(a_name_given_up_while_an_answer_is_out_is_sent_again),
        T(versions_are_the_same_at_every_fuse),
        T(a_name_given_up_and_asked_for_again_is_sent_again),
        T(a_client_that_reads_slowly_gets_the_newest_when_it_can),
        T(nobody_is_answered_before_the_model_is_complete),
        T(too_much_is_refused_in_words),
        T(secrets_go_over_private_streams_only),
        T(what_a_proxy_has_can_be_read),
        T(a_client_that_wants_nothing_owes_no_answer),
        T(a_silent_grpc_client_holds_up_no_other_and_no_stop),
        T(a_refused_listener_is_offered_again),
        T(a_client_is_not_told_what_it_would_die_of),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
