#include "pause.h"

#include <inttypes.h>
#include <unistd.h>

#include "follower.h"
#include "member/member.h"
#include "os/os.h"

#define OUTAGE_FILE "/run/draft/pull-outage" /* its start, in monotonic seconds */

static void write_note(struct dctl *d, const char *path, const char *text)
{
    struct chassis_error ignored = {0}; /* the timer's own period still holds */
    host_make_folder(d, "/run/draft", 0755, &ignored);
    host_write(path, chassis_view_str(text), 0644, false, &ignored);
}

struct pause pause_read(struct dctl *d)
{
    struct pause pause = {0};
    const char *text = host_read(d, FOLLOWER_PAUSE, NULL);
    char *rest = MACHINE_TEXT(d, "%s", text != NULL ? text : "0 0");
    bool valid = dctl_parse_number(strsep(&rest, " "), &pause.refusals) == 0 && rest != NULL &&
                 dctl_parse_number(rest, &pause.runs) == 0;
    return valid ? pause : (struct pause){0};
}

void pause_write(struct dctl *d, struct pause pause)
{
    write_note(d, FOLLOWER_PAUSE,
               MACHINE_TEXT(d, "%" PRIu64 " %" PRIu64, pause.refusals, pause.runs));
}

static uint64_t now_s(void)
{
    return chassis_os_monotonic_ns() / CHASSIS_NS_PER_S;
}

void outage_note(struct dctl *d, bool unreachable)
{
    if (!unreachable) {
        unlink(OUTAGE_FILE);
    } else if (access(OUTAGE_FILE, F_OK) != 0) {
        write_note(d, OUTAGE_FILE, MACHINE_TEXT(d, "%" PRIu64, now_s()));
    }
}

const char *outage_text(struct dctl *d)
{
    const char *text = host_read(d, OUTAGE_FILE, NULL);
    uint64_t since_s;
    if (text == NULL || dctl_parse_number(text, &since_s) != 0) {
        return "";
    }
    uint64_t hours = (now_s() - since_s) / 3600;
    return MACHINE_TEXT(d, "the server of updates has been unreachable for %s",
                        hours == 0 ? "less than an hour" : MACHINE_TEXT(d, "%" PRIu64 " h", hours));
}
