/* The deployers' lock: see history.h. */
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include <chassis/message.h>

#include "base/view.h"
#include "blueprint/registration.h"
#include "cli/value.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "history.h"
#include "member/member.h"
#include "os/os.h"
#include "progress.h"
#include "ssh.h"

#define KV(name)      Core__Registry__KeyValue__V1__##name
#define KV_NAME(name) CORE__REGISTRY__KEY_VALUE__V1__##name
#define KV_NEW(d, name)                                                                            \
    chassis_message_new(&(d)->arena, &core__registry__key_value__v1__##name##__descriptor)

enum { OUTAGE_MS = 30000, REPORT_MS = 2000, WAIT_POLL_MS = 1000 };

struct deploy_lock {
    struct dctl calls; /* of the main thread */
    uint64_t revision; /* of the record; 0 = it is not held */
    char *pid;

    /* The thread's, while it runs. */
    struct dctl reports;
    struct dctl_registration registration;

    pthread_t thread;
    bool started;
    pthread_mutex_t mutex; /* guards `stopping` */
    pthread_cond_t changed;
    bool stopping;
};

Google__Protobuf__Any *deploy_any(struct dctl *d, const ProtobufCMessageDescriptor *type,
                                  const void *message)
{
    Google__Protobuf__Any *any = chassis_message_new(&d->arena, &google__protobuf__any__descriptor);
    any->type_url = DEPLOY_TEXT(d, "type.googleapis.com/%s", type->name);
    if (message != NULL) {
        struct chassis_buf bytes = {0};
        chassis_encode(message, &bytes);
        struct chassis_view kept = chassis_arena_take(&d->arena, &bytes);
        any->value = (ProtobufCBinaryData){kept.len, (uint8_t *)(uintptr_t)kept.data};
    }
    return any;
}

/* Blueprint may be electing a leader. All transactions here can be repeated. */
static int transact(struct deploy_lock *lock, const KV(TxnRequest) * req,
                    KV(TxnResponse) * *ret_res, struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc;
    do {
        chassis_error_clear(err);
        rc = DCTL_READ(&lock->calls, key_value_txn, req, ret_res, err);
    } while (dctl_exit_of(rc) == DCTL_UNAVAILABLE && machine_pause(began_ns, OUTAGE_MS));
    return rc;
}

/* A transaction that holds if the lock's record has this revision, with room for `n` operations. */
static KV(TxnRequest) * txn_if(struct dctl *d, uint64_t revision, size_t n)
{
    KV(TxnRequest) *req = KV_NEW(d, txn_request);
    KV(Compare) *compare = KV_NEW(d, compare);
    compare->kind = deploy_any(d, DEPLOY_TYPE(lock), NULL);
    compare->key = DEPLOY_TEXT(d, "lock");
    compare->target_case = KV_NAME(COMPARE__TARGET_REVISION);
    compare->revision = revision;
    req->compare = chassis_arena_alloc(&d->arena, sizeof(KV(Compare) *));
    req->compare[req->n_compare++] = compare;
    req->success = chassis_arena_alloc(&d->arena, (n + 1) * sizeof(KV(Op) *));
    return req;
}

static KV(Op) * op_of(struct dctl *d, const struct deploy_change *change)
{
    KV(Op) *op = KV_NEW(d, op);
    if (change->message != NULL) {
        op->op_case = KV_NAME(OP__OP_SET);
        op->set = KV_NEW(d, set_request);
        op->set->key = DEPLOY_TEXT(d, "%s", change->key);
        op->set->value = deploy_any(d, change->type, change->message);
    } else {
        op->op_case = KV_NAME(OP__OP_DELETE);
        op->delete_ = KV_NEW(d, delete_request);
        op->delete_->key = DEPLOY_TEXT(d, "%s", change->key);
        op->delete_->value = deploy_any(d, change->type, NULL);
    }
    return op;
}

static int lost(struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_ABORTED,
                             "the lock was lost, because Blueprint has not heard from this "
                             "command for too long: run it again");
}

