#include "rpc/access/actor.h"

#include "base/hex.h"
#include "base/percent.h"
#include "base/utf8.h"

bool rpc_actor_valid(struct chassis_view name)
{
    bool valid = name.len != 0 && name.len <= CHASSIS_ACTOR_BYTES_MAX && chassis_utf8_valid(name);
    for (size_t i = 0; valid && i < name.len; i++) {
        bool c1 = name.data[i] == 0xc2 && name.data[i + 1] < 0xa0; /* U+0080 to U+009F */
        valid = name.data[i] >= 0x20 && name.data[i] != 0x7f && !c1;
    }
    return valid;
}

void rpc_actor_encode(const char *name, struct chassis_buf *out)
{
    percent_encode(chassis_view_str(name), PERCENT_UNRESERVED "@:", out);
}

bool rpc_actor_decode(const char *header, char ret_name[CHASSIS_ACTOR_BYTES_MAX + 1])
{
    size_t len = 0;
    for (const char *p = header; *p != '\0'; p += *p == '%' ? 3 : 1) {
        uint8_t byte = (uint8_t)*p;
        if (len == CHASSIS_ACTOR_BYTES_MAX ||
            (*p == '%' && !hex_decode(p + 1, 1, HEX_ANY_CASE, &byte))) {
            return false;
        }
        ret_name[len++] = (char)byte;
    }
    ret_name[len] = '\0';
    return rpc_actor_valid(chassis_view(ret_name, len));
}
