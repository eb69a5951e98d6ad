/* Guards that can be avoided are named, and an invalid record keeps its requests out. */
#include "test.h"

#include "core/control_plane/networking/v1/networking.chassis.h"
#include "fuse/control_plane/checks/bypass.h"
#include "fuse/control_plane/decide.h"
#include "fuse/control_plane/invalid.h"

#include "fixture.h"
#include "json.h"

#define TO(service)       "'targets':[{'service':'" service "'}]"
#define AUTH              TO("s") ",'external_auth':{'service':'a'}"
#define LIMIT             TO("s") ",'rate_limit':{'requests':1}"
#define OPEN              TO("s")
#define ROUTE(match, how) "'match':{" match "}," how
#define ADMIN             "'path_prefix':'/admin'"
#define PUB               "'path_prefix':'/pub'"
#define AS(prefix)        ",'rewrite':{'prefix':'" prefix "'}"
#define POST              "'methods':['POST']"
#define HEADER            "'header_matches':[{'name':'x-a','value':{'exact':'1'}}]"
#define QUERY             "'query_matches':[{'name':'a','value':{'exact':'1'}}]"
#define PUBLIC            ",'public':true"
#define FIRST             ",'priority':242"
#define JSON              "'prefix':'/a.v1.Shop/'"
#define GRPC              "'grpc_match_options':{'service':'a.v1.Shop'}"
#define COPY(header)      TO("s") ",'external_auth':{'service':'a','response_headers':['" header "']}"
#define ALLOW(networks)   TO("s") ",'allow_addresses':[" networks "]"
#define LOGIN(fields)     TO("s") ",'external_auth':{" fields "}"
#define RATE(fields)      TO("s") ",'rate_limit':{" fields "}"
#define REMOVE(header)    ",'request_headers':{'remove':['" header "']}"

/* Puts the route, or deletes it for NULL. Returns the warnings of that change, or "". */
static const char *change(struct fuse_model *model, const char *name, const char *fields)
{
    struct fuse_problems *problems = test_alloc(sizeof *problems);
    uint64_t version = fuse_model_revision(model) + 1;
    struct fuse_route *route =
        fields != NULL ? json_accepted(test_printf("{'name':'%s',%s}", name, fields)) : NULL;
    *problems = (struct fuse_problems){0};
    fuse_bypass_check(model, name, route, problems);
    if (route != NULL) {
        fixture_put(model, version, route);
    } else {
        fuse_model_delete_route(model, name, version);
    }
    const char *said = "";
    for (unsigned i = 0; i < problems->n; i++) {
        said = test_printf("%s%s\n", said, problems->items[i].text);
    }
    return said;
}

