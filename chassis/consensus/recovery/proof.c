#include "consensus/recovery/proof.h"

#include <inttypes.h>
#include <stdlib.h>

#include "auth/auth.h"
#include "base/array.h"
#include "base/hex.h"

enum { MAC_BYTES = 12 };

void proof_print(const struct proof *p, const uint8_t cluster_id[16], struct chassis_view secret,
                 struct chassis_buf *out)
{
    struct chassis_buf text = {0};
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    char digits[2 * MAC_BYTES + 1];
    chassis_buf_append_str(&text, "draft log end\n");
    chassis_buf_append(&text, cluster_id, 16);
    size_t shown = text.len;
    chassis_buf_printf(&text,
                       "v1.%" PRIu64 ".%" PRIu64 ".%" PRIu64 ".%" PRIu64 ".%" PRIu64 ".%" PRIu64
                       ".%" PRIu64 ".",
                       p->member, p->last_term, p->last_index, p->applied_term, p->applied_index,
                       p->revision, p->time_s);
    chassis_auth_mac(secret, chassis_buf_view(&text), mac);
    hex_encode(mac, MAC_BYTES, digits);
    chassis_buf_printf(out, "%s%s", (const char *)text.data + shown, digits);
    chassis_buf_fini(&text);
}

int proof_parse(const char *text, const uint8_t cluster_id[16], struct chassis_view secret,
                struct proof *ret_proof, struct chassis_error *err)
{
    struct proof p = {0};
    uint64_t *fields[] = {&p.member,        &p.last_term, &p.last_index, &p.applied_term,
                          &p.applied_index, &p.revision,  &p.time_s};
    const char *dot = strchr(text, '.');
    for (size_t i = 0; dot != NULL && i < ARRAY_LEN(fields); i++) {
        *fields[i] = strtoull(dot + 1, NULL, 10);
        dot = strchr(dot + 1, '.');
    }
    struct chassis_buf expected = {0};
    proof_print(&p, cluster_id, secret, &expected);
    bool valid = chassis_auth_equal(chassis_buf_view(&expected), chassis_view_str(text));
    chassis_buf_fini(&expected);
    if (!valid) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%.180s' is no proof of this cluster: give the word after "
                                 "\"proof:\" that --log-end prints on another survivor",
                                 text);
    }
    *ret_proof = p;
    return 0;
}
