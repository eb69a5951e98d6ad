/* Whatever a report of HAProxy holds, the access log gets one line of UTF-8. */
#include "base/assert.h"
#include "base/utf8.h"
#include "fuse/haproxy/report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuse_report report;
    struct chassis_buf line = {0};
    if (fuse_report_parse(chassis_view(data, size), &report) && report.has_details) {
        fuse_report_print(&report, "default", &line);
        CHASSIS_ASSERT(memchr(line.data, '\n', line.len) == line.data + line.len - 1);
        CHASSIS_ASSERT(chassis_utf8_valid(chassis_buf_view(&line)));
    }
    chassis_buf_fini(&line);
    return 0;
}
