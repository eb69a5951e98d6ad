#include "controller.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/view.h"
#include "rpc/client/denials.h"

CONFIG_TABLE(fuse_acme_keys, fuse_acme_config, FUSE_ACME_KEYS);

enum { STEP_MS = 2000, PROXY_STEP_MS = 100 };

static bool is_set(const char *text)
{
    return text != NULL && text[0] != '\0';
}

static bool is_one_word(const char *text)
{
    size_t len = 0;
    while (text[len] > ' ' && text[len] <= '~') {
        len++;
    }
    return len <= ACME_URL_MAX && text[len] == '\0';
}

int fuse_acme_validate(const struct fuse_acme_config *config, struct chassis_error *err)
{
    if (!fuse_acme_is_on(config)) {
        return 0;
    }
    const char *at = strchr(config->email, '@');
    if (at == NULL || at == config->email || !fuse_is_host_name(at + 1) ||
        !is_one_word(config->email) || strpbrk(config->email, ",:?<>") != NULL) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "fuse.acme.email: '%.80s' is not one address such as ops@example.com", config->email);
    }
    if (config->directory == NULL || strncmp(config->directory, "https://", 8) != 0 ||
        !is_one_word(config->directory) ||
        memchr(config->directory, '@', 8 + strcspn(config->directory + 8, "/")) != NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "fuse.acme.directory: expected a URL with https://, without a "
                                 "user, of at most %d bytes",
                                 ACME_URL_MAX);
    }
    return 0;
}

static void wake(void *data)
{
    struct fuse_acme *a = data;
    chassis_post_after(a->options.loop, &a->step, 0);
}

static bool takes_part(const struct fuse_acme *a)
{
    return fuse_acme_is_on(&a->options.config) && a->options.has_haproxy;
}

struct acme_now acme_now_of(const struct fuse_acme *a)
{
    return (struct acme_now){a->options.wall_ns(a->options.data) / (int64_t)CHASSIS_NS_PER_S,
                             chassis_view_str(a->options.config.directory),
                             (uint32_t)(a->options.config.first_pause_ms / 1000)};
}

/* ---- records and routes ---- */

static void on_list(void *data)
{
    struct fuse_acme *a = data;
    acme_cache_list_begin(&a->cache);
    a->orderer.written = a->member.written = 0; /* a restored Blueprint has lower revisions */
}

static void on_put(void *data, const char *key, struct chassis_view value,
                   const struct informer_meta *meta)
{
    struct fuse_acme *a = data;
    int64_t time_s = meta->time_ns / (int64_t)CHASSIS_NS_PER_S;
    if (strcmp(key, ACME_KEY_ACCOUNT) == 0 && meta->revision != a->cache.account.revision) {
        a->account_ns = chassis_now_ns(a->options.loop);
    }
    acme_cache_put(&a->cache, key, value, meta->revision, meta->created_revision);
    a->blueprint_s = time_s > a->blueprint_s ? time_s : a->blueprint_s;
    a->records_changed = true;
    wake(a);
}

static void on_deleted(void *data, const char *key, uint64_t revision)
{
    struct fuse_acme *a = data;
    acme_cache_delete(&a->cache, key);
    a->records_changed = true;
    wake(a);
}

static void on_listed(void *data, uint64_t revision)
{
    struct fuse_acme *a = data;
    acme_cache_list_end(&a->cache);
    a->records_changed = true;
    wake(a);
}

static void follow_records(struct fuse_acme *a)
{
    static const struct informer_ops ops = {
        .begin = on_list, .put = on_put, .deleted = on_deleted, .end = on_listed};
    a->following = true;
    informer_start(&a->informer, &(struct informer_options){.client = a->options.blueprint,
                                                            .executor = a->options.loop,
                                                            .log = a->log,
                                                            .kind = ACME_KIND,
                                                            .prefix = ACME_KEY,
                                                            .page_size = 100,
                                                            .ops = &ops,
                                                            .data = a});
}

static void on_model_changed(void *data, const struct fuse_change *change)
{
    struct fuse_acme *a = data;
    if (a->stopped == NULL &&
        ((change->before != NULL && change->before->route->automatic_certificate) ||
         (change->after != NULL && change->after->route->automatic_certificate))) {
        a->routes_changed = true;
        wake(a);
    }
}

void acme_follow_routes(struct fuse_acme *a)
{
    if (a->routes_changed) {
        uint64_t now_ns = chassis_now_ns(a->options.loop);
        a->led_ns = a->cache.n_wanted == 0 ? now_ns : a->led_ns;
        a->routes_changed = false;
        a->records_changed = true;
        acme_cache_follow_routes(&a->cache, a->options.model, now_ns);
    }
}

/* ---- secrets ---- */

