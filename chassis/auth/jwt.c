/* Tokens of any issuer: their form and their claims (RFC 7515, 7519, 8725). */
#include "auth/jose.h"
#include "base/base64.h"
#include "base/json_text.h"
#include "base/view.h"
#include "log/mistake.h"

#define SECONDS_MAX 1e15
#define NEVER_MAX   2e19 /* above the largest integer, which some write for "never" */
/* The years 2001 to 2103. The usual numbers for "never" lie outside them in every unit. */
#define PLAUSIBLE_MIN_S 1.0000001e9
#define PLAUSIBLE_MAX_S 4.2e9

/* ---- JSON ---- */

struct lexer jose_lexer(struct chassis_view json, struct chassis_arena *arena)
{
    const uint8_t *text = json.len != 0 ? json.data : (const uint8_t *)"";
    return (struct lexer){text, text, text + json.len, arena, NULL};
}

static struct chassis_view find(const struct chassis_jwt_object *object, struct chassis_view name)
{
    for (size_t i = 0; i < object->n; i++) {
        if (chassis_view_eq(object->members[i].name, name)) {
            return object->members[i].json;
        }
    }
    return chassis_view(NULL, 0);
}

bool jose_object_take(struct lexer *l, struct chassis_jwt_object *ret_object)
{
    struct chassis_jwt_member members[CHASSIS_JWT_CLAIMS_MAX];
    struct chassis_jwt_object object = {members, 0, l->arena};
    if (!lex_take(l, '{')) {
        return false;
    }
    while (!lex_take(l, '}')) {
        struct chassis_view name;
        if (object.n == CHASSIS_JWT_CLAIMS_MAX || (object.n != 0 && !lex_take(l, ',')) ||
            lex_string(l, &name) != 0 || find(&object, name).len != 0 || !lex_take(l, ':')) {
            return false;
        }
        const uint8_t *from = l->p;
        if (lex_skip(l, 1) != 0) {
            return false;
        }
        members[object.n++] = (struct chassis_jwt_member){name, {from, (size_t)(l->p - from)}};
    }
    void *kept = chassis_arena_alloc(l->arena, (object.n + 1) * sizeof *members);
    if (kept != NULL) {
        object.members = memcpy(kept, members, object.n * sizeof *members);
        *ret_object = object;
    }
    return kept != NULL;
}

bool jose_object_parse(struct chassis_view json, struct chassis_arena *arena,
                       struct chassis_jwt_object *ret_object)
{
    struct lexer l = jose_lexer(json, arena);
    return jose_object_take(&l, ret_object) && lex_at_end(&l);
}

struct chassis_view jose_member(const struct chassis_jwt_object *object, const char *name)
{
    struct chassis_view json = find(object, chassis_view_str(name));
    const char *dot = strchr(name, '.');
    struct chassis_jwt_object inner;
    if (json.len == 0 && dot != NULL &&
        jose_object_parse(find(object, chassis_view(name, (size_t)(dot - name))), object->arena,
                          &inner)) {
        return jose_member(&inner, dot + 1);
    }
    return json;
}

struct chassis_view jose_text(const struct chassis_jwt_object *object, const char *name)
{
    struct lexer l = jose_lexer(jose_member(object, name), object->arena);
    struct chassis_view text;
    return lex_string(&l, &text) == 0 ? text : chassis_view(NULL, 0);
}

/* ---- claims ---- */

static struct lexer claim_lexer(const struct chassis_jwt *jwt, const char *claim)
{
    return jose_lexer(jose_member(&jwt->claims, claim), jwt->claims.arena);
}

bool chassis_jwt_text(const struct chassis_jwt *jwt, const char *claim,
                      struct chassis_view *ret_text)
{
    struct lexer l = claim_lexer(jwt, claim);
    return lex_string(&l, ret_text) == 0;
}

/* Converts a time that is a plausible date only in a smaller unit. As seconds it would never come. */
static double convert_to_seconds(double time, const char *claim)
{
    static const char *const warnings[] = {
        "a claim has its time in milliseconds, and is read so: give it in seconds",
        "a claim has its time in microseconds, and is read so: give it in seconds",
        "a claim has its time in nanoseconds, and is read so: give it in seconds"};
    double seconds = time;
    for (size_t i = 0; i < sizeof warnings / sizeof *warnings; i++) {
        seconds /= 1000;
        if (seconds >= PLAUSIBLE_MIN_S && seconds <= PLAUSIBLE_MAX_S) {
            log_mistake(warnings[i], "claim", claim);
            return seconds;
        }
    }
    return time < SECONDS_MAX ? time : SECONDS_MAX;
}

