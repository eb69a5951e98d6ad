/* Any bytes as the answer to a device. Afterwards it still opens and publishes. */
#include "base/assert.h"
#include "unit/device/canned.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    memset(&canned, 0, sizeof canned);
    canned.callbacks_publish = true;
    for (int i = 0; i < 4; i++) {
        int rc = i % 2 == 0 ? canned_open(data, size) : DRAFT_OK;
        rc = rc == DRAFT_OK ? draft_publish(&canned.device, "t", "1", 1) : rc;
        CHASSIS_ASSERT(rc == DRAFT_OK);
        rc = draft_exchange(&canned.device, 0);
        CHASSIS_ASSERT(rc >= 0 || rc == DRAFT_OFFLINE || rc == DRAFT_DENIED);
    }
    return 0;
}
