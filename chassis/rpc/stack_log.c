#include "rpc/stack_log.h"

#include <inttypes.h>
#include <pthread.h>

#include "base/assert.h"
#include "base/hash.h"
#include "os/os.h"

enum { RECENT_MAX = 32, REPEAT_S = 60 };

/* Notes that this stack is logged now. False if it was within the last minute. */
static bool admit_stack(struct chassis_view text)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static struct recent {
        uint64_t hash, until_ns;
    } recent[RECENT_MAX];
    static unsigned n;
    uint64_t hash = chassis_fnv1a(text.data, text.len), now_ns = chassis_os_monotonic_ns();
    bool repeats = false;
    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < RECENT_MAX; i++) {
        repeats |= recent[i].hash == hash && now_ns < recent[i].until_ns;
    }
    if (!repeats) {
        recent[n++ % RECENT_MAX] = (struct recent){hash, now_ns + REPEAT_S * CHASSIS_NS_PER_S};
    }
    pthread_mutex_unlock(&lock);
    return !repeats;
}

void rpc_log_with_stack(struct chassis_logger *log, enum chassis_log_level level,
                        const char *message, const struct chassis_log_field *fields, size_t n,
                        const struct os_frames *frames)
{
    struct chassis_log_field all[RPC_STACK_LOG_FIELDS_MAX + 2];
    char build_id[2 * OS_BUILD_ID_MAX + 1];
    struct chassis_buf text = {0};
    CHASSIS_ASSERT(n <= RPC_STACK_LOG_FIELDS_MAX);
    if (!chassis_log_on(log, level)) {
        return;
    }
    memcpy(all, fields, n * sizeof *fields);
    for (unsigned i = 0; i < frames->n; i++) {
        const struct os_frame *frame = &frames->items[i];
        chassis_buf_printf(&text, "%s%.64s%s0x%" PRIxPTR, i != 0 ? " " : "", frame->file,
                           frame->file[0] != '\0' ? "+" : "", frame->offset);
    }
    if (text.len != 0 && admit_stack(chassis_buf_view(&text))) {
        os_read_build_id(build_id);
        all[n++] = chassis_f_str("build_id", build_id);
        all[n++] = chassis_f_view("frames", chassis_buf_view(&text));
    }
    chassis_log_write(log, level, message, all, n);
    chassis_buf_fini(&text);
}
