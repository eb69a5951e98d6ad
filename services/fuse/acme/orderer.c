#include "orderer.h"

#include <stdlib.h>

#include <chassis/metrics.h>
#include <chassis/plugin/secret_store.h>

#include "base/assert.h"
#include "base/view.h"
#include "os/os.h"

enum {
    MEMBERS_WAIT_S = 60, /* for all proxies to answer a host's challenges */
    WRITE_PAUSE_S = 1,
    HOLD_MAX_S = 60, /* of all orders, after the authority has asked one to wait */
    ASK_MIN_S = 60,
    ASK_S = 6 * 3600,
    ASK_MAX_S = 24 * 3600,
};

static uint64_t in_seconds(const struct acme_orderer *o, uint64_t seconds)
{
    return chassis_now_ns(o->loop) + seconds * CHASSIS_NS_PER_S;
}

/* ---- writes ---- */

/* After a conflict the cache is about to show what to do instead. */
static void note_write(struct acme_orderer *o, int code, const struct chassis_error *err,
                       uint64_t revision)
{
    bool refused =
        code != 0 && code != CHASSIS_ABORTED && code != CHASSIS_NOT_FOUND && !o->stopping;
    if (refused && code != o->problem.code) {
        chassis_log_warn(o->log, "cannot store a record of ACME", chassis_f_err(err));
    }
    o->problem = refused ? *err : (struct chassis_error){0};
    o->written = code == 0 ? revision : o->written;
    o->write_ns = code == 0 ? 0 : in_seconds(o, WRITE_PAUSE_S);
}

static void on_written(int code, const struct chassis_error *err, uint64_t revision, void *data)
{
    struct acme_orderer *o = data;
    CHASSIS_ASSERT(o->state == ACME_WRITING);
    note_write(o, code, err, revision);
    o->state = ACME_IDLE;
    o->moved(o->data);
}

/* `record` NULL deletes it. */
static void write_host(struct acme_orderer *o, const struct acme_host *host,
                       const struct acme_certificate *record)
{
    o->state = ACME_WRITING;
    acme_store_write(o->store, &(struct acme_write){ACME_KEY_CERTIFICATE, host->name,
                                                    &acme_certificate_layout, record,
                                                    &host->stored.revision, NULL, on_written, o});
}

static void make_account(struct acme_orderer *o)
{
    struct chassis_buf pem = {0}, thumbprint = {0}, encrypted = {0};
    struct chassis_acme_key *key = chassis_acme_key_make(&pem);
    chassis_acme_print_thumbprint(key, &thumbprint);
    chassis_acme_key_free(key);
    acme_keyring_encrypt(
        &o->cache->keyring,
        &(struct acme_sealed){"", chassis_buf_view(&thumbprint), chassis_buf_view(&pem)},
        &encrypted);
    const struct acme_account record = {chassis_buf_view(&thumbprint),
                                        chassis_buf_view(&encrypted)};
    o->state = ACME_WRITING;
    acme_store_write(o->store,
                     &(struct acme_write){ACME_KEY_ACCOUNT, "", &acme_account_layout, &record,
                                          &o->cache->account.revision, NULL, on_written, o});
    chassis_secret_wipe(&pem);
    chassis_buf_fini(&thumbprint);
    chassis_buf_fini(&encrypted);
}

/* A secret is changed because somebody else may know it, and with it the key. So the certificate is
 * replaced. Until then its key is under the new secret, for Fuses that have only that. */
static void encrypt_again(struct acme_orderer *o, const struct acme_host *host)
{
    struct acme_certificate record = acme_exposed(host->record);
    struct chassis_buf encrypted = {0};
    struct chassis_view key =
        chassis_view(host->pem.data + record.chain.len, host->pem.len - record.chain.len);
    acme_keyring_encrypt(&o->cache->keyring, &(struct acme_sealed){host->name, record.chain, key},
                         &encrypted);
    record.key = chassis_buf_view(&encrypted);
    write_host(o, host, &record);
    chassis_buf_fini(&encrypted);
}

/* ---- jobs ---- */

