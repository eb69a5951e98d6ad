#include "sd_fixture.h"

struct kv sd;

uint32_t cluster_version;

int set_up(void **state)
{
    cluster_version = BP_SD_VERSION_FINDINGS;
    kv_init(&sd);
    sd.time_ns = S(1000);
    return 0;
}

int tear_down(void **state)
{
    kv_fini(&sd);
    return 0;
}

int apply(const struct record_layout *layout, const void *message)
{
    struct chassis_entry entry = {.index = 1, .time_ns = sd.time_ns, .version = cluster_version};
    return apply_command(sd.store, entry, layout, message, &sd.result);
}

int reg(const char *pid, const char *name, const char *nonce)
{
    struct bp_sd_register m = {V("127.0.0.1"), V(pid), V(name), V(nonce), false};
    return apply(&bp_sd_register_layout, &m);
}

struct bp_sd_register_result registered(void)
{
    struct bp_sd_register_result result;
    kv_decode_result(&sd, &bp_sd_register_result_layout, &result);
    return result;
}

bool changed(void)
{
    struct bp_sd_change_result result;
    kv_decode_result(&sd, &bp_sd_change_result_layout, &result);
    return result.changed;
}

int report(const char *pid, uint64_t incarnation, uint32_t running)
{
    struct bp_sd_text services[] = {{V("examples.echo.v1.EchoService")}};
    struct bp_sd_metadata metadata[] = {{V("zone"), V("a")}};
    struct bp_sd_report m = {
        .actor = V("127.0.0.1"),
        .pid = V(pid),
        .incarnation = incarnation,
        .reason = V("reported"),
        .details = {.running = running,
                    .health = BP_SD_HEALTHY,
                    .kind = 1,
                    .address = V("127.0.0.1:9000"),
                    .group = V("examples"),
                    .metadata = {metadata, 1},
                    .services = {services, 1}},
    };
    return apply(&bp_sd_report_layout, &m);
}

int removal(const char *pid, uint64_t incarnation, enum bp_sd_removal kind)
{
    struct bp_sd_remove m = {V("n1"), V(pid), V("silent"), incarnation, kind};
    return apply(&bp_sd_remove_layout, &m);
}

int get(const char *pid, struct bp_sd_process *ret_process)
{
    struct chassis_txn *txn = begin_read(sd.store);
    int r = bp_sd_get(txn, V(pid), &sd.arena, ret_process, NULL);
    chassis_txn_abort(txn);
    return r;
}
