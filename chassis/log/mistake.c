#include "log/mistake.h"

#include <stdatomic.h>
#include <string.h>

#include <chassis/log.h>

#include "base/hash.h"

enum { MISTAKES_MAX = 256 };

static bool is_new(uint32_t hash)
{
    static _Atomic uint32_t logged[MISTAKES_MAX]; /* 0 = free */
    for (size_t i = 0; i < MISTAKES_MAX; i++) {
        uint32_t found = 0;
        if (atomic_compare_exchange_strong(&logged[(hash + i) % MISTAKES_MAX], &found, hash)) {
            return true;
        }
        if (found == hash) {
            return false;
        }
    }
    return false;
}

void log_mistake(const char *message, const char *key, const char *subject)
{
    uint32_t hash = chassis_crc32c(0, message, strlen(message));
    if (is_new(chassis_crc32c(hash, subject, strlen(subject)) | 1U << 31)) {
        chassis_log_warn(chassis_log_module(LOG_MISTAKE_MODULE), message,
                         chassis_f_str(key, subject));
    }
}