static void a_way_around_is_named_in_either_order(void **state)
{
    static const struct {
        const char *guarded, *open, *said; /* NULL = nothing of that guard */
    } rows[] = {
        {ROUTE(ADMIN "," POST, AUTH), OPEN, "external_auth of route 'g' can be avoided"},
        {ROUTE(POST, LIMIT), AUTH, "rate_limit of route 'g' can be avoided: with another method"},
        {ROUTE(ADMIN "," HEADER, AUTH), OPEN, "with other headers"},
        {ROUTE("'grpc_match_options':{}", AUTH), OPEN, "with other headers"},
        {ROUTE(POST, TO("s") ",'allow_addresses':['::1']"), AUTH,
         "allow_addresses of route 'g' can be avoided"},
        {ROUTE(QUERY, LIMIT), OPEN, "with another query string"},
        {ROUTE("'regex':'/a/.*'," POST, AUTH), ROUTE("'regex':'/.+'", OPEN), "another method"},
        {ROUTE(ADMIN, AUTH), ROUTE(ADMIN "," HEADER, OPEN), "with other headers"},
        {ROUTE("'host':'a.b.c'", AUTH), OPEN, "with another host"},
        {ROUTE("'host':'a.b.c'", AUTH), ROUTE("'host':'*.c'", OPEN), "with another host"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN AS("/")), "with another path"},
        {ROUTE(ADMIN, AUTH), OPEN AS("/admin"), "with another path"},
        {AUTH, ROUTE(PUB, OPEN AS("/")), "both routes"},
        {ROUTE(ADMIN, AUTH AS("/v1")), OPEN, "with another path"},
        {ROUTE(ADMIN, AUTH), ROUTE("'prefix':'/p/'", OPEN ",'prefix_rewrite':'/'"), "another path"},
        {ROUTE(ADMIN, AUTH), "'prefix_rewrite':'/admin/'," OPEN, "with another path"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN ",'rewrite':{'path':'/admin'}"), "another path"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, "'targets':[{'service':'s'" AS("/") "}]"), "another path"},
        {ROUTE("'regex':'/a/.*'", AUTH), ROUTE(PUB, OPEN AS("/")), "with another path"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN AS("/admin/users")), "with another path"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN ",'rewrite':{'path':'/admin/x'}"), "another path"},
        {ROUTE(ADMIN, AUTH), ROUTE("'path':'/p'", OPEN ",'prefix_rewrite':'/admin/x'"), "another"},
        {ROUTE("'prefix':'/admin'", AUTH), ROUTE(PUB, OPEN AS("/admin")), "with another path"},
        {ROUTE(ADMIN, AUTH AS("/")), ROUTE(PUB, OPEN), "with another path"},
        {ROUTE(ADMIN, AUTH AS("/")), ROUTE("'regex':'.*[.]png'", OPEN), "another"},
        {ROUTE("'regex':'/a/[0-9]+'", AUTH), ROUTE(PUB, OPEN ",'rewrite':{'path':'/a/1'}"), "path"},
        {ROUTE("'regex':'/a/[0-9]+'", AUTH), ROUTE(PUB, OPEN ",'rewrite':{'path':'/a/x'}"), NULL},
        {ROUTE("'regex':'.*'", AUTH), ROUTE(PUB, OPEN ",'rewrite':{'path':'/'}"), "both routes"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN AS("/administer")), NULL},
        {ROUTE("'path':'/admin'", AUTH), ROUTE(PUB, OPEN AS("/admin/x")), NULL},
        {ROUTE(ADMIN, AUTH AS("/")), ROUTE("'path_prefix':'/admin/pub'", OPEN AS("/pub")), "both"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN AS("/static")), NULL},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN AS("/adm")), NULL},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, TO("other") AS("/")), NULL},
        {AUTH, ROUTE(PUB, OPEN AS("/static") PUBLIC), NULL},
        {ROUTE(ADMIN, AUTH AS("/v1/admin")), OPEN AS("/v1"), NULL},
        {ROUTE(ADMIN, AUTH), OPEN, NULL},
        {ROUTE(ADMIN "," POST, AUTH), TO("other"), NULL},
        {ROUTE(ADMIN "," POST, AUTH), AUTH, NULL},
        {ROUTE(ADMIN "," POST, AUTH), "'respond':{'status':403}", NULL},
        {ROUTE(ADMIN "," POST, AUTH), ROUTE(POST, OPEN), NULL},
        {ROUTE(ADMIN "," POST, AUTH), ROUTE("'prefix':'/administer'", OPEN), NULL},
        {ROUTE(POST, AUTH), ROUTE(PUB, OPEN), "with a path that both routes match"},
        {ROUTE(POST, AUTH), ROUTE(PUB, OPEN PUBLIC), NULL},
        {AUTH, ROUTE("'methods':['GET']", OPEN), "both routes"},
        {ROUTE(POST, AUTH), ROUTE("'methods':['GET']", OPEN), NULL},
        {ROUTE(ADMIN, AUTH), OPEN FIRST, "both routes"},
        {ROUTE(ADMIN, AUTH), ROUTE("'regex':'/admin'", OPEN FIRST), "both routes"},
        {ROUTE(ADMIN, AUTH), ROUTE("'regex':'/admin'", OPEN), NULL},
        {ROUTE(ADMIN, AUTH), ROUTE("'regex':'/administer/[^/]+'", OPEN FIRST), NULL},
        {ROUTE("'path_prefix':'/admin/x'", AUTH), ROUTE("'regex':'/admin'", OPEN FIRST), NULL},
        {ROUTE("'regex':'/admin/.*'", AUTH), OPEN, "both routes"},
        {ROUTE("'path_prefix':'/a.v1.Shop'", AUTH), ROUTE(JSON, OPEN), "both routes"},
        {AUTH, ROUTE("'host':'a.b'", OPEN), "with another host"},
        {ROUTE("'host':'a'," ADMIN, AUTH), ROUTE("'host':'www.a'", OPEN), "'o' of host 'www.a'"},
        {ROUTE("'host':'a'," ADMIN, AUTH), ROUTE("'host':'www.a'," PUB, OPEN), NULL},
        {ROUTE("'host':'a'," ADMIN, AUTH), ROUTE("'host':'www.a'", OPEN PUBLIC), NULL},
        {ROUTE(POST, AUTH) ",'groups':['a']", OPEN ",'groups':['b']", "listener or node group"},
        {ROUTE(ADMIN, AUTH) ",'listeners':['a']", OPEN, "with another listener"},
        {AUTH ",'listeners':['a']", ROUTE(PUB, OPEN), "both routes"},
        {AUTH, OPEN ",'listeners':['draft.local']", NULL},
        {ROUTE("'path':'/admin'", AUTH), OPEN, "with a final '/'"},
        {ROUTE("'prefix':'/admin/'", AUTH), OPEN, "with a final '/'"},
        {ROUTE("'path':'/admin'", AUTH), ROUTE(PUB, OPEN), NULL},
        {ROUTE(ADMIN, AUTH), ROUTE(JSON, OPEN), "of an RPC method"},
        {AUTH, ROUTE(JSON, OPEN), "both routes"},
        {ROUTE(JSON, AUTH), ROUTE(PUB, OPEN), "of an RPC method"},
        {ROUTE(JSON, AUTH), ROUTE("'prefix':'/a.v1.Other/'", OPEN), NULL},
        {ROUTE(ADMIN, AUTH), ROUTE("'prefix':'/favicon.ico'", OPEN), NULL},
        {ROUTE(POST, ALLOW("'10.0.0.0/16'")), ALLOW("'10.0.0.0/8'"), "addresses of route 'g'"},
        {ROUTE(POST, ALLOW("'10.0.0.0/16'")), ALLOW("'10.0.0.1','::1'"), "addresses of route 'g'"},
        {ROUTE(POST, ALLOW("'::1','10.0.0.0/16'")), ALLOW("'10.0.1.0/24','::1'"), NULL},
        {ROUTE(POST, ALLOW("'10.0.0.0/16'")), ALLOW("'10.0.0.0/8'") PUBLIC, NULL},
        {ROUTE(POST, AUTH), LOGIN("'service':'b'"), "external_auth of route 'g'"},
        {ROUTE(POST, AUTH), LOGIN("'service':'a','path_prefix':'/u'"), "auth of route 'g'"},
        {ROUTE(POST, AUTH), LOGIN("'service':'a','allow_2xx':true"), "auth of route 'g'"},
        {ROUTE("'host':'a'", AUTH), ROUTE("'host':'b'", LOGIN("'service':'b'") PUBLIC), NULL},
        {ROUTE(ADMIN, AUTH), LOGIN("'service':'b'"), NULL},
        {ROUTE(POST, LIMIT), RATE("'requests':2"), "rate_limit of route 'g'"},
        {ROUTE(POST, LIMIT), RATE("'requests':2,'per':'60s'"), NULL},
        {ROUTE(POST, LIMIT), RATE("'requests':1,'by':{'header':'x-a'}"), "rate_limit of route 'g'"},
        {ROUTE(ADMIN, COPY("x-user")), OPEN, NULL},
        {ROUTE(ADMIN, COPY("cookie")), OPEN PUBLIC, "sets 'cookie'"},
        {ROUTE(ADMIN, COPY("authorization")), OPEN REMOVE("authorization"), NULL},
        {ROUTE(ADMIN, COPY("*")), OPEN, "does not name the headers"},
        {ROUTE(ADMIN, COPY("*")), OPEN REMOVE("x-user"), NULL},
    };
    for (size_t i = 0; i < 2 * TEST_COUNT(rows); i++) {
        struct fuse_model *model = fuse_model_new();
        const char *names[] = {"g", "o"}, *fields[] = {rows[i / 2].guarded, rows[i / 2].open};
        assert_string_equal(change(model, names[i % 2], fields[i % 2]), "");
        const char *said = change(model, names[1 - i % 2], fields[1 - i % 2]);
        if (rows[i / 2].said != NULL ? strstr(said, rows[i / 2].said) == NULL
                                     : strstr(said, "of route 'g'") != NULL) {
            fail_msg("row %zu, order %zu: '%s'", i / 2, i % 2, said);
        }
        fuse_model_free(model);
    }
}