static void begin_job(struct acme_orderer *o, const struct acme_host *host,
                      const struct acme_now *now)
{
    bool same_authority = chassis_view_eq(host->record.directory, now->directory);
    chassis_arena_init(&o->arena, NULL, 0, 0);
    o->client = chassis_base_zalloc(sizeof *o->client);
    o->client->directory = (const char *)now->directory.data;
    o->client->ca = o->ca;
    o->client->email = o->email;
    o->client->host = chassis_arena_strdup(&o->arena, host->name);
    o->client->renewal_id =
        same_authority ? chassis_arena_text(&o->arena, host->record.renewal_id) : "";
    chassis_buf_append_view(&o->client->account_key, chassis_buf_view(&o->cache->account_key));
}

static void end_job(struct acme_orderer *o)
{
    acme_client_close(o->client);
    free(o->client);
    o->client = NULL;
    chassis_arena_fini(&o->arena);
    o->state = ACME_IDLE;
}

static void on_ordered(struct acme_orderer *o);
static void on_window(struct acme_orderer *o);

static void on_job_done(struct chassis_task *task)
{
    struct acme_orderer *o = chassis_container_of(task, struct acme_orderer, task);
    if (o->stopping) {
        end_job(o);
    } else if (o->state == ACME_ORDERING) {
        on_ordered(o);
    } else {
        on_window(o);
    }
    o->moved(o->data);
}

/* On the thread. The loop changes nothing of the job meanwhile. */
static void run_job(struct chassis_task *task)
{
    struct acme_orderer *o = chassis_container_of(task, struct acme_orderer, task);
    (o->state == ACME_ORDERING ? acme_client_order : acme_client_ask_window)(o->client);
    task->run = on_job_done;
    chassis_post(o->loop, task);
}

static void post_job(struct acme_orderer *o)
{
    struct chassis_error err = {0};
    int rc = o->thread != NULL ? 0 : chassis_os_thread_start("acme", &o->thread);
    if (rc != 0) {
        chassis_error_code(&err, rc, "start a thread");
    }
    if (rc != 0 || acme_client_open(o->client, &err) != 0) {
        chassis_buf_append_str(&o->client->failure, err.text);
        o->task.run = on_job_done;
        chassis_post(o->loop, &o->task);
        return;
    }
    o->task.run = run_job;
    chassis_post(o->thread, &o->task);
}

/* ---- an order ---- */

static void on_saved(int code, const struct chassis_error *err, uint64_t revision, void *data)
{
    struct acme_orderer *o = data;
    CHASSIS_ASSERT(o->state == ACME_SAVING);
    note_write(o, code, err, revision);
    if (code == 0 || code == CHASSIS_ABORTED) {
        end_job(o);
    } else {
        o->state = ACME_UNSAVED;
    }
    o->moved(o->data);
}

/* A new certificate is stored whatever has happened to the record, and however long Blueprint is down:
 * the authority gives only a few of them. A failure yields to any later change. */
static void save(struct acme_orderer *o, const struct acme_now *now)
{
    const struct acme_client *c = o->client;
    struct chassis_buf encrypted = {0};
    struct acme_certificate record;
    bool failed = c->failure.len != 0;
    if (failed) {
        record = acme_failed(o->begun, chassis_buf_view(&c->failure), c->retry_after_s, now);
    } else {
        struct chassis_view chain = chassis_buf_view(&c->chain.pem);
        acme_keyring_encrypt(&o->cache->keyring,
                             &(struct acme_sealed){c->host, chain, chassis_buf_view(&c->key)},
                             &encrypted);
        record = acme_obtained(
            &o->begun,
            (struct acme_certificate){.chain = chain,
                                      .key = chassis_buf_view(&encrypted),
                                      .directory = now->directory,
                                      .begins_s = c->chain.begins_s,
                                      .ends_s = c->chain.ends_s,
                                      .renewal_id = chassis_buf_view(&c->chain.renewal_id)},
            now);
    }
    o->state = ACME_SAVING;
    acme_store_write(o->store,
                     &(struct acme_write){ACME_KEY_CERTIFICATE, c->host, &acme_certificate_layout,
                                          &record, failed ? &o->claim : NULL, NULL, on_saved, o});
    chassis_buf_fini(&encrypted);
}

