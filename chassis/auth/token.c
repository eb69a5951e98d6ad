/* Tokens: JWT (RFC 7519) with alg EdDSA (RFC 8037) and no other. */
#include <stdio.h>
#include <strings.h>

#include "auth/audience.h"
#include "auth/internal.h"
#include "auth/jose.h"
#include "base/base64.h"
#include "base/json_text.h"
#include "base/utf8.h"

enum { SKEW_S = 60 };

struct parts {
    struct chassis_view signed_text; /* "header.payload", verbatim */
    uint8_t signature[CHASSIS_AUTH_SIGNATURE_LEN];
    struct chassis_auth_claims claims;
    char audience[AUTH_AUDIENCE_SIZE]; /* "" = any */
};

static int bad(struct chassis_error *err, const char *what)
{
    return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "token refused: %s", what);
}

/* Copies a string member. False if it is missing, empty or too long. */
static bool text_of(const struct chassis_jwt_object *object, const char *name, char *out,
                    size_t size)
{
    struct chassis_view text = jose_text(object, name);
    if (text.len == 0 || text.len >= size || memchr(text.data, '\0', text.len) != NULL) {
        return false;
    }
    memcpy(out, text.data, text.len);
    out[text.len] = '\0';
    return true;
}

/* Digits only: no sign, fraction or exponent. */
static bool number_of(const struct chassis_jwt_object *object, const char *name,
                      int64_t *ret_number)
{
    struct lexer l = jose_lexer(jose_member(object, name), object->arena);
    struct chassis_view text;
    bool good = lex_number(&l, &text) == 0;
    for (size_t i = 0; good && i < text.len; i++) {
        good = text.data[i] >= '0' && text.data[i] <= '9';
    }
    return good && text_parse_i64(text, 0, INT64_MAX, ret_number);
}

/* The header may have only the three members that we write. */
static int read_parts(const struct chassis_jwt *jwt, struct parts *parts, struct chassis_error *err)
{
    struct chassis_auth_claims *claims = &parts->claims;
    int64_t incarnation;
    if (!jose_is(jose_text(&jwt->header, "alg"), "EdDSA")) {
        return bad(err, "algorithm is not EdDSA");
    }
    if (jwt->header.n != 3 || !jose_is(jwt->type, "JWT") ||
        !text_of(&jwt->header, "kid", claims->key_id, sizeof claims->key_id)) {
        return bad(err, "unexpected header");
    }
    if (!text_of(&jwt->claims, "sub", claims->process, sizeof claims->process) ||
        !text_of(&jwt->claims, "name", claims->name, sizeof claims->name) ||
        !number_of(&jwt->claims, "inc", &incarnation) ||
        !number_of(&jwt->claims, "iat", &claims->issued_s) ||
        !number_of(&jwt->claims, "exp", &claims->expires_s) ||
        (jose_member(&jwt->claims, "aud").len != 0 &&
         !text_of(&jwt->claims, "aud", parts->audience, sizeof parts->audience))) {
        return bad(err, "malformed claims");
    }
    if (jwt->signature.len != CHASSIS_AUTH_SIGNATURE_LEN) {
        return bad(err, "malformed signature");
    }
    claims->incarnation = (uint64_t)incarnation;
    memcpy(parts->signature, jwt->signature.data, CHASSIS_AUTH_SIGNATURE_LEN);
    parts->signed_text = jwt->signed_text;
    return 0;
}

static int take_apart(const char *token, struct parts *parts, struct chassis_error *err)
{
    memset(parts, 0, sizeof *parts);
    size_t len = strnlen(token, CHASSIS_AUTH_TOKEN_MAX);
    if (len == CHASSIS_AUTH_TOKEN_MAX) {
        return bad(err, "longer than 1023 bytes");
    }
    _Alignas(max_align_t) uint8_t memory[2 * CHASSIS_AUTH_TOKEN_MAX];
    struct chassis_arena arena;
    struct chassis_jwt jwt;
    chassis_arena_init(&arena, memory, sizeof memory, 0);
    int rc = chassis_jwt_parse(chassis_view(token, len), &arena, &jwt, err);
    rc = rc == 0 ? read_parts(&jwt, parts, err) : rc;
    chassis_arena_fini(&arena);
    return rc;
}

int chassis_auth_token_peek(const char *token, struct chassis_auth_claims *ret_claims,
                            struct chassis_error *err)
{
    struct parts parts;
    int rc = take_apart(token, &parts, err);
    if (rc == 0) {
        *ret_claims = parts.claims;
    }
    return rc;
}