bool chassis_jwt_seconds(const struct chassis_jwt *jwt, const char *claim, int64_t *ret_s)
{
    struct lexer l = claim_lexer(jwt, claim);
    struct chassis_view text;
    double time;
    bool limits_life = strcmp(claim, "exp") == 0 || strcmp(claim, "nbf") == 0;
    bool good = lex_number(&l, &text) == 0 && text_parse_double(text, false, &time) && time >= 0 &&
                time <= (limits_life ? NEVER_MAX : SECONDS_MAX);
    if (good) {
        *ret_s = (int64_t)(limits_life ? convert_to_seconds(time, claim) : time);
    }
    return good;
}

static void collect_words(struct chassis_view text, struct chassis_buf *items)
{
    for (size_t from = 0, i = 0; i <= text.len; i++) {
        if (i == text.len || text.data[i] == ' ') {
            struct chassis_view word = chassis_view(text.data + from, i - from);
            chassis_buf_append(items, &word, word.len != 0 ? sizeof word : 0);
            from = i + 1;
        }
    }
}

size_t chassis_jwt_list(const struct chassis_jwt *jwt, const char *claim,
                        const struct chassis_view **ret_items)
{
    struct lexer l = claim_lexer(jwt, claim);
    struct chassis_buf items = {0};
    struct chassis_view text;
    if (lex_take(&l, '[')) {
        while (lex_string(&l, &text) == 0) {
            chassis_buf_append(&items, &text, sizeof text);
            lex_take(&l, ',');
        }
    } else if (lex_string(&l, &text) == 0) {
        collect_words(text, &items);
    }
    struct chassis_view kept = chassis_arena_copy(l.arena, chassis_buf_view(&items));
    chassis_buf_fini(&items);
    *ret_items = (const void *)kept.data;
    return kept.data != NULL ? kept.len / sizeof text : 0;
}

bool chassis_jwt_has(const struct chassis_jwt *jwt, const char *claim, const char *item)
{
    const struct chassis_view *items;
    for (size_t n = chassis_jwt_list(jwt, claim, &items); n > 0; n--) {
        if (jose_is(items[n - 1], item)) {
            return true;
        }
    }
    return false;
}

/* ---- tokens ---- */

#define REFUSE(err, ...)                                                                           \
    chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "token refused: " __VA_ARGS__)

static bool decode(const uint8_t *from, const uint8_t *to, struct chassis_arena *arena,
                   struct chassis_view *ret_bytes)
{
    struct chassis_view text = chassis_view(from, (size_t)(to - from));
    uint8_t *bytes = chassis_arena_alloc(arena, text.len + 1);
    ret_bytes->data = bytes;
    return bytes != NULL && base64_decode_to(text, BASE64_STRICT_URL, bytes, &ret_bytes->len);
}

int chassis_jwt_parse(struct chassis_view token, struct chassis_arena *arena,
                      struct chassis_jwt *ret_jwt, struct chassis_error *err)
{
    if (token.len > CHASSIS_JWT_BYTES_MAX) {
        return REFUSE(err, "it is longer than %d bytes", CHASSIS_JWT_BYTES_MAX);
    }
    if (token.len != 0 && (token.data[0] == '"' || token.data[0] == '\'')) {
        return REFUSE(err, "it is in quotes: send it without them");
    }
    if (token.len > 7 && strncasecmp((const char *)token.data, "Bearer ", 7) == 0) {
        return REFUSE(err, "the word 'Bearer' is given twice");
    }
    const uint8_t *first = token.len != 0 ? memchr(token.data, '.', token.len) : NULL;
    const uint8_t *last = first != NULL ? memrchr(token.data, '.', token.len) : NULL;
    struct chassis_view header_json, claims_json;
    struct chassis_jwt jwt;
    if (first == last || !decode(token.data, first, arena, &header_json) ||
        !decode(first + 1, last, arena, &claims_json) ||
        !decode(last + 1, token.data + token.len, arena, &jwt.signature)) {
        return REFUSE(err, "it is no JWT of three parts in base64url");
    }
    if (!jose_object_parse(header_json, arena, &jwt.header) ||
        !jose_object_parse(claims_json, arena, &jwt.claims)) {
        return REFUSE(err, "header and claims must be JSON objects of at most %d different names",
                      CHASSIS_JWT_CLAIMS_MAX);
    }
    jwt.signed_text = chassis_view(token.data, (size_t)(last - token.data));
    jwt.key_id = jose_text(&jwt.header, "kid");
    jwt.type = jose_text(&jwt.header, "typ");
    jwt.algorithm = jose_text(&jwt.header, "alg");
    if (jose_is(jwt.algorithm, "Ed25519")) { /* the newer name, of RFC 9864 */
        jwt.algorithm = chassis_view_str("EdDSA");
    }
    if (!jose_algorithm_known(jwt.algorithm)) {
        return REFUSE(err, "its algorithm is not RS, PS or ES with 256, 384 or 512, or EdDSA");
    }
    if (jose_member(&jwt.header, "crit").len != 0) {
        return REFUSE(err, "the header 'crit' is not supported");
    }
    *ret_jwt = jwt;
    return 0;
}

