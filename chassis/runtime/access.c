/* The stage of access rules: it follows them at Blueprint, keeps them in a file, and reports denials.
 *
 *     ASKING ──no answer──▶ UNANSWERED ──Blueprint says that rules are off──▶ IDLE
 *     each of these ──the file exists, or Blueprint says that rules are on──▶ FOLLOWING ──▶ STOPPED
 *
 * Before FOLLOWING no rules are applied: a platform without rules must start without Blueprint.
 * Only a record that says so switches the rules off. A Blueprint without the record does not.
 */
#include <unistd.h>

#include "auth/token_file.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "config/keys.h"
#include "draft/access/v1/access.chassis.h"
#include "platform/blueprint.h"
#include "platform/informer.h"
#include "rpc/access/guard.h"
#include "runtime/access.h"
#include "runtime/internal.h"
#include "runtime/trust.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(token_file, STRING, "service.token_file", NULL, "File with a token of dctl access token create, or of the platform's issuer. The process registers with it, and sends it to others until it is registered.")
/* clang-format on */
CONFIG_KEYS(config, KEYS);

enum { SAVE_AGAIN_TICKS = 4 };

/* Owner: the loop, but for the token file. */
struct runtime_access {
    struct chassis *c;
    enum { ASKING, UNANSWERED, IDLE, FOLLOWING, STOPPED } state;
    bool has_check;
    struct chassis_token_file *token;
    char *path; /* of the file: crc32c u32 (of what follows) | the rules */
    struct informer informer;
    bool listed;             /* the present list has had the record */
    bool known;              /* the guard has rules */
    struct chassis_buf last; /* their bytes */
    struct chassis_error outage, unsaved;
    unsigned unsaved_ticks; /* since the save that failed */
    struct chassis_timer tick;
    struct session reporting;
    struct chassis_buf report; /* not yet taken by Blueprint */
};

/* ---- the file ---- */

/* A restart must not bring older rules back. An empty file needs no room, and reads as damaged. */
static void leave_empty(struct chassis_disk *disk, const char *path)
{
    struct chassis_file *file;
    if (disk->ops->open(disk, path, CHASSIS_DISK_WRITE | CHASSIS_DISK_CREATE, &file) == 0) {
        if (disk->ops->truncate(file, 0) == 0) {
            disk->ops->sync(file);
        }
        disk->ops->close(file);
    }
}

/* On the loop, although it waits for the disk: rules change rarely, and must be saved in order. */
static void save(struct runtime_access *a)
{
    struct chassis_disk *disk = chassis_disk_posix();
    enum access_mode mode = access_guard_mode(a->c->server);
    struct chassis_buf file = {0};
    uint8_t crc[4];
    chassis_error_clear(&a->unsaved);
    a->unsaved_ticks = 0;
    if (mode == ACCESS_OFF) {
        disk->ops->unlink(disk, a->path);
        return;
    }
    chassis_put_le32(crc, chassis_crc32c(0, a->last.data, a->last.len));
    chassis_buf_append(&file, crc, sizeof crc);
    chassis_buf_append_view(&file, chassis_buf_view(&a->last));
    disk->ops->mkdir(disk, a->c->settings.data_directory); /* the write says what is wrong */
    if (chassis_disk_replace_file(disk, a->path, chassis_buf_view(&file), &a->unsaved) != 0 &&
        mode == ACCESS_ON) {
        leave_empty(disk, a->path);
    }
    chassis_buf_fini(&file);
}

/* ---- denials ---- */

static void on_reported(const struct chassis_reply *reply, void *data)
{
    struct runtime_access *a = data;
    if (reply->code == 0 || reply->code == CHASSIS_INVALID_ARGUMENT) {
        chassis_buf_fini(&a->report);
        session_succeeded(&a->reporting);
        session_stop(&a->reporting);
    } else {
        session_fail(&a->reporting, reply->code, reply->text);
    }
}

static void send_report(void *data)
{
    struct runtime_access *a = data;
    Draft__Access__V1__ReportDenialsRequest *req;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (draft__access__v1__report_denials_request__decode(chassis_buf_view(&a->report), &arena,
                                                          &req, NULL) == 0) {
        session_call(&a->reporting, &access_service_report_denials_method, req, NULL, on_reported);
    } else {
        chassis_buf_fini(&a->report);
    }
    chassis_arena_fini(&arena);
}

static void on_tick(struct chassis_timer *timer)
{
    struct runtime_access *a = chassis_container_of(timer, struct runtime_access, tick);
    access_guard_tick(a->c->server);
    if (a->unsaved.code != 0 && ++a->unsaved_ticks == SAVE_AGAIN_TICKS) {
        save(a);
    }
    if (a->report.len == 0 && a->reporting.client != NULL) {
        access_guard_take_denials(a->c->server, &a->report);
        if (a->report.len != 0) {
            session_start(&a->reporting);
        }
    }
    if (access_guard_mode(a->c->server) != ACCESS_OFF) {
        chassis_post_after(chassis_loop(a->c), timer, ACCESS_TICK_MS * CHASSIS_NS_PER_MS);
    }
}

