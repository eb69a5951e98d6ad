/* Making certificates: an authority, requests (PKCS #10) and their signatures. New keys are ECDSA
 * on P-256. Everything is text in PEM.
 *
 * Threads: any. Ownership: results are appended to the caller's buffers. Wipe those with a key.
 */
#ifndef CHASSIS_AUTH_AUTHORITY_H
#define CHASSIS_AUTH_AUTHORITY_H

#include <chassis/buf.h>

enum {
    AUTHORITY_PEM_MAX = 16 << 10, /* bytes of a request, a key or an authority's certificate */
    AUTHORITY_NAMES_MAX = 32,
    AUTHORITY_YEAR_S = 365 * 24 * 3600,
    AUTHORITY_SKEW_S = 3600, /* a certificate begins this much earlier, for clocks that lag */
};

struct authority {
    struct chassis_view certificate, key;
};

/* A self-signed authority for twenty years. */
void authority_make(int64_t now_s, struct chassis_buf *certificate, struct chassis_buf *key);
/* It is self-signed, may sign, has not expired and fits its key. Else CHASSIS_INVALID_ARGUMENT. */
int authority_check(const struct authority *a, int64_t now_s, struct chassis_error *err);
/* A new key, and the request for its certificate. */
void authority_request(struct chassis_buf *request, struct chassis_buf *key);

/* A DNS name, which may begin with "*.", or an IP address. */
bool authority_name_valid(const char *name);
bool authority_name_is_address(const char *name);

struct authority_order {
    struct chassis_view request; /* only its public key is used */
    const char *const *names;    /* the first is the holder's, and no address */
    size_t n_names;
    int64_t now_s;
    uint64_t lifetime_s; /* is cut at the authority's end */
    uint64_t generation; /* of the list of revocations (auth/certificate_id.h) */
};
/* A certificate for servers and clients. CHASSIS_INVALID_ARGUMENT for a bad order,
 * CHASSIS_FAILED_PRECONDITION for a bad authority. */
int authority_sign(const struct authority *a, const struct authority_order *order,
                   struct chassis_buf *certificate, struct chassis_error *err);

struct authority_facts {
    int64_t begins_s, ends_s;
    size_t n_names;
    char names[AUTHORITY_NAMES_MAX][256]; /* DNS names and addresses, in their order */
};
/* Of the first certificate in the text. CHASSIS_INVALID_ARGUMENT. */
int authority_describe(struct chassis_view certificate, struct authority_facts *ret_facts,
                       struct chassis_error *err);
/* Whether the first certificates of the two texts are for one key. */
bool authority_same_key(struct chassis_view certificate, struct chassis_view other);
/* The certificate, which its chain may follow, comes from one of `trusted` and is good for a client,
 * and for a server at `host` unless that is NULL. Dates do not count. CHASSIS_INVALID_ARGUMENT. */
int authority_verify(struct chassis_view trusted, struct chassis_view certificate, const char *host,
                     struct chassis_error *err);

/* AES-256-GCM under a key that is derived from `secret`. The tag also covers the certificate. */
void authority_encrypt_key(struct chassis_view secret, const struct authority *a,
                           struct chassis_buf *encrypted);
/* False with another secret or certificate, or after a change. */
bool authority_decrypt_key(struct chassis_view secret, struct chassis_view certificate,
                           struct chassis_view encrypted, struct chassis_buf *key);

#endif