/* A single audience is one name, even if it has spaces. */
bool chassis_jwt_is_for(const struct chassis_jwt *jwt, const char *audience)
{
    struct chassis_view one;
    return chassis_jwt_text(jwt, "aud", &one) ? jose_is(one, audience)
                                              : chassis_jwt_has(jwt, "aud", audience);
}

bool chassis_jwt_is_from(const struct chassis_jwt *jwt, struct chassis_view issuer)
{
    const size_t mark_len = strlen(CHASSIS_JWT_TENANT);
    struct chassis_view name = jose_text(&jwt->claims, "iss");
    const uint8_t *mark =
        issuer.len != 0 ? memmem(issuer.data, issuer.len, CHASSIS_JWT_TENANT, mark_len) : NULL;
    if (mark == NULL) {
        return chassis_view_eq(name, issuer);
    }
    struct chassis_view tenant = jose_text(&jwt->claims, "tid");
    size_t head = (size_t)(mark - issuer.data), tail = issuer.len - head - mark_len;
    return tenant.len != 0 && memchr(tenant.data, '/', tenant.len) == NULL &&
           name.len == head + tenant.len + tail && memcmp(name.data, issuer.data, head) == 0 &&
           memcmp(name.data + head, tenant.data, tenant.len) == 0 &&
           memcmp(name.data + head + tenant.len, mark + mark_len, tail) == 0;
}

int chassis_jwt_verify(const struct chassis_jwt *jwt, const struct chassis_jwks *keys,
                       const struct chassis_jwt_rules *rules, struct chassis_error *err)
{
    bool by_issuer = rules->issuer != NULL && strstr(rules->issuer, CHASSIS_JWT_TENANT) != NULL;
    if (!chassis_jwt_key_known(jwt, keys)) {
        return REFUSE(err, "the key that signed it is not known");
    }
    if (!jose_signature_valid(jwt, keys, by_issuer)) {
        return REFUSE(err, "wrong signature");
    }
    return chassis_jwt_check_claims(jwt, rules, err);
}

int chassis_jwt_check_claims(const struct chassis_jwt *jwt, const struct chassis_jwt_rules *rules,
                             struct chassis_error *err)
{
    int64_t expires_s, begins_s = 0;
    if (!chassis_jwt_seconds(jwt, "exp", &expires_s) ||
        (jose_member(&jwt->claims, "nbf").len != 0 &&
         !chassis_jwt_seconds(jwt, "nbf", &begins_s))) {
        return REFUSE(err, "it needs a time in the claim 'exp', and in 'nbf' if it has that");
    }
    if (rules->now_s - rules->skew_s >= expires_s) {
        return REFUSE(err, "it has expired");
    }
    if (rules->now_s + rules->skew_s < begins_s) {
        return REFUSE(err, "it is not valid yet: check the clocks");
    }
    if (rules->issuer != NULL && !chassis_jwt_is_from(jwt, chassis_view_str(rules->issuer))) {
        return REFUSE(err, "its issuer (claim 'iss') is not '%s'", rules->issuer);
    }
    if (rules->audience != NULL && !chassis_jwt_is_for(jwt, rules->audience)) {
        return REFUSE(err, "its audience (claim 'aud') is not '%s'", rules->audience);
    }
    return 0;
}

