/* Access rules as data, and what they allow. The stored form is draft.access.v1.Rules.
 *
 * Invariants: nothing here knows a clock, a call or a thread. Equal changes of equal rules give
 * equal bytes.
 * Threads: rules are constant, so any. Ownership: rules own a copy of their bytes.
 */
#ifndef CHASSIS_ACCESS_RULES_H
#define CHASSIS_ACCESS_RULES_H

#include <chassis/arena.h>

#define ACCESS_KIND_PREFIX  "type.googleapis.com/draft.access.v1."
#define ACCESS_RULES_KIND   ACCESS_KIND_PREFIX "Rules"
#define ACCESS_RULES_KEY    "rules"
#define ACCESS_TOKEN_PREFIX "draft_"
#define ACCESS_ANYONE       "anyone"
/* The platform's services register this key, since they enforce the rules. Blueprint sets its value
 * to the caller that has registered: its name, "operator", or ACCESS_CERTIFIED_PEER. */
#define ACCESS_METADATA       "draft.access"
#define ACCESS_CERTIFIED_PEER "peer"
/* The rules are strict while this role is bound to anyone. They then also guard Drasi's own data, the
 * streams that devices reach, and the records of machines. The mark is a binding, so that nodes of
 * releases that do not know it keep it through their changes. */
#define ACCESS_STRICT_ROLE "draft.strict"
/* Before the name of a deployed service: its caller, and the role that its deployments write. */
#define ACCESS_DEPLOYED_CALLER "cert:app-"
#define ACCESS_DEPLOYED_ROLE   "draft.app."
/* Roles that deployed services share: that of an environment, and that of projects without `isolate`. */
#define ACCESS_ENVIRONMENT_ROLE "draft.env."
#define ACCESS_UNISOLATED_ROLE  "draft.unisolated"

enum {
    ACCESS_RULES_BYTES_MAX = 256 << 10,
    ACCESS_NAME_MAX = 128, /* of a role or a token */
    ACCESS_TEXT_MAX = 512, /* of a caller, a pattern or a type */
    ACCESS_HASH_LEN = 32,
    ACCESS_TOKEN_LEN = 46, /* the prefix, and 160 random bits in hexadecimal */
};

/* The numbers of these two are those of the contract. */
enum access_mode { ACCESS_OFF, ACCESS_DRY_RUN, ACCESS_ON };

enum access_right {
    ACCESS_NO_RIGHT,
    ACCESS_READ_RECORDS,
    ACCESS_WRITE_RECORDS,
    ACCESS_REGISTER_SERVICES,
    ACCESS_FIND_SERVICES,
    ACCESS_CALL_SERVICES,
    ACCESS_PRODUCE_STREAMS,
    ACCESS_CONSUME_STREAMS,
    ACCESS_MANAGE_STREAMS,
    ACCESS_READ_ROUTES,
    ACCESS_WRITE_ROUTES,
    ACCESS_EXPOSE_SERVICES,
    ACCESS_RIGHTS,
};

/* The greatest built-in role of a caller. */
enum access_builtin { ACCESS_NO_BUILTIN, ACCESS_VIEWER, ACCESS_OPERATOR };

struct access_permission {
    struct chassis_view role, pattern, type;
    enum access_right right;
};

struct access_binding {
    struct chassis_view role, caller;
    /* Derived by access_rules_parse. */
    size_t first, n; /* the role's permissions */
    enum access_builtin builtin;
};

struct access_token {
    struct chassis_view name, hash;
    uint64_t expires_s; /* 0 = never */
};

struct access_rules {
    enum access_mode mode;
    struct access_permission *permissions; /* by role */
    struct access_binding *bindings;       /* by caller */
    struct access_token *tokens;           /* by hash */
    struct chassis_view *change_streams;
    size_t n_permissions, n_bindings, n_tokens, n_change_streams;
    struct chassis_view issuer;
    bool has_builtins; /* some binding is of a built-in role */
    bool is_strict;
    struct chassis_arena arena;
};

/* All names that one caller has proved. "anyone" is implied. */
struct access_caller {
    const struct chassis_view *names;
    size_t n;
    bool writes; /* the call changes something, so the role viewer does not count */
};