int chassis_auth_token_verify(const char *token,
                              const uint8_t public_key[CHASSIS_AUTH_PUBLIC_KEY_LEN], int64_t now_s,
                              struct chassis_auth_claims *ret_claims, struct chassis_error *err)
{
    struct parts parts;
    int rc = take_apart(token, &parts, err);
    if (rc != 0) {
        return rc;
    }
    if (!chassis_auth_verify(public_key, parts.signed_text, parts.signature)) {
        return bad(err, "wrong signature");
    }
    if (now_s - SKEW_S >= parts.claims.expires_s) {
        return bad(err, "expired");
    }
    if (now_s + SKEW_S < parts.claims.issued_s) {
        return bad(err, "issued in the future: check the clocks");
    }
    *ret_claims = parts.claims;
    return 0;
}

int auth_check_audience(const char *token, const char *name, const char *address,
                        struct chassis_error *err)
{
    struct parts parts;
    int rc = take_apart(token, &parts, err);
    const char *audience = parts.audience;
    if (rc == 0 && audience[0] != '\0' && strcmp(audience, name) != 0 &&
        strcmp(audience, address) != 0) {
        rc = chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                               "token refused: it is only for calls to '%s'", audience);
    }
    return rc;
}

static int write_text(const char *text, struct chassis_buf *out)
{
    if (!chassis_utf8_valid(chassis_view_str(text))) {
        return CHASSIS_INVALID_ARGUMENT;
    }
    text_print_string(chassis_view_str(text), out);
    return 0;
}

static int write_json(const struct chassis_auth_claims *claims, const char *audience,
                      struct chassis_buf *header, struct chassis_buf *payload)
{
    chassis_buf_append_str(header, "{\"alg\":\"EdDSA\",\"typ\":\"JWT\",\"kid\":");
    chassis_buf_append_str(payload, "{\"sub\":");
    int rc = write_text(claims->key_id, header);
    rc = rc == 0 ? write_text(claims->process, payload) : rc;
    chassis_buf_append_str(payload, ",\"name\":");
    rc = rc == 0 ? write_text(claims->name, payload) : rc;
    if (rc == 0 && audience[0] != '\0') {
        chassis_buf_append_str(payload, ",\"aud\":");
        rc = write_text(audience, payload);
    }
    chassis_buf_append_str(header, "}");
    chassis_buf_printf(payload, ",\"inc\":%llu,\"iat\":%lld,\"exp\":%lld}",
                       (unsigned long long)claims->incarnation, (long long)claims->issued_s,
                       (long long)claims->expires_s);
    return rc;
}

int chassis_auth_token_sign(const struct chassis_auth_key *key,
                            const struct chassis_auth_claims *claims,
                            char ret_token[CHASSIS_AUTH_TOKEN_MAX], struct chassis_error *err)
{
    return auth_sign_for_audience(key, claims, "", ret_token, err);
}

int auth_sign_for_audience(const struct chassis_auth_key *key,
                           const struct chassis_auth_claims *claims, const char *audience,
                           char ret_token[CHASSIS_AUTH_TOKEN_MAX], struct chassis_error *err)
{
    if (claims->process[0] == '\0' || claims->name[0] == '\0' || claims->key_id[0] == '\0' ||
        claims->incarnation > INT64_MAX || claims->issued_s < 0 || claims->expires_s < 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a token needs process, name, key id and times since the epoch");
    }
    struct chassis_buf header = {0}, payload = {0}, token = {0};
    int rc = write_json(claims, audience, &header, &payload);
    if (rc != 0) {
        rc = chassis_error_set(err, rc, "process, name or key id of a token is not UTF-8");
    } else {
        uint8_t signature[CHASSIS_AUTH_SIGNATURE_LEN];
        base64_encode(chassis_buf_view(&header), BASE64_URL, &token);
        chassis_buf_append_byte(&token, '.');
        base64_encode(chassis_buf_view(&payload), BASE64_URL, &token);
        chassis_auth_sign(key, chassis_buf_view(&token), signature);
        chassis_buf_append_byte(&token, '.');
        base64_encode(chassis_view(signature, sizeof signature), BASE64_URL, &token);
        if (token.len >= CHASSIS_AUTH_TOKEN_MAX) {
            rc = chassis_error_set(err, CHASSIS_TOO_LARGE, "a token would be %zu bytes, limit %d",
                                   token.len, CHASSIS_AUTH_TOKEN_MAX - 1);
        } else {
            memcpy(ret_token, token.data, token.len + 1);
        }
    }
    chassis_buf_fini(&header);
    chassis_buf_fini(&payload);
    chassis_buf_fini(&token);
    return rc;
}

const char *chassis_auth_bearer(const char *header)
{
    const size_t len = strlen("bearer ");
    if (header == NULL || strncasecmp(header, "bearer ", len) != 0) {
        return NULL;
    }
    return header + len + strspn(header + len, " ");
}
