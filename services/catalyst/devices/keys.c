#include "catalyst/devices/keys.h"

#include <ctype.h>
#include <stdio.h>

#include "auth/auth.h"
#include "base/base64.h"

bool cat_device_name_valid(const char *name)
{
    size_t n = 0;
    while (isalnum((unsigned char)name[n]) || (n != 0 && memchr("._-", name[n], 3) != NULL)) {
        n++;
    }
    return n != 0 && n <= CAT_DEVICE_NAME_MAX && name[n] == '\0';
}

bool cat_identity_parse(struct chassis_view text, struct cat_identity *ret_identity)
{
    struct cat_identity id = {0};
    size_t at = 0;
    for (; at < text.len && at < CAT_DEVICE_NAME_MAX && text.data[at] != '/'; at++) {
        id.name[at] = (char)text.data[at];
    }
    if (at + 2 > text.len || text.len > at + 10 || text.data[at] != '/' ||
        !cat_device_name_valid(id.name)) {
        return false;
    }
    while (++at < text.len) {
        if (!isdigit(text.data[at])) {
            return false;
        }
        id.generation = id.generation * 10 + (text.data[at] - '0');
    }
    *ret_identity = id;
    return true;
}

void cat_identity_key(struct chassis_view secret, const struct cat_identity *id,
                      uint8_t ret_key[CAT_DEVICE_KEY_LEN])
{
    char text[CAT_DEVICE_NAME_MAX + 32];
    snprintf(text, sizeof text, "draft-device-v1\n%s\n%u", id->name, id->generation);
    chassis_auth_mac(secret, chassis_view_str(text), ret_key);
}

void cat_identity_token(struct chassis_view secret, const struct cat_identity *id,
                        struct chassis_buf *out)
{
    uint8_t key[CAT_DEVICE_KEY_LEN], mac[CHASSIS_AUTH_MAC_LEN];
    cat_identity_key(secret, id, key);
    chassis_auth_mac(chassis_view(key, sizeof key), chassis_view_str("draft-device-token-v1"), mac);
    chassis_buf_printf(out, "%s/%u.", id->name, id->generation);
    base64_encode(chassis_view(mac, sizeof mac), BASE64_URL, out);
}

bool cat_identity_of_token(struct chassis_view secret, const char *token,
                           struct cat_identity *ret_identity)
{
    struct cat_identity id;
    struct chassis_buf right = {0};
    const char *dot = strrchr(token, '.');
    if (dot == NULL || !cat_identity_parse(chassis_view(token, (size_t)(dot - token)), &id)) {
        return false;
    }
    cat_identity_token(secret, &id, &right);
    bool equal = chassis_auth_equal(chassis_buf_view(&right), chassis_view_str(token));
    chassis_buf_fini(&right);
    if (equal) {
        *ret_identity = id;
    }
    return equal;
}