static void a_route_between_closes_the_way_until_it_goes(void **state)
{
    struct fuse_model *model = fuse_model_new();
    const char *between = ROUTE(ADMIN, "'respond':{'status':403}");
    change(model, "g", ROUTE(ADMIN "," POST, AUTH));
    const char *const leaving[] = {NULL, ROUTE("'path':'/admin'", AUTH),
                                   ROUTE(ADMIN, AUTH) ",'priority':-1",
                                   ROUTE(ADMIN ",'host':'a'", TO("other"))};
    for (size_t i = 0; i < TEST_COUNT(leaving); i++) {
        assert_string_equal(change(model, "between", between), "");
        assert_string_equal(change(model, "o", OPEN), "");
        assert_contains(change(model, "between", leaving[i]), "'g' can be avoided");
    }
    assert_string_equal(change(model, "between", NULL), "");
    fuse_model_free(model);
}

static void a_route_that_a_guard_has_covered_is_named(void **state)
{
    static const struct {
        const char *guarded, *open, *after; /* NULL = it is deleted */
        bool is_named;
    } rows[] = {
        {ROUTE(ADMIN, AUTH), OPEN, NULL, true},
        {ROUTE(ADMIN, AUTH), OPEN PUBLIC, NULL, true},
        {ROUTE(ADMIN, AUTH), LOGIN("'service':'b'"), NULL, true},
        {ROUTE(ADMIN, AUTH), OPEN, ROUTE("'path_prefix':'/admin/users'", AUTH), true},
        {ROUTE("'host':'a'", AUTH), OPEN, NULL, true},
        {ROUTE("'host':'a'", AUTH), ROUTE("'host':'b'", OPEN), NULL, false},
        {ROUTE("'path_prefix':'/admin/users'", AUTH), OPEN, ROUTE(ADMIN, AUTH), false},
        {ROUTE(ADMIN, AUTH), AUTH, NULL, false},
        {ROUTE(ADMIN, AUTH), TO("other"), NULL, false},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN), NULL, false},
        {AUTH, ROUTE(PUB, OPEN), NULL, false},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        struct fuse_model *model = fuse_model_new();
        change(model, "g", rows[i].guarded);
        change(model, "o", rows[i].open);
        const char *said = change(model, "g", rows[i].after);
        if ((strstr(said, "has guarded now reach the same target by route 'o'") != NULL) !=
            rows[i].is_named) {
            fail_msg("row %zu: '%s'", i, said);
        }
        fuse_model_free(model);
    }
}

