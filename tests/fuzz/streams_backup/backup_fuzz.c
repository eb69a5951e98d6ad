/* A backup of streams. Its checksums are set right first, or nothing behind them would be reached.
 * Whatever is restored must open. */
#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "streams/backup_file.h"
#include "testing/sim.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void set_checksums(struct chassis_buf *file)
{
    uint32_t crc = 0;
    for (size_t at = BACKUP_MAGIC_LEN; at + BACKUP_BLOCK_HEAD <= file->len;) {
        uint32_t len = chassis_get_le32(file->data + at);
        if (len > file->len - at - BACKUP_BLOCK_HEAD) {
            return;
        }
        crc = chassis_crc32c(crc, file->data + at + BACKUP_BLOCK_HEAD, len);
        chassis_put_le32(file->data + at + 4, crc);
        at += BACKUP_BLOCK_HEAD + len;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    chassis_log_set_level("", CHASSIS_LOG_OFF);
    struct chassis_sim *sim = chassis_sim_new(1);
    struct chassis_sim_host *host = chassis_sim_host_new(sim, "a");
    struct chassis_executor *loop = chassis_sim_executor(host, "loop", 0);
    struct chassis_journal_options options = {.disk = chassis_sim_disk(host),
                                              .directory = "d/j",
                                              .owner = loop,
                                              .writer = loop,
                                              .preparer = loop,
                                              .log = chassis_log_module("journal"),
                                              .segment_bytes = 4096};
    struct chassis_streams_backup_summary summary;
    struct chassis_buf file = {0};
    chassis_buf_append(&file, data, size);
    set_checksums(&file);
    CHASSIS_ASSERT(options.disk->ops->mkdir(options.disk, "d") == 0);
    CHASSIS_ASSERT(chassis_disk_replace_file(options.disk, "d/b", chassis_buf_view(&file), NULL) ==
                   0);
    if (chassis_streams_restore("d/b", "catalyst", &options, &summary, NULL) == 0) {
        struct chassis_journal *journal = NULL;
        CHASSIS_ASSERT(chassis_journal_open(&options, &journal, NULL) == 0);
        chassis_sim_host_crash(host, false);
        chassis_journal_abandon(journal);
    }
    chassis_buf_fini(&file);
    chassis_sim_free(sim);
    return 0;
}
