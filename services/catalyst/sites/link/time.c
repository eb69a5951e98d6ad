/* What a site knows of the centre's time, by which it judges commands.
 *
 * It is known from Hello and pings on, until the machine reboots: the saved row ties it to the time
 * since boot. After a reboot nothing says how long the power was off, so the saved time is only a
 * lower bound. The site's own clock takes its place only if the operator trusts that.
 */
#include "base/view.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/broker/codec.h"
#include "catalyst/sites/link/internal.h"

#define TIME_MAX_NS ((uint64_t)INT64_MAX / 2)
#define STEP_MIN_NS (5 * CHASSIS_TIME_S_NS) /* a smaller change of the time is not saved */

/* Of the kind of the routes: the centre's time at one moment of one boot. */
#define TIME_KEY "time"
#define CAT_TIME_ROW(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(boot_id, TEXT, 1, 64)                                                                    \
    FIELD(since_boot_ns, U64, 1, 0)                                                                \
    FIELD(centre_ns, U64, 1, 0)
RECORD_DEFINE(cat_time_row, 0, "the centre's time", CAT_TIME_ROW);

int64_t cat_links_since_boot_ns(const struct cat_links *all)
{
    return (int64_t)(all->o.since_boot_ns != NULL ? all->o.since_boot_ns()
                                                  : chassis_now_ns(all->o.loop));
}

uint64_t cat_links_time_ms(struct cat_links *all)
{
    struct chassis_time time = cat_clock_time(cat_broker_clock(all->o.broker));
    bool vouched = time.confirmed || time.fault == CHASSIS_CLOCK_RIGHT;
    if (!vouched || chassis_time_in_doubt(&time) || !chassis_time_is_set(time.now_ns)) {
        all->time_withheld = true;
        return 0;
    }
    return (uint64_t)time.now_ns / CHASSIS_NS_PER_MS;
}

void cat_links_send_withheld_time(struct cat_links *all)
{
    if (!all->time_withheld || cat_links_time_ms(all) == 0) {
        return;
    }
    all->time_withheld = false;
    chassis_list_foreach (item, &all->links) {
        struct cat_link *link = chassis_list_entry(item, struct cat_link, of_all);
        link->ping_due |= link->state == LINK_UP;
        cat_link_wake(link);
    }
}

int64_t cat_links_lag_s(const struct cat_links *all)
{
    const struct cat_clock *clock = cat_broker_clock(all->o.broker);
    int64_t lag_s =
        (cat_clock_centre(clock) - clock->wall_ns(clock->wall_data)) / CHASSIS_TIME_S_NS;
    return clock->has_centre && llabs(lag_s) >= CAT_LAG_MIN_S ? lag_s : 0;
}

/* Even a trusted clock is not believed if it was wrong at the last link, or has gone back. */
static bool believes_own_clock(const struct cat_links *all, int64_t bound_ns)
{
    const struct cat_clock *clock = cat_broker_clock(all->o.broker);
    int64_t wall_ns = clock->wall_ns(clock->wall_data);
    return all->o.trusts_clock && !all->clock_wrong && chassis_time_is_set(wall_ns) &&
           wall_ns > bound_ns - CAT_LAG_MIN_S * CHASSIS_TIME_S_NS;
}

/* Gives the broker's clock the centre's time, or its lower bound. The monotonic clock stands still
 * while the machine is suspended, so this is repeated. */
static void set_clock(struct cat_links *all, bool known)
{
    struct cat_clock *clock = cat_broker_clock(all->o.broker);
    int64_t time_ns = all->centre_lead_ns + cat_links_since_boot_ns(all);
    int64_t lead_ns = time_ns - (int64_t)chassis_now_ns(all->o.loop);
    bool awaits = !known && clock->awaits_centre && !believes_own_clock(all, time_ns);
    bool changed = known != clock->has_centre || awaits != clock->awaits_centre ||
                   llabs(lead_ns - clock->centre_ns) >= STEP_MIN_NS;
    clock->has_centre = known;
    clock->awaits_centre = awaits;
    clock->centre_ns = lead_ns;
    if (!awaits && all->holding_commands) {
        all->holding_commands = false;
        chassis_gauge_set(all->metrics.holding, 0);
        chassis_log_info(all->o.log, "the time is known: commands are no longer held");
    }
    if (changed) {
        cat_broker_centre_time_changed(all->o.broker);
    }
}