static void on_secrets_read(struct chassis_task *task)
{
    struct fuse_acme *a = chassis_container_of(task, struct fuse_acme, secrets.task);
    const struct chassis_error *problem = &a->secrets.read.problem;
    if (problem->code != 0 && problem->code != a->cache.keyring.problem.code) {
        chassis_log_error(a->log, "cannot read the secret for certificates",
                          chassis_f_err(problem));
    }
    if (problem->code != 0 && a->cache.keyring.secrets.len != 0) { /* the present ones stay */
        a->cache.keyring.problem = *problem;
        acme_keyring_fini(&a->secrets.read);
    } else {
        acme_cache_set_keyring(&a->cache, &a->secrets.read);
    }
    a->secrets.ca_errno = a->secrets.ca_errno_read;
    a->secrets.reading = false;
    a->secrets.state = ACME_SECRETS_READ;
    wake(a);
}

/* On a worker. */
static void read_secrets(struct chassis_task *task)
{
    struct fuse_acme *a = chassis_container_of(task, struct fuse_acme, secrets.task);
    acme_keyring_read(&a->secrets.read, a->secrets.given, a->secrets.own, a->secrets.create);
    a->secrets.ca_errno_read =
        a->orderer.ca != NULL && access(a->orderer.ca, R_OK) != 0 ? errno : 0;
    task->run = on_secrets_read;
    chassis_post(a->options.loop, task);
}

/* Fuse makes a secret only when it is about to be needed, and no other is in use. */
static void poll_secrets(struct fuse_acme *a, uint64_t now_ns)
{
    bool create = a->informer.synced && a->cache.n_wanted != 0 && a->cache.account.revision == 0 &&
                  a->cache.keyring.secrets.len == 0;
    if (a->secrets.reading || (now_ns < a->secrets.due_ns && (!create || a->secrets.create))) {
        return;
    }
    a->secrets.reading = true;
    a->secrets.create = create;
    a->secrets.due_ns = now_ns + STEP_MS * CHASSIS_NS_PER_MS;
    a->secrets.task.run = read_secrets;
    chassis_post(a->options.workers, &a->secrets.task);
}

static char *path_in(const char *directory, size_t len)
{
    struct chassis_buf path = {0};
    chassis_buf_printf(&path, "%.*s%s" ACME_SECRET_FILE, (int)len, directory,
                       len == 0 || directory[len - 1] == '/' ? "" : "/");
    return (char *)path.data;
}

static void name_secrets(struct fuse_acme *a)
{
    const char *file = a->options.config_file, *slash = file != NULL ? strrchr(file, '/') : NULL;
    if (is_set(a->options.config.secret_file)) {
        a->secrets.given = chassis_base_strdup(a->options.config.secret_file);
        return;
    }
    a->secrets.given =
        file != NULL ? path_in(file, slash != NULL ? (size_t)(slash + 1 - file) : 0) : NULL;
    a->secrets.own = path_in(a->options.data_directory, strlen(a->options.data_directory));
}

/* ---- this Fuse as a member ---- */

static void on_member_written(int code, const struct chassis_error *err, uint64_t revision,
                              void *data)
{
    struct fuse_acme *a = data;
    a->member.writing = false;
    a->member.written = revision;
    a->member.problem = *err;
    a->member.due_ns =
        code != 0 ? chassis_now_ns(a->options.loop) + STEP_MS * CHASSIS_NS_PER_MS : 0;
    wake(a);
}

static bool may_write_member(const struct fuse_acme *a, uint64_t now_ns)
{
    return !a->member.writing && now_ns >= a->member.due_ns &&
           a->informer.revision >= a->member.written;
}

/* The oldest member leads. So one that deletes its record, and then writes it again, is the last in line. */
static void resign(struct fuse_acme *a, const char *pid)
{
    a->orderer.resigns = false;
    if (acme_cache_peer(&a->cache, pid) != NULL) {
        a->member.writing = true;
        acme_store_write(&a->store, &(struct acme_write){.prefix = ACME_KEY_MEMBER,
                                                         .name = pid,
                                                         .done = on_member_written,
                                                         .data = a});
    }
}

/* Keeps this Fuse's record true. What it says about challenges changes only once HAProxy has that.
 * Returns false while it waits for HAProxy. */
static bool publish_member(struct fuse_acme *a, const char *pid, uint64_t now_ns)
{
    const struct acme_cache *cache = &a->cache;
    const struct acme_peer *own = acme_cache_peer(cache, pid);
    const struct acme_member stored = own != NULL ? own->record : (struct acme_member){0};
    struct acme_member wanted = {cache->keyring.secrets.len != 0 &&
                                     cache->account_opened != ACME_LOCKED &&
                                     a->secrets.ca_errno == 0,
                                 chassis_view_str(cache->thumbprint), cache->routes_revision};
    bool has_all = stored.routes_revision == wanted.routes_revision &&
                   chassis_view_eq(stored.thumbprint, wanted.thumbprint);
    bool waits = !has_all && !a->options.proxy_is_current(a->options.data);
    if (waits) {
        wanted.thumbprint = stored.thumbprint;
        wanted.routes_revision = stored.routes_revision;
    }
    if (own != NULL && stored.can_order == wanted.can_order && (has_all || waits)) {
        chassis_error_clear(&a->member.problem);
    } else if (may_write_member(a, now_ns)) {
        a->member.writing = true;
        acme_store_write(&a->store, &(struct acme_write){ACME_KEY_MEMBER, pid, &acme_member_layout,
                                                         &wanted, NULL, pid, on_member_written, a});
    }
    return !waits;
}

