/* One validated version of a route, as a plain C struct.
 *
 * Invariants: a route is immutable. Every field is within the limits of validate.h. Regular
 * expressions are compiled. Strings are never NULL ("" = unset). Header names and hosts are in
 * lower case, IP addresses in their shortest form.
 * Threads: any; the reference count is atomic.
 * Ownership: every owner calls fuse_route_unref. A route is one allocation, apart from its regular
 * expressions, its filters and its closed form. */
#ifndef FUSE_CONTROL_PLANE_ROUTE_H
#define FUSE_CONTROL_PLANE_ROUTE_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>

struct fuse_filters;
struct fuse_regex;

enum {
    FUSE_NAME_MAX = 128,
    FUSE_LIST_MAX = 16, /* targets, matches of one kind, methods, groups, listeners */
};

/* In the order of StringMatch's oneof: the number of the field minus one. */
enum fuse_match_kind {
    FUSE_MATCH_EXACT,
    FUSE_MATCH_PREFIX,
    FUSE_MATCH_SUFFIX,
    FUSE_MATCH_CONTAINS,
    FUSE_MATCH_REGEX,
    FUSE_MATCH_PRESENT,
};
struct fuse_string_match {
    enum fuse_match_kind kind;
    bool invert;
    const char *text;
    struct fuse_regex *regex; /* of FUSE_MATCH_REGEX */
};
struct fuse_named_match { /* a header or a query parameter */
    const char *name;
    struct fuse_string_match value;
};

enum fuse_path_kind { /* in the order of precedence */
                      FUSE_PATH_EXACT,
                      FUSE_PATH_PREFIX,
                      FUSE_PATH_REGEX,
};

struct fuse_target {
    const char *service; /* "" = host and port; without those, the proxy answers (filters.h) */
    const char *host;
    uint16_t port;
    uint32_t weight;      /* 1 for a single target */
    const char *tls_name; /* of host and port; "" = no TLS */
};

/* Bits of fuse_retry.on: 1 << (number of draft.routing.v1.RetryOn). */
enum {
    FUSE_RETRY_CONNECT = 0x002,
    FUSE_RETRY_CODES = 0x400, /* no RetryOn: there are `codes` */
    FUSE_RETRY_SENT = 0x41c,  /* that, RESET, GATEWAY_ERROR, SERVER_ERROR: it may have run */
    FUSE_RETRY_GRPC = 0x3e0,  /* these look at gRPC's trailers */
};
/* The statuses that every proxy can retry on. */
enum { FUSE_RETRY_STATUSES = 10 };
extern const uint16_t fuse_retry_statuses[FUSE_RETRY_STATUSES];
struct fuse_retry {
    uint16_t on; /* 0 = no retries */
    uint16_t retries;
    uint16_t codes;   /* a bit for each of fuse_retry_statuses */
    bool all_methods; /* requests with side effects are repeated too */
    uint64_t per_try_timeout_ms, backoff_base_ms, backoff_max_ms; /* 0 = unset */
};

/* The numbers of the fields in HashKey's oneof. */
enum fuse_hash_kind {
    FUSE_HASH_NONE,
    FUSE_HASH_HEADER,
    FUSE_HASH_COOKIE,
    FUSE_HASH_SOURCE_ADDRESS,
    FUSE_HASH_QUERY,
};

struct fuse_breaker {
    bool set;
    uint32_t max_connections, max_pending_requests, max_requests, max_retries; /* 0 = unset */
};
struct fuse_outlier {
    bool set;
    uint8_t max_ejection_percent; /* this and the rest have their defaults filled in */
    uint32_t consecutive_errors;
    uint64_t interval_ms, base_ejection_ms;
};

#define FUSE_ANY_SERVICE "/[^/]+/"

/* A model holds many thousands, so the small members stand together. */
struct fuse_route {
    const char *name;
    const char *host;              /* "*", "*.suffix" or a name */
    const char *path;              /* for gRPC: "/pkg.Svc/" or "/pkg.Svc/Method" */
    struct fuse_regex *path_regex; /* of FUSE_PATH_REGEX */
    enum fuse_path_kind path_kind;
    int32_t priority;

    const char *const *methods;
    const struct fuse_named_match *headers; /* includes HeaderMatchOptions */
    const struct fuse_named_match *queries;
    const struct fuse_target *targets; /* none only if the proxy answers itself */
    const char *const *listeners;      /* none = all */
    const char *const *groups;         /* none = all */
    uint8_t n_methods, n_headers, n_queries, n_targets, n_listeners, n_groups;

    bool grpc; /* only gRPC requests */
    /* The prefix ends at a "/" or at the end; it has no final "/" unless it is one. */
    bool by_segments;
    bool by_method; /* the regular expression is FUSE_ANY_SERVICE and a gRPC method */
    bool http2, strict_weights, gateway_api;
    /* The user wrote the only target as `endpoint`, or headers[0] as HeaderMatchOptions. The route
     * is shown in the same form. */
    bool by_endpoint, by_header_option;
    bool automatic_certificate;
    bool is_public; /* it is meant to lack the guards of other routes (checks/bypass.h) */
    bool widened;   /* a substitute that lacks a part of its record's match */