static void a_rewritten_path_can_be_closed(void **state)
{
    struct fuse_model *model = fuse_model_new();
    change(model, "g", ROUTE(ADMIN, AUTH));
    change(model, "o", ROUTE(PUB, OPEN AS("/")));
    const char *const paths[] = {"/pub/admin/x", "/pub/x"};
    for (size_t i = 0; i < TEST_COUNT(paths); i++) {
        struct fuse_problems *problems = test_alloc(sizeof *problems);
        *problems = (struct fuse_problems){0};
        fuse_bypass_explain(model, fuse_model_route(model, "o"), paths[i], problems);
        assert_int_equal(strstr(problems->items[0].text, "another path") != NULL, i == 0);
    }
    change(model, "between", ROUTE("'path_prefix':'/pub/admin'", "'respond':{'status':403}"));
    assert_string_equal(change(model, "o", ROUTE(PUB, OPEN AS("/"))), "");
    assert_contains(change(model, "between", NULL), "with another path");
    change(model, "beside", ROUTE("'path':'/pub/x'", "'respond':{'status':403}"));
    assert_string_equal(change(model, "beside", NULL), "");
    fuse_model_free(model);
}

static void a_rewrite_may_lead_to_an_exception(void **state)
{
    struct fuse_model *model = fuse_model_new();
    change(model, "g", ROUTE(ADMIN, AUTH));
    change(model, "exception", ROUTE("'path_prefix':'/admin/css'", OPEN PUBLIC));
    assert_string_equal(change(model, "o", ROUTE(PUB, OPEN AS("/admin/css"))), "");
    assert_contains(change(model, "exception", NULL), "with another path");
    fuse_model_free(model);
}