int deploy_lock_write(struct deploy_lock *lock, const struct deploy_change *changes, size_t n,
                      struct chassis_error *err)
{
    KV(TxnRequest) *req = txn_if(&lock->calls, lock->revision, n);
    KV(TxnResponse) * res;
    while (req->n_success < n) {
        req->success[req->n_success] = op_of(&lock->calls, &changes[req->n_success]);
        req->n_success++;
    }
    if (transact(lock, req, &res, err) != 0) {
        return chassis_error_wrap(err, n != 0 ? "write the history" : "check the lock");
    }
    return res->succeeded ? 0 : lost(err);
}

int deploy_lock_check(struct deploy_lock *lock, struct chassis_error *err)
{
    return deploy_lock_write(lock, NULL, 0, err);
}

uint64_t deploy_lock_revision(const struct deploy_lock *lock)
{
    return lock->revision;
}

/* CHASSIS_BUSY names the holder. A repeated attempt may find its own record. */
static int try_once(struct deploy_lock *lock, const Draft__Deploy__V1__Lock *own,
                    struct chassis_error *err)
{
    struct dctl *d = &lock->calls;
    KV(TxnRequest) *req = txn_if(d, 0, 1);
    KV(TxnResponse) * res;
    KV(Op) *get = KV_NEW(d, op);
    req->success[req->n_success++] =
        op_of(d, &(struct deploy_change){DEPLOY_TYPE(lock), "lock", own});
    req->success[0]->set->lease = lock->pid;
    get->op_case = KV_NAME(OP__OP_GET);
    get->get = KV_NEW(d, get_request);
    get->get->key = req->compare[0]->key;
    get->get->value = req->compare[0]->kind;
    req->failure = &get;
    req->n_failure = 1;
    if (transact(lock, req, &res, err) != 0) {
        return chassis_error_wrap(err, "take the lock");
    }
    if (res->succeeded) {
        lock->revision = res->revision;
        return 0;
    }
    bool shown =
        res->n_results == 1 && res->results[0]->result_case == KV_NAME(OP_RESULT__RESULT_GET);
    const KV(GetResponse) *found = shown ? res->results[0]->get : NULL;
    void *message;
    if (found == NULL || found->value == NULL || found->meta == NULL ||
        chassis_decode(DEPLOY_TYPE(lock),
                       chassis_view(found->value->value.data, found->value->value.len), &d->arena,
                       &message, err) != 0) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "the record of the lock cannot be read");
    }
    const Draft__Deploy__V1__Lock *holder = message;
    if (strcmp(holder->pid, lock->pid) == 0) {
        lock->revision = found->meta->revision;
        return 0;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_time(d, map, "since", found->meta->time);
    return chassis_error_set(err, CHASSIS_BUSY, "%.100s runs `dctl %.100s` since %.*s",
                             holder->actor, holder->command, CHASSIS_VIEW_ARG(map->first->text));
}

static void *keep_alive(void *data)
{
    struct deploy_lock *lock = data;
    pthread_mutex_lock(&lock->mutex);
    while (!lock->stopping) {
        uint64_t pause_ms = MIN(lock->registration.interval_ms, REPORT_MS);
        if (!chassis_os_cond_wait_until(&lock->changed, &lock->mutex,
                                        chassis_os_monotonic_ns() + pause_ms * CHASSIS_NS_PER_MS)) {
            pthread_mutex_unlock(&lock->mutex);
            /* deploy_lock_check notices what comes of failures. */
            (void)dctl_registration_report(&lock->reports, &lock->registration, true,
                                           &(struct chassis_error){0});
            pthread_mutex_lock(&lock->mutex);
        }
    }
    pthread_mutex_unlock(&lock->mutex);
    return NULL;
}

static void copy_run(const struct dctl *d, struct dctl *copy)
{
    *copy = *d;
    copy->client = NULL;
    chassis_arena_init(&copy->arena, NULL, 0, 0);
}