/* ---- the rules ---- */

static void use(struct runtime_access *a, struct access_rules *rules)
{
    static const char *const texts[] = {"access rules are off", "access rules are in a dry run",
                                        "access rules are enforced"};
    if (rules != NULL && (!a->known || rules->mode != access_guard_mode(a->c->server))) {
        chassis_log_info(a->c->log, texts[rules->mode]);
    }
    a->known = rules != NULL;
    access_guard_set_rules(a->c->server, rules);
    if (a->tick.due_ns == 0) {
        chassis_post_after(chassis_loop(a->c), &a->tick, ACCESS_TICK_MS * CHASSIS_NS_PER_MS);
    }
}

static void on_put(void *data, const char *key, struct chassis_view value,
                   const struct informer_meta *meta)
{
    struct runtime_access *a = data;
    struct access_rules *rules = NULL;
    a->listed = true;
    if (!a->known || !chassis_view_eq(value, chassis_buf_view(&a->last))) {
        chassis_buf_clear(&a->last);
        chassis_buf_append_view(&a->last, value);
        access_rules_parse(value, &rules, &a->outage);
        use(a, rules);
        save(a);
    }
    if (a->known) {
        chassis_error_clear(&a->outage);
        chassis_gauge_set(chassis_gauge("chassis_access_rules_revision",
                                        "Blueprint's revision of the access rules in use.", NULL,
                                        0),
                          (int64_t)meta->revision);
    }
}

static void on_begin(void *data)
{
    ((struct runtime_access *)data)->listed = false;
}

static void on_end(void *data, uint64_t revision)
{
    struct runtime_access *a = data;
    if (!a->listed) {
        chassis_error_set(&a->outage, CHASSIS_NOT_FOUND,
                          "Blueprint has no rules: run dctl access enable or disable");
    }
}

static void on_deleted(void *data, const char *key, uint64_t revision)
{
    on_begin(data);
    on_end(data, revision);
}

static void on_lost(void *data, const char *why)
{
    chassis_error_set(&((struct runtime_access *)data)->outage, CHASSIS_UNAVAILABLE, "%s",
                      why[0] != '\0' ? why : "the watch ended");
}

