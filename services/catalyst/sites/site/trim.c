/* Removes events that the centre has confirmed.
 *
 * A stream that goes up and has no limit, such as "default", would fill the disk with events that the
 * centre has. Once the disk is half full, it gives those up, down to the size that a stream gets
 * when the site creates it. A stream with discard-confirmed gives them up early, so that its room is
 * free when an outage begins. Events that a consumer group has not handled stay. */
#include <sys/param.h>
#include <sys/statvfs.h>

#include "catalyst/groups/groups.h"
#include "catalyst/sites/site/internal.h"

static bool has_limit(const struct cat_stream_config *c)
{
    return c->bytes_max != 0 || c->events_max != 0 || c->age_max_ms != 0 ||
           c->when_full == CAT_REFUSE_NEW;
}

static bool is_half_full(const char *directory)
{
    struct statvfs disk;
    return statvfs(directory, &disk) == 0 && disk.f_bavail < disk.f_blocks / 2;
}

static int spare_unhandled(void *data, const struct cat_group_info *group)
{
    uint64_t *keep_from = data;
    *keep_from = MIN(*keep_from, group->ack_floor);
    return 0;
}

/* After a failure the next confirmation tries again. */
static void on_trimmed(void *site, int status, uint64_t count, const struct chassis_error *err)
{
    cat_own_site_release(site);
}

void cat_own_site_trim(struct cat_own_site *s, const struct cat_stream_info *stream,
                       uint64_t confirmed)
{
    const struct chassis_view none = chassis_view_str("");
    if (s->closed != NULL || has_limit(&stream->config) || stream->events == 0 ||
        stream->log.bytes <= s->stream_bytes_max) {
        return;
    }
    uint64_t n_kept = s->stream_bytes_max / MAX(stream->log.bytes / stream->events, 1);
    uint64_t keep_from = MIN(confirmed, stream->log.readable - MIN(n_kept, stream->events)) + 1;
    cat_group_list(s->options.groups, stream->config.name, none, none, spare_unhandled, &keep_from);
    /* Each purge costs a sync, so it waits until it frees enough. */
    if (keep_from > stream->log.first + n_kept / 8 && is_half_full(s->options.directory)) {
        s->holds++;
        cat_stream_purge(s->options.broker, stream->config.name, keep_from, 0, on_trimmed, s);
    }
}

void cat_own_site_make_room(struct cat_own_site *s, const struct cat_stream_info *stream,
                            uint64_t confirmed, bool periodic)
{
    const struct cat_stream_config *c = &stream->config;
    const struct chassis_view none = chassis_view_str("");
    uint64_t first = stream->log.readable + 1 - stream->events, keep_from = confirmed + 1;
    cat_group_list(s->options.groups, c->name, none, none, spare_unhandled, &keep_from);
    if (s->closed != NULL || stream->events == 0 || keep_from <= first) {
        return;
    }
    /* Each purge costs a sync, so it waits until it frees an eighth of a limit. */
    uint64_t n = keep_from - first, bytes = n * (stream->log.bytes / stream->events);
    bool frees_enough = (c->events_max != 0 && n >= c->events_max / 8) ||
                        (c->bytes_max != 0 && bytes >= c->bytes_max / 8);
    bool may_refuse = (c->events_max != 0 && stream->events >= c->events_max) ||
                      (c->bytes_max != 0 && stream->log.bytes + c->event_bytes_max > c->bytes_max);
    bool fills_disk = periodic && c->bytes_max == 0 && bytes >= s->stream_bytes_max;
    if (frees_enough || (periodic && may_refuse) || fills_disk) {
        s->holds++;
        cat_stream_purge(s->options.broker, c->name, keep_from, 0, on_trimmed, s);
    }
}