static int begin(struct dctl *d, struct deploy_lock *lock, struct chassis_error *err)
{
    struct dctl_registration *r = &lock->registration;
    *r = (struct dctl_registration){
        .name = "dctl-deploy", .report = SD_NAME(CLIENT_DETAILS__INIT), .token_fd = -1};
    r->report.health_state = SD_NAME(PROCESS_HEALTH_STATE__PROCESS_HEALTHY);
    r->report.process_kind = SD_NAME(PROCESS_KIND__JOB_PROCESS);
    /* `d` connects last, because dctl_tls() points into the arena of the latest client. */
    if (dctl_client_at(&lock->calls, d->target, err) != 0 ||
        dctl_client_at(&lock->reports, d->target, err) != 0 ||
        dctl_client_at(d, d->target, err) != 0 ||
        dctl_registration_report(&lock->reports, r, true, err) != 0) {
        return chassis_error_wrap(err, "take the lock");
    }
    lock->pid = DEPLOY_TEXT(&lock->calls, "%s", (const char *)r->pid.data);
    int rc = pthread_create(&lock->thread, NULL, keep_alive, lock);
    lock->started = rc == 0;
    return rc == 0 ? 0 : chassis_error_code(err, -rc, "start a thread");
}

static int await(struct dctl *d, struct deploy_lock *lock, const char *command, uint64_t wait_ms,
                 struct chassis_error *err)
{
    Draft__Deploy__V1__Lock *own = DEPLOY_NEW(d, lock);
    uint64_t began_ns = chassis_os_monotonic_ns();
    own->actor = DEPLOY_TEXT(d, "%s", dctl_actor(d));
    own->command = DEPLOY_TEXT(d, "%s", command);
    own->pid = lock->pid;
    int rc;
    while ((rc = try_once(lock, own, err)) == CHASSIS_BUSY && !deploy_interrupted() &&
           machine_pause(began_ns, wait_ms)) {
        deploy_progress(d, "waiting for the lock: %s", chassis_error_text(err));
        poll(NULL, 0, WAIT_POLL_MS);
    }
    deploy_progress_end(d);
    if (rc != CHASSIS_BUSY) {
        return rc;
    }
    struct chassis_error holder = *err;
    return chassis_error_set(err, rc,
                             "the platform is locked: %s; --wait waits for it, and the lock of a "
                             "command that has died frees itself",
                             holder.text);
}

int deploy_lock_take(struct dctl *d, const char *command, uint64_t wait_ms,
                     struct deploy_lock **ret_lock, struct chassis_error *err)
{
    struct deploy_lock *lock = chassis_arena_zalloc(&d->arena, sizeof *lock);
    copy_run(d, &lock->calls);
    copy_run(d, &lock->reports);
    pthread_mutex_init(&lock->mutex, NULL);
    pthread_cond_init(&lock->changed, NULL);
    if (begin(d, lock, err) != 0 || await(d, lock, command, wait_ms, err) != 0) {
        deploy_lock_release(lock);
        return dctl_code_of(err);
    }
    *ret_lock = lock;
    return 0;
}

/* Leaving the registry ends the lease, and so removes the record. */
void deploy_lock_release(struct deploy_lock *lock)
{
    if (lock == NULL) {
        return;
    }
    if (lock->started) {
        pthread_mutex_lock(&lock->mutex);
        lock->stopping = true;
        pthread_cond_signal(&lock->changed);
        pthread_mutex_unlock(&lock->mutex);
        pthread_join(lock->thread, NULL);
    }
    (void)dctl_registration_leave(&lock->reports, &lock->registration, false,
                                  &(struct chassis_error){0});
    dctl_registration_fini(&lock->registration);
    chassis_client_free(lock->reports.client);
    chassis_client_free(lock->calls.client);
    chassis_arena_fini(&lock->reports.arena);
    chassis_arena_fini(&lock->calls.arena);
    pthread_cond_destroy(&lock->changed);
    pthread_mutex_destroy(&lock->mutex);
}
