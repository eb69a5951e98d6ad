/* The input is a proof of --log-end. One that is accepted is printed as the same text. */
#include <stdlib.h>

#include "base/assert.h"
#include "consensus/recovery/proof.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t cluster_id[16] = {1};
    struct chassis_view secret = chassis_view_str("secret");
    struct chassis_buf text = {0}, again = {0};
    struct chassis_error err = {0};
    struct proof proof;
    chassis_buf_append(&text, data, size);
    chassis_buf_append_byte(&text, '\0');
    if (proof_parse((const char *)text.data, cluster_id, secret, &proof, &err) == 0) {
        proof_print(&proof, cluster_id, secret, &again);
        CHASSIS_ASSERT(strcmp((const char *)again.data, (const char *)text.data) == 0);
    }
    chassis_buf_fini(&text);
    chassis_buf_fini(&again);
    return 0;
}