/* A limit may be that of the account, and then holds for the other hosts too. But it may also be that
 * of one domain, so they wait only briefly. */
static void on_ordered(struct acme_orderer *o)
{
    const struct acme_client *c = o->client;
    o->state = ACME_UNSAVED;
    o->resigns = acme_client_was_cut_off(c);
    if (c->failure.len == 0) {
        chassis_counter_add(o->obtained, 1);
        chassis_log_info(o->log, "obtained a certificate", chassis_f_str("host", c->host));
        return;
    }
    o->order_ns = in_seconds(o, c->retry_after_s < HOLD_MAX_S ? c->retry_after_s : HOLD_MAX_S);
    chassis_counter_add(o->failed, 1);
    chassis_log_error(o->log, "cannot obtain a certificate", chassis_f_str("host", c->host),
                      chassis_f_u64("attempt", o->begun.attempts),
                      chassis_f_view("why", chassis_buf_view(&c->failure)));
}

static void on_claimed(int code, const struct chassis_error *err, uint64_t revision, void *data)
{
    struct acme_orderer *o = data;
    CHASSIS_ASSERT(o->state == ACME_CLAIMING);
    note_write(o, code, err, revision);
    if (code != 0 || o->stopping) {
        end_job(o);
        o->moved(o->data);
        return;
    }
    o->claim = revision;
    o->state = ACME_ORDERING;
    chassis_log_info(o->log, "ordering a certificate", chassis_f_str("host", o->client->host));
    post_job(o);
}

static void claim(struct acme_orderer *o, const struct acme_host *host, const struct acme_now *now)
{
    struct acme_certificate record = host->record;
    struct chassis_view *texts[] = {&record.chain,      &record.key,     &record.directory,
                                    &record.renewal_id, &record.failure, NULL};
    begin_job(o, host, now);
    for (struct chassis_view **text = texts; *text != NULL; text++) {
        **text = chassis_arena_copy(&o->arena, **text);
    }
    o->begun = acme_begun(record, now);
    o->state = ACME_CLAIMING;
    acme_store_write(o->store, &(struct acme_write){ACME_KEY_CERTIFICATE, host->name,
                                                    &acme_certificate_layout, &o->begun,
                                                    &host->stored.revision, NULL, on_claimed, o});
}

/* ---- the window for a renewal ---- */

/* Without an answer the usual time holds, so a failure is no finding. */
static void on_window(struct acme_orderer *o)
{
    const struct acme_client *c = o->client;
    struct acme_host *host = acme_cache_host(o->cache, c->host);
    uint64_t again_s = c->retry_after_s == 0          ? ASK_S
                       : c->retry_after_s < ASK_MIN_S ? ASK_MIN_S
                                                      : c->retry_after_s;
    int64_t start_s = c->window_start_s, end_s = c->window_end_s;
    bool same = host != NULL && chassis_view_is(host->record.renewal_id, c->renewal_id);
    bool silent = c->failure.len != 0 && c->request.status == 0;
    o->ask_ns = !c->has_renewal_info || silent ? in_seconds(o, ASK_S) : 0;
    end_job(o);
    if (!same) {
        return;
    }
    host->ask_window_ns = in_seconds(o, again_s < ASK_MAX_S ? again_s : ASK_MAX_S);
    struct acme_certificate record = host->record;
    record.suggested_s =
        end_s != 0 ? acme_time_in_window(&record, start_s, end_s) : record.suggested_s;
    if (record.suggested_s != host->record.suggested_s) {
        write_host(o, host, &record);
    }
}

/* ---- choosing ---- */

struct choice {
    const struct acme_host *encrypt, *obsolete, *order, *ask;
};

/* A failed challenge costs a pause, so an order waits until every proxy would answer. */
static bool is_answered(const struct acme_orderer *o, const struct acme_host *host,
                        const struct acme_turn *turn)
{
    uint64_t since_ns = host->wanted_ns > turn->account_ns ? host->wanted_ns : turn->account_ns;
    return acme_cache_all_answer(o->cache, host) ||
           chassis_now_ns(o->loop) - since_ns > MEMBERS_WAIT_S * CHASSIS_NS_PER_S;
}

