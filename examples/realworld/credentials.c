/* Passwords by libsodium (Argon2id), and tokens by libjwt (HS256). */
#include <jwt.h>
#include <sodium.h>
#include <strings.h>
#include <time.h>

#include "conduit.h"

enum { PASSES = 2, MEMORY_BYTES = 19 << 20, TOKEN_LIFE_S = 7 * 86400 };

static unsigned char key[32];

/* The first instance's key becomes that of all. */
int load_token_key(struct chassis *c, void *data, struct chassis_error *err)
{
    struct chassis_sql_result kept;
    CHASSIS_TRY(sodium_init() < 0 ? CHASSIS_INTERNAL : 0);
    randombytes_buf(key, sizeof key);
    const char *keep = "INSERT INTO token_key VALUES (1, $1)"
                       " ON CONFLICT (id) DO UPDATE SET id = 1 RETURNING secret";
    CHASSIS_TRY(
        chassis_sql(db, CHASSIS_SQL(keep, chassis_sql_bytes(key, sizeof key)), NULL, &kept, err));
    return crypto_hash_sha256(key, kept.cells[0].view.data, kept.cells[0].view.len);
}

int make_token(struct chassis_call *call, const char *user, char **ret_token)
{
    jwt_t *token = NULL;
    char *text = NULL;
    bool made = jwt_new(&token) == 0 && jwt_add_grant(token, "sub", user) == 0 &&
                jwt_add_grant_int(token, "exp", time(NULL) + TOKEN_LIFE_S) == 0 &&
                jwt_set_alg(token, JWT_ALG_HS256, key, sizeof key) == 0 &&
                (text = jwt_encode_str(token)) != NULL;
    if (made) {
        *ret_token = chassis_arena_strdup(chassis_call_answer_arena(call), text);
    }
    free(text);
    jwt_free(token);
    return made ? 0 : CHASSIS_INTERNAL;
}

/* The chassis checks "exp". */
int authenticate(struct chassis_call *call, struct chassis_json *claims, void *data,
                 struct chassis_error *err)
{
    const char *header = chassis_call_metadata(call, "authorization");
    if (header == NULL || strncasecmp(header, "Token ", 6) != 0) {
        return 0;
    }
    jwt_t *token = NULL;
    bool valid =
        jwt_decode(&token, header + 6, key, sizeof key) == 0 && jwt_get_alg(token) == JWT_ALG_HS256;
    if (valid) {
        chassis_json_add_text(claims, "sub", jwt_get_grant(token, "sub"));
        chassis_json_add_int(claims, "exp", jwt_get_grant_int(token, "exp"));
    }
    jwt_free(token);
    return valid ? 0 : chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "the token is not valid");
}

int hash_password(struct chassis_call *call, const char *password, const char **ret_hash)
{
    char *hash = chassis_arena_alloc(chassis_call_answer_arena(call), crypto_pwhash_STRBYTES);
    if (crypto_pwhash_str(hash, password, strlen(password), PASSES, MEMORY_BYTES) != 0) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    *ret_hash = hash;
    return 0;
}

bool password_matches(const char *hash, const char *password)
{
    return crypto_pwhash_str_verify(hash, password, strlen(password)) == 0;
}