static void a_rewrite_on_another_host_may_lead_to_an_exception(void **state)
{
    struct fuse_model *model = fuse_model_new();
    change(model, "g", ROUTE("'host':'a'," ADMIN, AUTH));
    change(model, "exception", ROUTE("'host':'a','path_prefix':'/admin/css'", OPEN PUBLIC));
    assert_string_equal(change(model, "o", ROUTE("'host':'b'," PUB, OPEN AS("/admin/css"))), "");
    assert_contains(change(model, "exception", NULL), "with another path");
    fuse_model_free(model);
}

static void a_route_on_a_host_without_guards_may_close_a_way(void **state)
{
    struct fuse_model *model = fuse_model_new();
    change(model, "g", ROUTE("'host':'a'," ADMIN, AUTH));
    change(model, "between", ROUTE("'host':'b'," ADMIN, "'respond':{'status':404}"));
    assert_string_equal(change(model, "o", ROUTE("'host':'b'", OPEN)), "");
    assert_contains(change(model, "between", NULL), "with another host");
    fuse_model_free(model);
}

static bool append_host(const struct fuse_vhost *vhost, void *data)
{
    const char **hosts = data;
    *hosts = test_printf("%s%s", *hosts, vhost->host);
    return true;
}

static const char *list_guarded_hosts(const struct fuse_model *model)
{
    const char *hosts = "";
    fuse_model_each_guarded_vhost(model, append_host, &hosts);
    return hosts;
}

static void a_host_is_guarded_until_its_last_guard_goes(void **state)
{
    struct fuse_model *model = fuse_model_new();
    change(model, "limit", ROUTE("'host':'c'", LIMIT));
    change(model, "open", ROUTE("'host':'b'", OPEN));
    change(model, "login", ROUTE("'host':'a'," ADMIN, AUTH));
    change(model, "list", ROUTE("'host':'a'," PUB, ALLOW("'10.0.0.0/8'")));
    assert_string_equal(list_guarded_hosts(model), "ac");
    change(model, "login", ROUTE("'host':'b'," ADMIN, AUTH));
    assert_string_equal(list_guarded_hosts(model), "abc");
    change(model, "list", ROUTE("'host':'a'," PUB, OPEN));
    change(model, "limit", NULL);
    assert_string_equal(list_guarded_hosts(model), "b");
    change(model, "list", ROUTE("'host':'a'," PUB, LIMIT));
    assert_string_equal(list_guarded_hosts(model), "ab");
    fuse_model_free(model);
}

/* The other routes that the warnings of this one name. */
static const char *list_named_routes(const struct fuse_model *model, const char *name)
{
    struct fuse_problems *problems = test_alloc(sizeof *problems);
    const char *names = "";
    *problems = (struct fuse_problems){0};
    fuse_bypass_check(model, name, fuse_model_route(model, name)->route, problems);
    for (unsigned i = 0; i < problems->n; i++) {
        names = test_printf("%s %s", names, problems->items[i].route);
    }
    return names;
}

static void every_path_of_a_method_is_named(void **state)
{
    struct fuse_model *model = fuse_model_new();
    const char *guarded = "my-shop-a.v1.Shop.List-1";
    change(model, "grpc", ROUTE(GRPC, OPEN));
    change(model, "json", ROUTE(JSON, OPEN));
    change(model, "other-contract", ROUTE("'prefix':'/a.v1.Other/'", OPEN));
    change(model, "my-shop-a.v1.Shop.List-2", ROUTE("'regex':'/v2/items'," POST, OPEN));
    change(model, "my-shop-a.v1.Shop.Get-1",
           ROUTE("'regex':'/v1/items/[^/]+','methods':['GET']", OPEN));
    change(model, guarded, ROUTE("'regex':'/v1/items','methods':['GET']", AUTH));
    assert_string_equal(list_named_routes(model, guarded), " grpc json my-shop-a.v1.Shop.List-2");
    assert_string_equal(list_named_routes(model, "my-shop-a.v1.Shop.Get-1"), "");
    change(model, "one-method", ROUTE("'path':'/a.v1.Shop/List'", "'respond':{'status':403}"));
    assert_string_equal(list_named_routes(model, guarded), " my-shop-a.v1.Shop.List-2");
    assert_contains(change(model, "one-method", NULL), "by route 'grpc'");
    fuse_model_free(model);
}

