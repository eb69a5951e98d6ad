#include "fuse/xds/resources/workaround.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "proto/wire.h"

enum {
    FIXED_IN_CORE = 30,
    FIELD_LB_POLICY = 6, /* of Cluster; absent = round robin */
    FIELD_TRANSPORT_SOCKET = 24,
    FIELD_TRANSPORT_SOCKET_MATCHES = 43,
};

bool fuse_workaround_fears_ring_hash(const char *user_agent_name, const char *user_agent_version)
{
    static const char name[] = "gRPC C-core", version[] = "C-core ";
    if (strncmp(user_agent_name, name, sizeof name - 1) != 0) {
        return false;
    }
    return strncmp(user_agent_version, version, sizeof version - 1) != 0 ||
           strtoul(user_agent_version + sizeof version - 1, NULL, 10) < FIXED_IN_CORE;
}

void fuse_workaround_trim(struct chassis_view cluster, struct fuse_trim trim,
                          struct chassis_buf *out)
{
    const uint8_t *end = wire_end(cluster);
    for (const uint8_t *p = cluster.data, *next; p < end; p = next) {
        struct wire_field field;
        next = wire_next(p, end, &field);
        CHASSIS_ASSERT(next != NULL); /* our own encoding */
        if (!(trim.ring_hash && field.number == FIELD_LB_POLICY) &&
            !(trim.provider && field.number == FIELD_TRANSPORT_SOCKET) &&
            !(trim.socket_matches && field.number == FIELD_TRANSPORT_SOCKET_MATCHES)) {
            chassis_buf_append(out, p, (size_t)(next - p));
        }
    }
}