    const char *prefix_rewrite;
    uint64_t timeout_ms, attempt_timeout_ms; /* 0 = none */
    const struct fuse_filters *filters;      /* never NULL; see filters.h */
    struct fuse_retry retry;
    const char *hash_name;
    enum fuse_hash_kind hash_kind;
    struct fuse_breaker breaker;
    struct fuse_outlier outlier;

    char *invalid; /* of a substitute (invalid.h): why the record cannot be used. Else NULL. */
    /* If the route has access control or is a substitute: what a proxy gets while the route
     * is withheld, so that no other route takes its requests. That one answers 503, and is its own
     * `closed`. Else NULL. */
    struct fuse_route *closed;
    struct chassis_view encoded; /* the Route message, defaults filled in */
    uint32_t refs;               /* private to route.c */
};

/* Returns a deep copy with one reference, and takes over expressions and filters. NULL strings
 * become "", an empty host "*", and an empty prefix "/". */
struct fuse_route *fuse_route_new(const struct fuse_route *from);
/* For a new route without access control, before it is shared. Copies `cause`. */
void fuse_route_make_substitute(struct fuse_route *route, const char *cause, bool widened);
struct fuse_route *fuse_route_ref(const struct fuse_route *route);
/* NULL is fine. */
void fuse_route_unref(const struct fuse_route *route);
/* For a draft that is abandoned before fuse_route_new takes over those parts. */
void fuse_route_free_parts(const struct fuse_route *route);
/* Counts the extra conditions: one each for the method list, a header, a query parameter, gRPC. */
unsigned fuse_route_conditions(const struct fuse_route *route);
/* Of routes with the same path, the higher one comes first. A route that matches by segments or has
 * `gateway_api` ranks its method above any number of headers, and those above query parameters. In the
 * others each condition counts like a header. A widened substitute ranks above all. */
unsigned fuse_route_rank(const struct fuse_route *route);
/* True if the path that a prefix has matched must end there or go on with "/". */
bool fuse_route_needs_boundary(const struct fuse_route *route);
/* True if the route also serves more exact hosts, after their own routes. */
bool fuse_route_is_fallback(const struct fuse_route *route);
#define FUSE_CHALLENGE_PATH "/.well-known/acme-challenge"
#define FUSE_BASE64_URL     "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
enum { FUSE_CHALLENGE_TOKEN_MAX = 256 }; /* characters of base64url */
/* True if the route takes only challenges of ACME. More exact hosts do not hide it (snapshot.h). */
bool fuse_route_is_for_challenges(const struct fuse_route *route);
/* True if the route has an authorization server or allows only some addresses. */
bool fuse_route_has_access_control(const struct fuse_route *route);
/* True if it has access control or a rate limit. */
bool fuse_route_has_guard(const struct fuse_route *route);
/* The field that gives it that, for messages. */
const char *fuse_route_access_field(const struct fuse_route *route);
/* The targets, then those of the mirrors, then the authorization server. NULL beyond. */
const struct fuse_target *fuse_route_destination(const struct fuse_route *route, unsigned i);
/* True if the route has access control or a rate limit, or answers with an error. */
bool fuse_route_keeps_out(const struct fuse_route *route);
/* True if the route's targets need clusters or backends of their own. */
bool fuse_route_has_policies(const struct fuse_route *route);
/* The methods without side effects (RFC 9110, 9.2.1). */
enum { FUSE_SAFE_METHODS = 4 };
extern const char *const fuse_safe_methods[FUSE_SAFE_METHODS];
/* True if the route has conditions of retries that hold for those methods only. */
bool fuse_retry_is_for_safe_methods(const struct fuse_retry *retry);
/* False for a target of weight 0 among several, or one that the proxy answers for. Such a target gets
 * no cluster. */
bool fuse_target_is_used(const struct fuse_route *route, unsigned i);
/* True if the route is only on the listener for the programs of a machine. */
bool fuse_route_is_local(const struct fuse_route *route);
/* True if target i of `a` and target k of `b` are used, and are the same service or address. */
bool fuse_targets_are_same(const struct fuse_route *a, unsigned i, const struct fuse_route *b,
                           unsigned k);
bool fuse_routes_share_a_target(const struct fuse_route *a, const struct fuse_route *b);
/* True if `text` is in the list. An empty list stands for all texts. */
bool fuse_list_admits(const char *const *list, unsigned n, const char *text);
bool fuse_route_in_group(const struct fuse_route *route, const char *group);
/* Before the name of a listener: it has only the routes that name it. */
#define FUSE_NAMED_ONLY "="
bool fuse_route_on_listener(const struct fuse_route *route, const char *listener);

#endif