static void a_guard_by_hand_names_the_bindings_of_its_handlers(void **state)
{
    struct fuse_model *model = fuse_model_new();
    change(model, "s-a.v1.Shop.Add-1", ROUTE("'regex':'/v1/shop'," POST, OPEN FIRST));
    change(model, "s-a.v1.Shop.Add-2", ROUTE("'regex':'/v2/add'," POST, OPEN FIRST));
    change(model, "s-a.v1.Shop.Get-1",
           ROUTE("'regex':'/v1/shop/[^/]+','methods':['GET']", OPEN FIRST));
    change(model, "s-a.v1.Shop.Ping-1", ROUTE("'regex':'/v1/shopping'," POST, OPEN FIRST));
    static const struct {
        const char *guarded, *named;
    } rows[] = {
        {ROUTE("'path_prefix':'/v1/shop'", AUTH),
         " s-a.v1.Shop.Add-1 s-a.v1.Shop.Add-2 s-a.v1.Shop.Get-1"},
        {ROUTE("'path_prefix':'/v1/shop'," POST, AUTH), " s-a.v1.Shop.Add-1 s-a.v1.Shop.Add-2"},
        {ROUTE("'path':'/v1/shop/7'", AUTH), " s-a.v1.Shop.Get-1"},
        {ROUTE("'path_prefix':'/v1/shop'", AUTH) ",'priority':999", " s-a.v1.Shop.Add-2"},
        {ROUTE("'regex':'/a.v1.Shop/G.*'", AUTH), " s-a.v1.Shop.Get-1"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        change(model, "g", rows[i].guarded);
        assert_string_equal(list_named_routes(model, "g"), rows[i].named);
    }
    fuse_model_free(model);
}

static void a_path_in_the_wrong_case_does_not_reach_the_guarded_target(void **state)
{
#define INSIDE(network) TO("s") ",'allow_addresses':['" network "']"
    static const struct {
        const char *guarded, *open, *refused, *served;
    } rows[] = {
        {ROUTE(ADMIN, AUTH), OPEN, "/Admin/x", "/Administer"},
        {ROUTE(ADMIN, AUTH), OPEN PUBLIC, "/admiN?x", "/admin/X"},
        {ROUTE(ADMIN, AUTH), TO("other"), NULL, "/Admin"},
        {ROUTE(ADMIN "," POST, AUTH), OPEN, "/ADMIN", "/admin"},
        {ROUTE("'path':'/Admin'", AUTH), OPEN, "/admin", "/admin/x"},
        {ROUTE(ADMIN, AUTH), ROUTE("'path':'/Admin'", OPEN), "/Admin", "/admin"},
        {ROUTE(ADMIN, AUTH), ROUTE("'path':'/Admin'", OPEN PUBLIC), NULL, "/Admin"},
        {ROUTE(ADMIN, AUTH), AUTH, NULL, "/Admin"},
        {ROUTE(ADMIN, INSIDE("::1")), INSIDE("::/0"), "/Admin", "/x"},
        {ROUTE(ADMIN, AUTH), ROUTE(PUB, OPEN AS("/")), "/pub/Admin", "/pub/X"},
        {ROUTE("'regex':'/a/[^/]+/b'", AUTH) ",'priority':1", OPEN, "/a/x/B", "/A/x"},
        {ROUTE("'prefix':'/@me'", AUTH), OPEN, "/%40ME", "/%40you"},
        {ROUTE(ADMIN, AUTH), OPEN, "/%41dmin", "/%41bout"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        struct fuse_model *model = fuse_model_new();
        struct fuse_snapshot *snapshot = fuse_snapshot_new(model, "");
        change(model, "g", rows[i].guarded);
        change(model, "o", rows[i].open);
        struct fuse_request refused = {"GET", "a.test", .path = rows[i].refused};
        struct fuse_request served = {"GET", "a.test", .path = rows[i].served};
        if ((refused.path != NULL && fuse_decide(snapshot, "default", &refused) != NULL) ||
            fuse_decide(snapshot, "default", &served) == NULL) {
            fail_msg("row %zu", i);
        }
        fuse_snapshot_free(snapshot);
        fuse_model_free(model);
    }
}

/* NULL if nothing is known of its requests. */
static struct fuse_route *substitute(const char *fields)
{
    char text[1024];
    struct chassis_arena arena;
    struct chassis_buf encoded = {0};
    ProtobufCMessage *message = NULL;
    chassis_arena_init(&arena, NULL, 0, 0);
    json_quotes(test_printf("{'name':'p',%s}", fields), text, sizeof text);
    assert_ok(chassis_json_parse(&core__control_plane__networking__v1__route__descriptor,
                                 chassis_view_str(text), NULL, false, &arena, &message, NULL));
    chassis_encode(message, &encoded);
    struct fuse_route *route = fuse_invalid_covering("p", "cause", chassis_buf_view(&encoded));
    chassis_buf_fini(&encoded);
    chassis_arena_fini(&arena);
    return route;
}

static void what_cannot_be_used_of_a_match_is_widened(void **state)
{
    static const struct {
        const char *fields, *refused, *served;
    } rows[] = {
        {"'match':{" ADMIN "}", "/admin/x", "/administer"},
        {"'match':{'prefix':'/a'," QUERY "}", "/a?a=1", "/a?a=2"},
        {"'match':{'prefix':'/a','query_matches':[{'name':'a'}]}", "/a", "/b"},
        {"'match':{'prefix':'/a','methods':['no way']}", "/a", "/b"},
        {"'match':{'path':'/admin/a b'}", "/admin/a%20b", "/admin/b"},
        {"'match':{'path':'/admin//x'}", "/admin/x", "/b"},
        {"'match':{'regex':'/admin/(?<n>x)'},'priority':5000", "/admin/x", "/b"},
        {"'match':{" ADMIN "},'groups':['no way'],'listeners':['a','a']", "/admin", "/b"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        struct fuse_model *model = fuse_model_new();
        struct fuse_snapshot *snapshot = fuse_snapshot_new(model, "");
        fixture_put(model, 1, route(.name = "all"));
        fixture_put(model, 2, route(.name = "older", .path = "/a"));
        fixture_put(model, 3, substitute(rows[i].fields));
        struct fuse_request request = {"GET", "a.test", .path = rows[i].refused};
        const struct fuse_route *route = fuse_decide(snapshot, "default", &request)->route;
        assert_int_equal(route->filters->respond.status, 503);
        assert_string_equal(route->invalid, "cause");
        request.path = rows[i].served;
        assert_null(fuse_decide(snapshot, "default", &request)->route->invalid);
        fuse_snapshot_free(snapshot);
        fuse_model_free(model);
    }
    assert_null(substitute("'match':{'host':'no way'}"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_way_around_is_named_in_either_order),
        cmocka_unit_test(a_route_between_closes_the_way_until_it_goes),
        cmocka_unit_test(a_route_that_a_guard_has_covered_is_named),
        cmocka_unit_test(a_rewritten_path_can_be_closed),
        cmocka_unit_test(a_rewrite_may_lead_to_an_exception),
        cmocka_unit_test(a_rewrite_on_another_host_may_lead_to_an_exception),
        cmocka_unit_test(a_route_on_a_host_without_guards_may_close_a_way),
        cmocka_unit_test(a_host_is_guarded_until_its_last_guard_goes),
        cmocka_unit_test(every_path_of_a_method_is_named),
        cmocka_unit_test(a_guard_by_hand_names_the_bindings_of_its_handlers),
        cmocka_unit_test(a_path_in_the_wrong_case_does_not_reach_the_guarded_target),
        cmocka_unit_test(what_cannot_be_used_of_a_match_is_widened),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