/* A media type: case does not matter, and "application/" may be left out (RFC 7515, 4.1.9). */
static bool has_type(const struct chassis_jwt *jwt, const char *type)
{
    const size_t prefix = strlen("application/");
    struct chassis_view name = jwt->type;
    if (name.len > prefix &&
        chassis_view_is_nocase(chassis_view(name.data, prefix), "application/")) {
        name = chassis_view(name.data + prefix, name.len - prefix);
    }
    return chassis_view_is_nocase(name, type);
}

static bool has_claim(const struct chassis_jwt *jwt, const char *claim)
{
    struct lexer l = claim_lexer(jwt, claim);
    return !lex_at_end(&l) && lex_peek(&l) != 'n'; /* null */
}

/* Most issuers give all their tokens the type JWT. Then only claims tell them apart. These two
 * return the claim that does, or NULL. */
static const char *sign_of_an_id_token(const struct chassis_jwt *jwt)
{
    struct chassis_view keycloak = jose_text(&jwt->claims, "typ");
    struct chassis_view cognito = jose_text(&jwt->claims, "token_use");
    /* Some issuers copy the nonce into the access token. */
    bool grants = has_claim(jwt, "scope") || has_claim(jwt, "scp") ||
                  chassis_view_is_nocase(keycloak, "Bearer") || jose_is(cognito, "access");
    return chassis_view_is_nocase(keycloak, "ID") ? "typ"
           : jose_is(cognito, "id")               ? "token_use"
           : has_claim(jwt, "at_hash")            ? "at_hash"
           : has_claim(jwt, "c_hash")             ? "c_hash"
           : has_claim(jwt, "nonce") && !grants   ? "nonce"
                                                  : NULL;
}

static const char *sign_of_another_kind(const struct chassis_jwt *jwt)
{
    static const char *const others[] = {"Logout", "Refresh", "Offline"};
    struct lexer events = claim_lexer(jwt, "events");
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        if (chassis_view_is_nocase(jose_text(&jwt->claims, "typ"), others[i])) {
            return "typ";
        }
    }
    return lex_peek(&events) == '{' ? "events" : NULL; /* RFC 8417 */
}

int chassis_jwt_check_is_access(const struct chassis_jwt *jwt, enum chassis_jwt_kinds kinds,
                                struct chassis_error *err)
{
    if (has_type(jwt, "at+jwt")) {
        return 0;
    }
    if (kinds == CHASSIS_JWT_TYPED_ACCESS) {
        return REFUSE(err, "its header 'typ' is not at+jwt: send an access token");
    }
    if (jwt->type.len != 0 && !has_type(jwt, "JWT") && !has_type(jwt, "JOSE") &&
        !has_type(jwt, "JWS") && !has_type(jwt, "Bearer")) {
        return REFUSE(err, "its header 'typ' is neither at+jwt nor JWT: send an access token");
    }
    const char *sign = sign_of_another_kind(jwt);
    if (sign == NULL && kinds != CHASSIS_JWT_ACCESS_OR_ID) {
        sign = sign_of_an_id_token(jwt);
    }
    return sign == NULL
               ? 0
               : REFUSE(err,
                        "its claim '%s' shows an ID token or another kind: send an access token",
                        sign);
}

void chassis_jwt_sign(const struct chassis_rsa *key, const char *key_id, struct chassis_view claims,
                      struct chassis_buf *out)
{
    struct chassis_buf part = {0};
    size_t start = out->len;
    chassis_buf_append_str(&part, "{\"alg\":\"RS256\",\"typ\":\"JWT\",\"kid\":");
    text_print_string(chassis_view_str(key_id), &part);
    chassis_buf_append_byte(&part, '}');
    base64_encode(chassis_buf_view(&part), BASE64_URL, out);
    chassis_buf_append_byte(out, '.');
    base64_encode(claims, BASE64_URL, out);
    chassis_buf_clear(&part);
    chassis_rsa_sign(key, CHASSIS_RSA_SHA256, chassis_view(out->data + start, out->len - start),
                     &part);
    chassis_buf_append_byte(out, '.');
    base64_encode(chassis_buf_view(&part), BASE64_URL, out);
    chassis_buf_fini(&part);
}