/* ---- steps ---- */

bool fuse_acme_is_known(const struct fuse_acme *a)
{
    return !takes_part(a) || a->known;
}

/* If the access rules deny the records, routes must still reach HAProxy. The check access_denied says so. */
static void notify_proxy(struct fuse_acme *a)
{
    bool known = a->known || (a->secrets.state == ACME_SECRETS_READ &&
                              (a->informer.synced || rpc_denial_lasts(&a->informer.session)));
    bool changed = known != a->known || (known && a->cache.served_changed);
    a->known = known;
    if (changed) {
        a->cache.served_changed = false;
        a->options.changed(a->options.data);
    }
}

/* Returns whether this Fuse leads. */
static bool take_part(struct fuse_acme *a, uint64_t now_ns)
{
    char pid[64];
    poll_secrets(a, now_ns);
    notify_proxy(a);
    if (!a->known || a->informer.state != INFORMER_WATCHING ||
        !a->options.model_is_current(a->options.data) || !a->options.pid(a->options.data, pid)) {
        return false;
    }
    if (a->orderer.resigns && may_write_member(a, now_ns)) {
        resign(a, pid);
    }
    if (!publish_member(a, pid, now_ns)) {
        chassis_post_after(a->options.loop, &a->step, PROXY_STEP_MS * CHASSIS_NS_PER_MS);
    }
    const struct acme_peer *leader = acme_cache_leader(&a->cache);
    int64_t now_s = acme_now_of(a).time_s;
    const struct acme_turn turn = {leader != NULL && strcmp(leader->pid, pid) == 0,
                                   now_s < a->blueprint_s ? now_s : a->blueprint_s, a->account_ns};
    if (a->informer.revision >= a->orderer.written) {
        acme_orderer_step(&a->orderer, &turn);
    }
    return turn.leads;
}

static void go_on_stopping(struct fuse_acme *a)
{
    bool idle = acme_orderer_stop(&a->orderer);
    if (!acme_store_cancel(&a->store) || !idle || a->secrets.reading) {
        chassis_post_after(a->options.loop, &a->step, PROXY_STEP_MS * CHASSIS_NS_PER_MS);
        return;
    }
    acme_cache_fini(&a->cache);
    free(a->secrets.given);
    free(a->secrets.own);
    a->stopped(a->stopped_data);
}

static void on_step(struct chassis_timer *timer)
{
    struct fuse_acme *a = chassis_container_of(timer, struct fuse_acme, step);
    uint64_t now_ns = chassis_now_ns(a->options.loop);
    if (a->stopped != NULL) {
        go_on_stopping(a);
        return;
    }
    acme_follow_routes(a);
    if (!a->following) {
        follow_records(a);
    }
    chassis_post_after(a->options.loop, timer,
                       (a->known || !takes_part(a) ? STEP_MS : PROXY_STEP_MS) * CHASSIS_NS_PER_MS);
    if (!a->informer.synced || acme_cache_leader(&a->cache) != NULL) {
        a->led_ns = now_ns;
    }
    acme_measure(a, takes_part(a) && take_part(a, now_ns));
}

/* ---- lifecycle ---- */

static struct chassis_view pem_of(const struct fuse_automatic *automatic, const char *name)
{
    const struct fuse_acme *a = automatic->data;
    const struct acme_host *host = acme_cache_host(&a->cache, name);
    return host != NULL ? chassis_buf_view(&host->pem) : chassis_view(NULL, 0);
}

static struct acme_now now_for_orderer(void *data)
{
    return acme_now_of(data);
}

void fuse_acme_start(struct fuse_acme *a, const struct fuse_acme_options *options)
{
    *a = (struct fuse_acme){.automatic = {a->cache.thumbprint, pem_of, a},
                            .certificates = {&acme_certificates_ops},
                            .options = *options,
                            .log = chassis_log_module("fuse.acme"),
                            .step.run = on_step};
    acme_store_init(&a->store, options->blueprint);
    a->orderer = (struct acme_orderer){.cache = &a->cache,
                                       .store = &a->store,
                                       .loop = options->loop,
                                       .log = a->log,
                                       .ca = is_set(options->config.ca) ? options->config.ca : NULL,
                                       .email = options->config.email,
                                       .now = now_for_orderer,
                                       .moved = wake,
                                       .data = a};
    name_secrets(a);
    fuse_model_listen(options->model, &(struct fuse_model_listener){on_model_changed, a});
    if (fuse_acme_is_on(&options->config)) {
        acme_orderer_init(&a->orderer);
        wake(a);
    }
}

void fuse_acme_stop(struct fuse_acme *a, void (*stopped)(void *data), void *data)
{
    a->stopped = stopped;
    a->stopped_data = data;
    if (a->following) {
        informer_stop(&a->informer);
    }
    wake(a);
}
