/* Configuration, start and stop, and the thread that follows the key files. */
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "draco/identity/setup.h"
#include "os/future.h"
#include "os/os.h"
#include "rpc/access/access.h"
#include "runtime/cluster/service.h"
#include "runtime/offline/commands.h"
#include "runtime/offline/key_digests.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

enum { LOOK_MS = 1000, LOOK_WITHOUT_KEY_MS = 50, PATIENCE_MS = 5000, NOTE_AGAIN_MS = 30000 };

CONFIG_TABLE(draco_identity_table, draco_identity_options, DRACO_IDENTITY_KEYS);

struct draco_identity draco_identity;

static struct {
    struct chassis_executor *thread;
    struct chassis_timer timer;
    struct chassis_error logged;
    unsigned without_key_ms;
    uint32_t noted; /* draco_keys_loads when the digests were last noted */
    uint64_t note_again_ns;
    atomic_bool has_key;
} watch;

struct draco_keys *draco_identity_keys(void)
{
    return draco_identity.keys;
}

bool draco_identity_has_issuer(void)
{
    return chassis_view_str(draco_identity.options.issuer).len != 0;
}

/* Logs a problem, unless it is the same as `last`. */
static void log_problem(const char *message, const struct chassis_error *now,
                        struct chassis_error *last)
{
    if (now->code != 0 && now->code != last->code) {
        chassis_log_warn(chassis_log_module("draco.identity"), message,
                         chassis_f_str("why", now->text));
    }
    *last = *now;
}

static bool is_alone(void)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(draco_identity.consensus, &status);
    return status.n_members == 1;
}

/* Does so whenever the files have been read, and after a pause if it has failed. */
static void note_digests(void)
{
    struct draco_mac list[DRACO_KEYS_MAX];
    const char *names[2 * DRACO_KEYS_MAX];
    struct chassis_arena arena;
    uint32_t loads = draco_keys_loads(draco_identity.keys);
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (loads == watch.noted && now_ns < watch.note_again_ns) {
        return;
    }
    size_t n = draco_keys_list(draco_identity.keys, list);
    if (n == 0) {
        return; /* no rotation removes all keys: their folder may come back */
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    for (size_t i = 0; i < n; i++) {
        names[2 * i] = chassis_arena_printf(&arena, "keys/%s.secret", list[i].key);
        names[2 * i + 1] = chassis_arena_printf(&arena, "keys/%s.pem", list[i].key);
    }
    bool saved = key_digests_note(draco_identity.chassis, names, 2 * n);
    watch.noted = loads;
    watch.note_again_ns = saved ? UINT64_MAX : now_ns + NOTE_AGAIN_MS * CHASSIS_NS_PER_MS;
    chassis_arena_fini(&arena);
}

static void look(struct chassis_timer *timer)
{
    struct chassis_error err = {0}, missing = {0};
    struct draco_mac mac;
    if (draco_keys_reload(draco_identity.keys, &err) == 0) {
        note_digests();
    }
    if (is_alone()) {
        draco_keys_choose(draco_identity.keys, NULL);
    } else {
        draco_signers_agree(draco_identity.consensus, draco_identity.keys);
    }
    watch.has_key = draco_keys_mac(draco_identity.keys, chassis_view("", 0), &mac, &missing) == 0;
    /* At a start the instances need a moment to hear of each other. */
    bool early = !watch.has_key && watch.without_key_ms < PATIENCE_MS;
    watch.without_key_ms += early ? LOOK_WITHOUT_KEY_MS : 0;
    log_problem("a signing key cannot be used", err.code != 0 || early ? &err : &missing,
                &watch.logged);
    chassis_post_after(watch.thread, timer,
                       (early ? LOOK_WITHOUT_KEY_MS : LOOK_MS) * CHASSIS_NS_PER_MS);
}

static void watch_begin(void *data)
{
    watch.timer.run = look;
    look(&watch.timer);
}

static void watch_end(void *data)
{
    chassis_cancel(watch.thread, &watch.timer);
}

static void stop(struct chassis *c, void *data)
{
    if (watch.thread != NULL) {
        chassis_os_post_call(watch.thread, watch_end, NULL);
        chassis_os_thread_stop(watch.thread);
    }
}

/* Threads of other parts may sign until their own closers have run. */
static void close_keys(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    draco_keys_close(draco_identity.keys);
    closed(closed_data);
}

static int start_verifier(struct draco_identity *self, struct chassis_error *err)
{
    const struct draco_identity_options *o = &self->options;
    const struct chassis_verifier_options options = {
        .name = "draco.identity",
        .issuer = o->issuer,
        .audiences = {.items = &o->audience, .n = 1},
        .keys = {.items = &o->jwks, .n = o->jwks[0] != '\0'},
        .keys_name = "jwks",
        .ca = o->ca,
        .tenants = o->tenants,
        .strict_type = o->strict_type,
        .id_tokens = o->id_tokens,
    };
    if (o->issuer[0] == '\0' && o->audience[0] == '\0' && o->jwks[0] == '\0') {
        return 0;
    }
    if (o->issuer[0] == '\0' || o->audience[0] == '\0') {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "OIDC needs both draco.identity.issuer and draco.identity.audience");
    }
    return chassis_runtime_verifier_start(self->chassis, &options, &self->issuer, err);
}

