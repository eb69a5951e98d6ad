#include "draco/rpc/schedule_times.h"

#include "draco/io/io.h"
#include "zones/tzdata.h"

#define BLANKS " \t\r\n"

struct reading {
    struct draco_io io;
    struct chassis_view name, table;
    struct draco_op *op;
    struct draco_when *when;
    draco_step next;
};

static void read_zone(void *data)
{
    struct reading *r = data;
    struct chassis_buf table = {0};
    struct chassis_zone zone;
    if (chassis_tzdata_read_zone(r->name, &r->io.arena, &zone, &r->io.error) == 0) {
        chassis_zone_table_encode(&zone, 1, &table);
        r->table = chassis_arena_take(&r->io.arena, &table);
    }
}

static void zone_read(void *data, const struct chassis_error *err)
{
    struct reading *r = data;
    if (err != NULL) {
        draco_op_fail(r->op, err->code == CHASSIS_NOT_FOUND ? CHASSIS_INVALID_ARGUMENT : err->code,
                      "'when': %s", err->text);
    } else if (draco_op_goes_on(r->op)) {
        r->when->zone_rules = chassis_arena_copy(r->op->arena, r->table);
        r->next(r->op);
    }
}

/* Returns the text after the zone. Without one, the name has no data. */
static const char *take_zone(const char *text, struct chassis_view *ret_name)
{
    const char *at = text + strspn(text, BLANKS);
    at += strncmp(at, "CRON_TZ=", 8) == 0 ? 5 : 0;
    if (strncmp(at, "TZ=", 3) != 0) {
        *ret_name = chassis_view(NULL, 0);
        return text;
    }
    at += 3;
    *ret_name = chassis_view(at, strcspn(at, BLANKS));
    return at + ret_name->len;
}

static int parse(const char *times, struct chassis_view zone, struct when *ret_when,
                 struct chassis_error *err)
{
    int rc = when_parse(times, ret_when, err);
    if (rc != 0) {
        return rc;
    }
    const char *mistake = NULL;
    if (ret_when->every_ms != 0 && ret_when->every_ms < DRACO_EVERY_MIN_MS) {
        mistake = "the times must be a second apart or more";
    } else if (zone.data != NULL && ret_when->every_ms != 0) {
        mistake = "'every' knows no time zone: write five fields, such as '0 */6 * * *'";
    } else if (zone.data != NULL && !chassis_zone_is_name(zone)) {
        mistake = "the time zone must be a name such as Europe/Berlin";
    }
    return mistake != NULL ? chassis_error_set(err, CHASSIS_CONFIG, "%s", mistake) : 0;
}

void draco_schedule_read_when(struct draco_op *op, const char *text, struct draco_when *ret_when,
                              draco_step next)
{
    struct chassis_error why;
    struct chassis_view zone;
    struct when when;
    const char *times = take_zone(text, &zone);
    if (parse(times, zone, &when, &why) != 0) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT, "'when': %s", why.text);
        return;
    }
    *ret_when = draco_when_of(chassis_view_str(text), &when);
    if (zone.len == 0 || chassis_view_is(zone, "UTC")) {
        next(op);
        return;
    }
    struct reading *r = draco_io_new(sizeof *r, zone_read, NULL);
    ret_when->time_zone = zone;
    r->name = chassis_arena_copy(&r->io.arena, zone);
    r->op = op;
    r->when = ret_when;
    r->next = next;
    draco_io_start_work(&r->io, read_zone, draco_io_finish);
}
