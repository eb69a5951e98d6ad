#include "consensus/peers/hello.h"

#include "auth/auth.h"
#include "consensus/small_file.h"

enum { INTRODUCTION_OFFSET = HELLO_LEN - CHASSIS_AUTH_MAC_LEN };

static void sign(struct chassis_view secret, struct chassis_view bytes, uint8_t *out)
{
    chassis_auth_mac(secret.len != 0 ? secret : chassis_view_str("draft"), bytes, out);
}

static const char *magic_of(const struct hello *h)
{
    if (h->superseded) {
        return "DPSU";
    }
    if (h->removed) {
        return "DPRM";
    }
    return h->welcome ? "DPWE" : "DPHE";
}

void hello_encode(const struct hello *h, struct chassis_view secret, struct chassis_buf *out)
{
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    bool introduces = h->introduction.revision != 0;
    chassis_buf_clear(out);
    chassis_buf_append(out, magic_of(h), 4);
    chassis_buf_append_le32(out, introduces ? HELLO_FORMAT_INTRODUCED : HELLO_FORMAT);
    chassis_buf_append(out, h->cluster_id, 16);
    chassis_buf_append_le64(out, h->from);
    chassis_buf_append_le64(out, h->to);
    chassis_buf_append_le64(out, h->boot);
    chassis_buf_append_le64(out, h->session);
    chassis_buf_append_le32(out, h->version);
    chassis_buf_append(out, h->nonce, HELLO_NONCE_LEN);
    if (introduces) {
        chassis_buf_append_le64(out, h->introduction.revision);
        chassis_buf_append_block(out, chassis_view_str(h->introduction.name));
        chassis_buf_append_block(out, chassis_view_str(h->introduction.address));
    }
    sign(secret, chassis_buf_view(out), mac);
    chassis_buf_append(out, mac, sizeof mac);
}

static bool read_introduction(struct chassis_view data, struct chassis_transport_introduction *ret)
{
    struct chassis_reader r =
        chassis_reader(chassis_view(data.data + INTRODUCTION_OFFSET, data.len - HELLO_LEN));
    memset(ret, 0, sizeof *ret);
    if (chassis_get_le32(data.data + 4) == HELLO_FORMAT_INTRODUCED) {
        ret->revision = chassis_read_le64(&r);
        small_read_text(&r, ret->name, sizeof ret->name);
        small_read_text(&r, ret->address, sizeof ret->address);
    }
    return !r.bad && chassis_reader_left(&r) == 0;
}

bool hello_peek(struct chassis_view data, struct hello *ret_hello)
{
    if (data.len < HELLO_LEN || memcmp(data.data, "DPHE", 4) != 0) {
        return false;
    }
    memcpy(ret_hello->cluster_id, data.data + 8, 16);
    ret_hello->to = chassis_get_le64(data.data + 32);
    return read_introduction(data, &ret_hello->introduction);
}

int hello_decode(struct chassis_view data, const struct hello *expected, struct chassis_view secret,
                 struct hello *ret_hello, struct chassis_error *err)
{
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    const uint8_t *p = data.data;
    struct chassis_transport_introduction introduction;
    bool removed = expected->welcome && data.len >= 8 && memcmp(p, "DPRM", 4) == 0;
    bool superseded = expected->welcome && data.len >= 8 && memcmp(p, "DPSU", 4) == 0;
    if (!removed && !superseded &&
        (data.len < 8 || memcmp(p, expected->welcome ? "DPWE" : "DPHE", 4) != 0)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "this is not the peer protocol");
    }
    if (chassis_get_le32(p + 4) != HELLO_FORMAT &&
        chassis_get_le32(p + 4) != HELLO_FORMAT_INTRODUCED) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "the peer speaks version %u of the peer protocol, this node %d",
                                 chassis_get_le32(p + 4), HELLO_FORMAT_INTRODUCED);
    }
    if (data.len < HELLO_LEN || !read_introduction(data, &introduction)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "a hello of %zu bytes", data.len);
    }
    sign(secret, chassis_view(p, data.len - sizeof mac), mac);
    if (!chassis_auth_equal(chassis_view(mac, sizeof mac),
                            chassis_view(p + data.len - sizeof mac, sizeof mac)) ||
        memcmp(p + 8, expected->cluster_id, 16) != 0) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                 "the peer belongs to another cluster: member lists or cluster "
                                 "secrets differ, or the nodes were not restored from the same "
                                 "backup with the same --restore-id");
    }
    if (chassis_get_le64(p + 32) != expected->to) {
        return chassis_error_set(
            err, CHASSIS_PERMISSION_DENIED,
            "the peer wanted node %llu, this is node %llu: check the addresses "
            "in the member list",
            (unsigned long long)chassis_get_le64(p + 32), (unsigned long long)expected->to);
    }
    ret_hello->welcome = expected->welcome;
    ret_hello->removed = removed;
    ret_hello->superseded = superseded;
    ret_hello->introduction = introduction;
    memcpy(ret_hello->cluster_id, p + 8, 16);
    ret_hello->from = chassis_get_le64(p + 24);
    ret_hello->to = chassis_get_le64(p + 32);
    ret_hello->boot = chassis_get_le64(p + 40);
    ret_hello->session = chassis_get_le64(p + 48);
    ret_hello->version = chassis_get_le32(p + 56);
    memcpy(ret_hello->nonce, p + 60, HELLO_NONCE_LEN);
    return 0;
}

struct keyring *hello_keyring(const struct chassis_transport_self *self)
{
    return self->keyring != NULL ? keyring_ref(self->keyring) : keyring_new(self->secret);
}

void hello_sign(const struct hello *hello, struct keyring *keyring, struct chassis_buf *out)
{
    struct keyring_secrets secrets;
    keyring_get(keyring, &secrets);
    hello_encode(hello, keyring_secret(&secrets, 0), out);
    keyring_wipe(&secrets);
}

int hello_verify(struct chassis_view data, const struct hello *expected, struct keyring *keyring,
                 struct hello *ret_hello, struct chassis_error *err)
{
    struct keyring_secrets secrets;
    keyring_get(keyring, &secrets);
    bool by_second = secrets.n > 1 && hello_decode(data, expected, keyring_secret(&secrets, 1),
                                                   ret_hello, NULL) == 0;
    int rc =
        by_second ? 0 : hello_decode(data, expected, keyring_secret(&secrets, 0), ret_hello, err);
    keyring_wipe(&secrets);
    return rc;
}