static void keys_directory(const struct chassis_settings *settings, void *data,
                           char ret_path[PATH_MAX])
{
    const char *named = draco_identity.options.directory;
    if (named[0] != '\0') {
        snprintf(ret_path, PATH_MAX, "%s", named);
    } else {
        snprintf(ret_path, PATH_MAX, "%s/keys", settings->data_directory);
    }
}

static int verify_keys(struct chassis *c, void *data, struct chassis_error *err)
{
    char directory[PATH_MAX];
    struct draco_keys *opened = NULL; /* as in a cluster, where no first key is made */
    keys_directory(chassis_runtime_settings(c), NULL, directory);
    if (access(directory, F_OK) != 0) {
        return chassis_error_set(
            err, CHASSIS_NOT_FOUND,
            "there is no '%s', and a backup has no keys: put them back, or all "
            "agent tokens and signed URLs will be refused",
            directory);
    }
    int r = draco_keys_open(directory, false, &opened, err);
    draco_keys_close(opened);
    return r;
}

static int validate(struct chassis *c, void *data, struct chassis_error *err)
{
    const char *keys = draco_identity.options.directory;
    if (start_verifier(&draco_identity, err) != 0) {
        return err->code;
    }
    if (keys[0] == '\0' || access(keys, F_OK) != 0) {
        return chassis_runtime_validate_file(c, "draco.keys", keys, err);
    }
    return verify_keys(c, data, err) != 0 ? chassis_error_wrap(err, "draco.keys") : 0;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct draco_identity *self = &draco_identity;
    char directory[PATH_MAX];
    self->settings = chassis_runtime_settings(c);
    self->consensus = chassis_consensus(c);
    keys_directory(self->settings, NULL, directory);
    if (draco_identity_has_issuer()) { /* a backup holds the executions of all tenants */
        rpc_access_distrust_loopback(chassis_runtime_server(c));
    }
    int r = start_verifier(self, err);
    r = r == 0 ? draco_keys_open(directory, is_alone(), &self->keys, err) : r;
    if (r == 0 && (r = chassis_os_thread_start("identity", &watch.thread)) != 0) {
        chassis_error_code(err, r, "start a thread");
    }
    if (r == 0) {
        chassis_os_post_call(watch.thread, watch_begin, NULL);
    } else {
        stop(c, data);
    }
    return r;
}

static enum chassis_check_state check_keys(void *data, struct chassis_buf *ret_why)
{
    if (watch.has_key) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "this instance has no signing key that it may use: give all "
                                    "instances the same files in draco.keys");
    return CHASSIS_CHECK_FAILING;
}

void draco_identity_setup(struct chassis *c, struct replica *replica)
{
    draco_identity.chassis = c;
    chassis_with_config(c, draco_identity_table, &draco_identity.options);
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate, .dry_run = true});
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
    chassis_runtime_with_key_verifier(c, verify_keys, NULL);
    chassis_runtime_with_shared_file(c, "keys", keys_directory, NULL);
    chassis_runtime_with_closer(c, close_keys, NULL);
    chassis_with_check(c, "keys", check_keys, NULL);
    key_digests_add_check(c);
}
