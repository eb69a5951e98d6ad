/* What protoc-gen-chassis makes of a contract's options: rules, REST paths and OpenAPI.
 *
 * The tables are written by the generator. An author needs only the wrapper of chassis_validate that
 * each message with rules has:
 *
 *     CHASSIS_TRY(shop_Order_validate(order, err));
 *
 * See docs/guide/contracts.md. Threads: any; everything is constant.
 */
#ifndef CHASSIS_CONTRACT_H
#define CHASSIS_CONTRACT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---- buf.validate ---- */

enum chassis_rule_kind {
    /* the value against the operands */
    CHASSIS_RULE_IN,
    CHASSIS_RULE_NOT_IN,
    CHASSIS_RULE_GT,
    CHASSIS_RULE_GTE,
    CHASSIS_RULE_LT,
    CHASSIS_RULE_LTE,
    CHASSIS_RULE_PREFIX,
    CHASSIS_RULE_SUFFIX,
    CHASSIS_RULE_CONTAINS,
    CHASSIS_RULE_NOT_CONTAINS,
    /* the value alone */
    CHASSIS_RULE_FINITE,
    CHASSIS_RULE_DEFINED,
    CHASSIS_RULE_UNIQUE,
    CHASSIS_RULE_EMAIL,
    CHASSIS_RULE_HOSTNAME,
    CHASSIS_RULE_IP,
    CHASSIS_RULE_IPV4,
    CHASSIS_RULE_IPV6,
    CHASSIS_RULE_ADDRESS,
    CHASSIS_RULE_UUID,
    CHASSIS_RULE_TUUID,
    /* the value against `pattern` */
    CHASSIS_RULE_PATTERN,
};

/* What is compared with the operands. */
enum chassis_rule_measure {
    CHASSIS_MEASURE_VALUE,
    CHASSIS_MEASURE_CHARACTERS,
    CHASSIS_MEASURE_BYTES,
    CHASSIS_MEASURE_ITEMS,
};

struct chassis_rule_value {
    uint64_t bits;    /* an integer, the bits of a double, seconds, or the length of `text` */
    int32_t nanos;    /* of a Duration or Timestamp */
    const char *text; /* of a string or bytes */
};

/* A regular expression. Only a contract that has one refers to chassis_pattern_matches, and so only its
 * programs link PCRE2. */
struct chassis_pattern {
    bool (*matches)(struct chassis_pattern *pattern, const char *text, size_t len);
    const char *source;
    void *compiled; /* at the first use */
};
bool chassis_pattern_matches(struct chassis_pattern *pattern, const char *text, size_t len);

struct chassis_rule {
    enum chassis_rule_kind kind;
    enum chassis_rule_measure measure;
    bool or_next; /* it is enough that this rule or the next one holds */
    const struct chassis_rule_value *operands;
    size_t n_operands;
    const char *reason; /* "STRING_MIN_LEN" */
    const char *wanted; /* "at least 1 is needed" */
    struct chassis_pattern *pattern;
};

struct chassis_message_rules;

/* Of a field, or of the items, keys or values in it. */
struct chassis_value_rules {
    const struct chassis_rule *rules;
    size_t n_rules;
    bool required, skip_zero;
    const struct chassis_message_rules *message; /* of a value that is a message, or NULL */
};

struct chassis_field_rules {
    uint32_t number;
    struct chassis_value_rules field;
    struct chassis_value_rules keys, items; /* of a map; `items` also of a list */
};

/* Fields of which at most one may be set. */
struct chassis_oneof_rule {
    const char *name; /* of a oneof; "" for the option of a message */
    const uint32_t *numbers;
    size_t n_numbers;
    bool required;
};

/* The validation rules of one message type. */
struct chassis_message_rules {
    const struct chassis_field_rules *fields;
    size_t n_fields;
    const struct chassis_oneof_rule *oneofs;
    size_t n_oneofs;
};

/* CHASSIS_INVALID_ARGUMENT with a text that names the fields of `message` that break a rule. */
int chassis_validate(const struct chassis_message_rules *rules, const void *message,
                     struct chassis_error *err);

/* ---- draft.api ---- */

/* The fields of the message draft.api.Json. */
enum chassis_json_style {
    CHASSIS_STYLE_IGNORE_UNKNOWN = 1,
    CHASSIS_STYLE_ZERO_VALUES = 2,
    CHASSIS_STYLE_PROTO_NAMES = 4,
    CHASSIS_STYLE_INT64_NUMBERS = 8,
    CHASSIS_STYLE_NULLS = 16,
    CHASSIS_STYLE_REFUSE_NEAR_MISSES = 32,
    CHASSIS_STYLE_MASK_FROM_BODY = 64,
    CHASSIS_STYLE_TIME_DIGITS = 0x1000, /* times time_digits + 1; the highest part of a style */
};

/* The code of partial updates. Only a contract that has one refers to it. */
struct chassis_update_ops;
extern const struct chassis_update_ops chassis_update_ops;

/* Of a method with the option partial_update. */
struct chassis_update {
    const struct chassis_update_ops *ops;
    uint32_t resource, mask; /* numbers of fields of the request */
    /* The fields of the resource that REST paths bind. They are always validated. Ends with NULL. */
    const char *const *keys;
};

/* ---- google.api.http ---- */

struct chassis_rest_binding {
    const char *method;        /* "GET"; "*" = any */
    const char *pattern;       /* "/v1/products/{sku}" */
    const char *body;          /* a field of the request, "*", or "" for none */
    const char *response_body; /* a field of the response, or "" for all */
};

/* ---- OpenAPI ---- */

struct chassis_openapi_operation {
    const char *rpc;         /* "Get" */
    const char *path, *verb; /* "/v1/products/{sku}", "get" */
    const char *members;     /* of the Operation Object: JSON without the braces */
};

/* A named schema of an OpenAPI document, as JSON. */
struct chassis_openapi_schema {
    const char *name, *json;
};

/* The parts of a document that describe one service. Each list ends with a zeroed row. */
struct chassis_openapi {
    const char *tag; /* the Tag Object */
    const struct chassis_openapi_operation *operations;
    const struct chassis_openapi_schema *schemas;
    const char *servers, *license; /* the Server Objects as a list, the License Object; or NULL */
    const char *security;          /* the Security Scheme Object; NULL = a bearer token */
};

#ifdef __cplusplus
}
#endif

#endif