struct access_need {
    enum access_right right;  /* ACCESS_NO_RIGHT: any name will do */
    struct chassis_view name; /* of routes: the host, "*.suffix" or "*" */
    struct chassis_view type; /* of records: the message's full name; empty = all types */
    bool prefix;              /* all names that begin with `name` */
    unsigned others;          /* bits 1 << right: rights that do as well */
};

/* --- rules.c: the stored form --- */

/* CHASSIS_MALFORMED. Empty bytes are rules that are off. */
int access_rules_parse(struct chassis_view encoded, struct access_rules **ret_rules,
                       struct chassis_error *err);
void access_rules_free(struct access_rules *rules); /* NULL is fine */
void access_rules_encode(const struct access_rules *rules, struct chassis_buf *out);

/* --- change.c --- */

/* Appends `rules` without `remove` and with `add`, in the mode of `add`. A permission without a right
 * removes its whole role. CHASSIS_INVALID_ARGUMENT, CHASSIS_NOT_FOUND, CHASSIS_ALREADY_EXISTS (a
 * token), CHASSIS_RESOURCE_EXHAUSTED. */
int access_rules_change(const struct access_rules *rules, const struct access_rules *add,
                        const struct access_rules *remove, struct chassis_buf *out,
                        struct chassis_error *err);
int access_check_caller(struct chassis_view caller, struct chassis_error *err);
int access_check_permission(enum access_right right, struct chassis_view pattern,
                            struct chassis_view type, struct chassis_error *err);

/* --- decide.c; the mode does not count here --- */

bool access_allows(const struct access_rules *rules, const struct access_caller *caller,
                   const struct access_need *need);
/* Appends why, as "none of its roles (a, b) has 'write' on records 'x'". */
void access_explain(const struct access_rules *rules, const struct access_caller *caller,
                    const struct access_need *need, struct chassis_buf *out);
/* Returns CHASSIS_PERMISSION_DENIED. The text names caller, right and resource. */
int access_refuse(const struct access_caller *caller, const struct access_need *need,
                  struct chassis_error *err);
/* Appends the line of draft.yaml that grants the need, and where it belongs. False unless the caller
 * is a deployed service, and the pattern is plain text. */
bool access_suggest_line(struct chassis_view caller, const struct access_need *need,
                         struct chassis_buf *out);
enum access_builtin access_builtin_of(const struct access_rules *rules,
                                      const struct access_caller *caller);
/* Whether the rules allow it to some caller that a token proves: a token of Blueprint, or a user. */
bool access_allows_some_token(const struct access_rules *rules, const struct access_need *need);
/* Whether a process with this value of ACCESS_METADATA has its rights by its certificate. */
bool access_is_certified(struct chassis_view registered_as);
/* Changes whenever the caller's permissions with this right change. 0: it has none. */
uint64_t access_fingerprint(const struct access_rules *rules, const struct access_caller *caller,
                            enum access_right right);
/* NULL if there is none. It may have expired. */
const struct access_token *access_token_by_hash(const struct access_rules *rules,
                                                const uint8_t hash[ACCESS_HASH_LEN]);
/* Whether a stream has Blueprint's changes, or by its name is one for their dead letters. */
bool access_is_change_stream(const struct access_rules *rules, struct chassis_view stream);
/* Whether events of this type are published to those streams. A dead letter keeps the type. */
bool access_is_change_type(struct chassis_view type);

/* What it takes to see all that those changes show. */
enum { ACCESS_CHANGE_NEEDS = 3 };
extern const struct access_need access_change_needs[ACCESS_CHANGE_NEEDS];
/* The name by which a caller is shown. */
struct chassis_view access_name_of(const struct access_caller *caller, enum access_right right);

/* What it takes to read or write records. `kind` is a type URL or a type. Routes that are kept as
 * records need the right on all routes. Every caller with a name may read the rules. */
struct access_need access_need_of_records(bool write, struct chassis_view kind,
                                          struct chassis_view key, bool prefix);
/* The need that a pattern stands for, and back. */
struct access_need access_need_of_pattern(enum access_right right, struct chassis_view pattern,
                                          struct chassis_view type);
void access_pattern_of(const struct access_need *need, struct chassis_buf *out);

const char *access_verb(enum access_right right);     /* "write" */
const char *access_resource(enum access_right right); /* "records" */
/* ACCESS_NO_RIGHT if the resource has no such right. */
enum access_right access_right_of(struct chassis_view verb, struct chassis_view resource);

#endif
