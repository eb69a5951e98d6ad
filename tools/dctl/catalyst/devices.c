/* dctl devices add, list, remove. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/hex.h"
#include "cli/connect.h"
#include "draft/device/v1/admin.chassis.h"
#include "cli/output.h"

static void print_header(struct dctl *d, const Draft__Device__V1__AddResponse *res)
{
    dctl_printf(d->out,
                "/* Written by dctl devices add. Keep it secret. */\n"
                "#define DRAFT_IDENTITY \"%s\"\n#define DRAFT_TOKEN \"%s\"\n"
                "#define DRAFT_KEY ((const unsigned char *)\"",
                res->identity, res->token);
    for (size_t i = 0; i < res->key.len; i++) {
        fprintf(d->out, "\\x%02x", res->key.data[i]);
    }
    fputs("\")\n", d->out);
}

static int cmd_add(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Device__V1__AddRequest req = DRAFT__DEVICE__V1__ADD_REQUEST__INIT;
    Draft__Device__V1__AddResponse *res;
    req.name = argv[0];
    req.class_ = dctl_field(d, "class");
    if (DCTL_WRITE(d, device_admin_add, &req, &res, err) != 0) {
        return err->code;
    }
    if (res->port == 0) {
        fputs("dctl: no device can connect yet: start Catalyst with catalyst.devices.port\n",
              d->err);
    }
    if (res->device != NULL && res->device->generation > 1) {
        dctl_printf(d->err, "dctl: earlier keys of '%s' are void now\n", req.name);
    }
    if (strcmp(dctl_field(d, "output"), "c") == 0) {
        print_header(d, res);
        return DCTL_OK;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    char *key = chassis_arena_alloc(&d->arena, 2 * res->key.len + 1);
    hex_encode(res->key.data, res->key.len, key);
    dctl_add_text(&d->arena, map, "identity", res->identity);
    dctl_add_text(&d->arena, map, "key", key);
    dctl_add_text(&d->arena, map, "token", res->token);
    return dctl_print(d, map, NULL);
}

static const char *ago(struct chassis_arena *a, uint64_t then_ms)
{
    int64_t s = (int64_t)time(NULL) - (int64_t)(then_ms / 1000);
    return then_ms == 0    ? "never"
           : s < 120       ? chassis_arena_printf(a, "%" PRId64 " s ago", s > 0 ? s : 0)
           : s < 2 * 3600  ? chassis_arena_printf(a, "%" PRId64 " min ago", s / 60)
           : s < 2 * 86400 ? chassis_arena_printf(a, "%" PRId64 " h ago", s / 3600)
                           : chassis_arena_printf(a, "%" PRId64 " d ago", s / 86400);
}

static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    const Draft__Device__V1__Device *device = item;
    struct chassis_arena *a = &d->arena;
    struct dctl_node *row = dctl_map(a);
    dctl_add_text(a, row, "name", device->name);
    dctl_add_text(a, row, "class", device->class_);
    dctl_add_u64(a, row, "generation", device->generation);
    dctl_add_u64(a, row, "seen_ms", device->seen_ms);
    dctl_add_bool(a, row, "silent", device->silent);
    dctl_add_u64(a, row, "trouble", device->trouble);
    dctl_add_u64(a, row, "stored", device->stored);
    dctl_add_u64(a, row, "lost", device->lost);
    dctl_add_u64(a, row, "commands", device->commands);
    if (d->format == DCTL_TABLE) {
        dctl_add_text(a, row, "seen", ago(a, device->seen_ms));
        dctl_add_text(a, row, "health",
                      device->seen_ms == 0 ? "unseen"
                      : device->silent     ? "silent"
                      : device->trouble == 0
                          ? "healthy"
                          : chassis_arena_printf(a, "trouble %u", device->trouble));
    }
    return row;
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] = "NAME,CLASS,SEEN,HEALTH,STORED,LOST,COMMANDS";
    Draft__Device__V1__ListRequest req = DRAFT__DEVICE__V1__LIST_REQUEST__INIT;
    req.name_prefix = argc != 0 ? argv[0] : req.name_prefix;
    return dctl_print_all(d, &device_admin_list_method, &req, "devices", row_of, columns, err);
}

static int cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Device__V1__RemoveRequest req = DRAFT__DEVICE__V1__REMOVE_REQUEST__INIT;
    Draft__Device__V1__RemoveResponse *res;
    req.name = argv[0];
    return DCTL_WRITE(d, device_admin_remove, &req, &res, err);
}

/* clang-format off */
static const struct dctl_option add_options[] = {
    {"class", 0, DCTL_STRING, "CLASS", "It also gets the settings device-class/CLASS/KEY.", NULL,
     false},
    {0},
};

const struct dctl_command dctl_devices_commands[] = {
    {"devices add", "NAME", "Add a device and print its key.",
     "dctl devices add sensor-7 --class thermometer --output c > identity.h\n"
     "A device that exists gets a new key, and its old one stops working.", 1, 1, add_options,
     cmd_add},
    {"devices list", "[PREFIX]", "List devices and their health.", NULL, 0, 1, NULL, cmd_list},
    {"devices remove", "NAME", "Block a device and drop its commands; its events stay.", NULL, 1, 1,
     NULL, cmd_remove},
    {0},
};
/* clang-format on */