void cat_links_held(void *links)
{
    struct cat_links *all = links;
    if (!all->holding_commands) {
        all->holding_commands = true;
        chassis_gauge_set(all->metrics.holding, 1);
        chassis_log_warn(all->o.log, "commands with an expirytime or a notbefore are held until "
                                     "the centre has sent its time");
    }
}

void cat_links_save_time(struct cat_links *all)
{
    if (!cat_broker_clock(all->o.broker)->has_centre || all->deposed) {
        return;
    }
    int64_t now_ns = cat_links_since_boot_ns(all);
    const struct cat_time_row row = {chassis_view_str(all->o.boot_id != NULL ? all->o.boot_id : ""),
                                     (uint64_t)now_ns, (uint64_t)(all->centre_lead_ns + now_ns)};
    struct chassis_buf bytes = {0};
    cat_row_encode(&cat_time_row_layout, &row, &bytes);
    const struct cat_change change = {CAT_ROW_SITE_ROUTES, chassis_view_str(TIME_KEY),
                                      chassis_buf_view(&bytes)};
    if (cat_broker_put(all->o.broker, &change, NULL) == 0) {
        all->saved_lead_ns = all->centre_lead_ns;
    }
    chassis_buf_fini(&bytes);
}

/* So the row is normally written once in a boot, and at each stop. */
static void save_if_changed(struct cat_links *all)
{
    if (llabs(all->centre_lead_ns - all->saved_lead_ns) >= STEP_MIN_NS) {
        cat_links_save_time(all);
    }
}

bool cat_links_is_past(const struct cat_links *all, uint64_t time_ms)
{
    int64_t past_ns = all->centre_lead_ns + cat_links_since_boot_ns(all) - STEP_MIN_NS;
    return cat_broker_clock(all->o.broker)->has_centre && time_ms != 0 &&
           time_ms < (uint64_t)past_ns / CHASSIS_NS_PER_MS;
}

void cat_links_learn_time(struct cat_links *all, uint64_t time_ms)
{
    if (!all->o.centre && time_ms != 0 && time_ms < TIME_MAX_NS / CHASSIS_NS_PER_MS) {
        all->centre_lead_ns = (int64_t)(time_ms * CHASSIS_NS_PER_MS) - cat_links_since_boot_ns(all);
        set_clock(all, true);
        cat_clock_history_update(all);
        save_if_changed(all);
    }
}

void cat_links_check_time(struct cat_links *all)
{
    set_clock(all, cat_broker_clock(all->o.broker)->has_centre);
    save_if_changed(all);
    if (all->holding_commands) {
        cat_broker_retry_held(all->o.broker); /* the lower bound has risen */
    }
}

int cat_links_load_time(struct cat_links *all, struct chassis_error *err)
{
    struct cat_time_row row = {0};
    struct chassis_view bytes;
    if (cat_catalog_get(cat_broker_catalog(all->o.broker), CAT_ROW_SITE_ROUTES,
                        chassis_view_str(TIME_KEY), &bytes) == 0) {
        int rc = cat_row_decode(&cat_time_row_layout, bytes, NULL, 0, &row, err);
        if (rc != 0) {
            return rc;
        }
    }
    int64_t now_ns = cat_links_since_boot_ns(all);
    bool known = all->o.boot_id != NULL && row.boot_id.len != 0 &&
                 chassis_view_is(row.boot_id, all->o.boot_id) &&
                 row.since_boot_ns <= (uint64_t)now_ns;
    all->centre_lead_ns =
        (int64_t)MIN(row.centre_ns, TIME_MAX_NS) - (known ? (int64_t)row.since_boot_ns : now_ns);
    all->saved_lead_ns = known ? all->centre_lead_ns : 0;
    cat_broker_clock(all->o.broker)->awaits_centre = true;
    set_clock(all, known);
    return 0;
}