/* Hosts that keep failing must not delay the others. Among equals, the one that ends first. */
static bool goes_before(const struct acme_certificate *a, const struct acme_certificate *b)
{
    return a->attempts != b->attempts ? a->attempts < b->attempts : a->ends_s < b->ends_s;
}

static void consider(const struct acme_orderer *o, const struct acme_host *host,
                     const struct acme_turn *turn, const struct acme_now *now,
                     struct choice *choice)
{
    const struct acme_certificate *r = &host->record;
    if (host->opened == ACME_BY_FORMER_SECRET) {
        choice->encrypt = host;
    } else if (host->route_version == 0) {
        choice->obsolete = acme_is_obsolete(r, turn->agreed_s) ? host : choice->obsolete;
    } else if (acme_due_s(r, host->opened == ACME_OPEN, now) <= now->time_s) {
        bool first = choice->order == NULL || goes_before(r, &choice->order->record);
        choice->order = first && is_answered(o, host, turn) ? host : choice->order;
    } else if (r->renewal_id.len != 0 && r->attempts == 0 &&
               host->ask_window_ns <= chassis_now_ns(o->loop)) {
        choice->ask = host;
    }
}

static void begin_duty(struct acme_orderer *o, const struct acme_turn *turn,
                       const struct acme_now *now)
{
    uint64_t now_ns = chassis_now_ns(o->loop);
    struct choice choice = {0};
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &o->cache->hosts);
    for (const struct acme_host *host; (host = acme_next_host(&walk)) != NULL;) {
        if (!host->stored.too_new) {
            consider(o, host, turn, now, &choice);
        }
    }
    if (choice.encrypt != NULL) {
        encrypt_again(o, choice.encrypt);
    } else if (choice.order != NULL && now_ns >= o->order_ns) {
        claim(o, choice.order, now);
    } else if (choice.obsolete != NULL) {
        write_host(o, choice.obsolete, NULL);
    } else if (choice.ask != NULL && now_ns >= o->ask_ns && now_ns >= o->order_ns) {
        begin_job(o, choice.ask, now);
        o->state = ACME_ASKING;
        post_job(o);
    }
}

/* The account shows that this Fuse has the right secret. So only then does it replace a certificate that
 * it cannot decrypt. */
void acme_orderer_step(struct acme_orderer *o, const struct acme_turn *turn)
{
    const struct acme_cache *cache = o->cache;
    const struct acme_now now = o->now(o->data);
    if (chassis_now_ns(o->loop) < o->write_ns || cache->keyring.secrets.len == 0) {
        return;
    }
    if (o->state == ACME_UNSAVED) {
        save(o, &now);
    }
    if (o->state != ACME_IDLE) {
        return;
    }
    if (turn->leads && cache->account_opened == ACME_OPEN) {
        begin_duty(o, turn, &now);
    } else if (turn->leads && (cache->account_opened == ACME_BY_FORMER_SECRET ||
                               (cache->account_opened == ACME_ABSENT && cache->n_wanted != 0))) {
        make_account(o);
    }
    if (o->state == ACME_IDLE) { /* nothing is left to write */
        chassis_error_clear(&o->problem);
    }
}

/* ---- lifecycle ---- */

void acme_orderer_init(struct acme_orderer *o)
{
    static const char name[] = "fuse_acme_orders_total",
                      help[] = "Orders of certificates by this Fuse.";
    o->obtained = chassis_counter(name, help, &(struct chassis_label){"result", "obtained"}, 1);
    o->failed = chassis_counter(name, help, &(struct chassis_label){"result", "failed"}, 1);
}

bool acme_orderer_stop(struct acme_orderer *o)
{
    o->stopping = true;
    if ((o->state == ACME_ORDERING || o->state == ACME_ASKING) && o->client->handle != NULL) {
        acme_client_cancel(o->client);
    }
    if (o->state == ACME_UNSAVED) {
        end_job(o);
    }
    if (o->state == ACME_IDLE && o->thread != NULL) {
        chassis_os_thread_stop(o->thread);
        o->thread = NULL;
    }
    return o->state == ACME_IDLE;
}