static enum chassis_check_state check(void *data, struct chassis_buf *ret_why)
{
    const struct runtime_access *a = data;
    if (a->state == UNANSWERED) {
        chassis_buf_append_str(ret_why,
                               "this process has not registered since its start, so it "
                               "cannot know whether access rules are on, and applies none");
        return CHASSIS_CHECK_DEGRADED;
    }
    if (access_guard_mode(a->c->server) == ACCESS_OFF) {
        return CHASSIS_CHECK_OK;
    }
    if (!a->known) {
        chassis_buf_printf(ret_why, "the rules are not known, so only operators are served: %s",
                           a->outage.code != 0 ? a->outage.text : "they are being read");
    } else if (a->outage.code != 0) {
        chassis_buf_printf(ret_why, "the last rules stay in use: %s", a->outage.text);
    } else if (a->unsaved.code != 0) {
        chassis_buf_printf(ret_why, "the rules cannot be kept for a restart: %s", a->unsaved.text);
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

static void add_check(struct runtime_access *a)
{
    if (!a->has_check) {
        a->has_check = true;
        chassis_with_check(a->c, "access_rules", check, a);
    }
}

static void follow(struct runtime_access *a)
{
    static const struct informer_ops ops = {
        .begin = on_begin, .put = on_put, .deleted = on_deleted, .end = on_end, .lost = on_lost};
    static const struct session_ops reporting = {.connect = send_report};
    struct chassis *c = a->c;
    const struct chassis_config_list *urls = &c->settings.entrypoints;
    struct chassis_buf target = {0};
    struct chassis_client *client = NULL;
    a->state = FOLLOWING;
    add_check(a);
    if (urls->n == 0) {
        chassis_error_set(&a->outage, CHASSIS_CONFIG, "service.entrypoint is not set");
    } else if (blueprint_target(urls->items, urls->n, &target, &a->outage) == 0 &&
               chassis_runtime_blueprint_client(c, (const char *)target.data, chassis_loop(c),
                                                &client, &a->outage) == 0) {
        a->reporting = (struct session){.client = client,
                                        .executor = chassis_loop(c),
                                        .ops = &reporting,
                                        .data = a,
                                        .backoff = {.min_ms = 200, .max_ms = 5000}};
        informer_start(&a->informer, &(struct informer_options){
                                         .client = client,
                                         .executor = chassis_loop(c),
                                         .log = chassis_log_module("access"),
                                         .kind = ACCESS_RULES_KIND,
                                         .prefix = ACCESS_RULES_KEY,
                                         .pause_max_ms = ACCESS_TICK_MS,
                                         .ops = &ops,
                                         .data = a,
                                     });
    }
    chassis_buf_fini(&target);
}

void runtime_access_announced(void *data, unsigned mode)
{
    struct runtime_access *a = ((struct chassis *)data)->access;
    struct chassis_timer *poll = &a->c->poll;
    if (a->state == UNANSWERED && poll->due_ns != 0) { /* who sees it registered sees it well */
        chassis_cancel(chassis_loop(a->c), poll);
        chassis_post_after(chassis_loop(a->c), poll, 0);
    }
    if (a->state > IDLE) {
        return;
    }
    a->state = IDLE;
    if (mode != ACCESS_OFF) {
        if (mode != ACCESS_DRY_RUN) {
            use(a, NULL);
        }
        follow(a);
    }
}

void runtime_access_unanswered(void *data)
{
    struct runtime_access *a = ((struct chassis *)data)->access;
    if (a->state == ASKING) {
        a->state = UNANSWERED;
        add_check(a);
    }
}

static void load(void *data)
{
    struct runtime_access *a = data;
    struct chassis_buf file = {0};
    struct access_rules *rules = NULL;
    struct chassis_error err = {0};
    if (access(a->path, F_OK) != 0) {
        return;
    }
    if (chassis_disk_read_file(chassis_disk_posix(), a->path, ACCESS_RULES_BYTES_MAX + 4, &file,
                               &err) == 0 &&
        file.len >= 4 &&
        chassis_get_le32(file.data) == chassis_crc32c(0, file.data + 4, file.len - 4)) {
        chassis_buf_append(&a->last, file.data + 4, file.len - 4);
        access_rules_parse(chassis_buf_view(&a->last), &rules, &err);
    }
    if (rules == NULL) {
        chassis_log_error(a->c->log, "the file of the access rules cannot be used",
                          chassis_f_str("file", a->path),
                          chassis_f_str("why", err.code != 0 ? err.text : "it is damaged"));
    }
    chassis_buf_fini(&file);
    use(a, rules);
    follow(a);
}

/* ---- the stages ---- */

static int open_token_file(const struct chassis *c, struct chassis_token_file **ret_token,
                           struct chassis_error *err)
{
    if (config.token_file != NULL && config.token_file[0] != '\0' && !c->in_memory &&
        chassis_token_file_open(config.token_file, ret_token, err) != 0) {
        return chassis_error_wrap(err, "service.token_file");
    }
    return 0;
}

int runtime_validate_token_file(struct chassis *c, void *data, struct chassis_error *err)
{
    struct chassis_token_file *token = NULL;
    int rc = open_token_file(c, &token, err);
    chassis_token_file_close(token);
    return rc;
}

int stage_access(struct chassis *c, struct chassis_error *err)
{
    struct chassis_token_file *token = NULL;
    struct chassis_buf path = {0};
    if (open_token_file(c, &token, err) != 0) {
        return err->code;
    }
    chassis_buf_printf(&path, "%s/access-rules", c->settings.data_directory);
    c->access = chassis_base_zalloc(sizeof *c->access);
    *c->access = (struct runtime_access){
        .c = c, .token = token, .path = (char *)path.data, .tick.run = on_tick};
    access_guard_set_name(c->server, c->settings.name);
    users_name_issuer(c);
    return 0;
}

void unstage_access(struct chassis *c)
{
    struct runtime_access *a = c->access;
    chassis_token_file_close(a->token);
    chassis_buf_fini(&a->last);
    chassis_buf_fini(&a->report);
    free(a->path);
    free(a);
    c->access = NULL;
}

int stage_rules(struct chassis *c, struct chassis_error *err)
{
    if (c->platform && c->wants_registration) {
        chassis_runtime_add_metadata(c, ACCESS_METADATA, ACCESS_ANYONE);
    }
    if (!c->in_memory && c->verify_token == NULL) {
        access_guard_prove_denials(c->server);
        chassis_os_call(chassis_loop(c), load, c->access);
        trust_start(c);
    }
    return 0;
}

static void stop(void *data)
{
    struct runtime_access *a = data;
    a->state = STOPPED;
    chassis_cancel(chassis_loop(a->c), &a->tick);
    if (a->reporting.client != NULL) {
        informer_stop(&a->informer);
        session_stop(&a->reporting);
    }
}

void unstage_rules(struct chassis *c)
{
    trust_stop(c);
    chassis_os_call(chassis_loop(c), stop, c->access);
}

struct chassis_token_file *runtime_access_token(const struct chassis *c)
{
    return c->access->token;
}

void chassis_runtime_with_own_rules(struct chassis *c, runtime_verify_token_fn verify, void *data)
{
    c->verify_token = verify;
    c->verify_token_data = data;
}
