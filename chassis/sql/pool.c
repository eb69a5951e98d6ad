/* Pools of connections. Threads get them in the order in which they asked. */
#include "base/hash.h"
#include "os/fibers.h"
#include "sql/internal.h"

enum {
    TRUST_MS = 1000,         /* a connection idle for longer is tested before it is used */
    TIDY_MS = 2000,          /* for that test, a rollback, an unlock and a shared commit */
    PARK_MS = 1000,          /* before a server without room is asked again */
    LIFE_MS = 30 * 60 * 1000 /* so that a new password, address or column type takes effect */
};

struct waiter {
    struct chassis_list link;
    pthread_cond_t granted;
    struct sql_slot *slot;
    struct sql_wait *wait;
    uint64_t overdue_ns; /* when its limit was found to have passed; 0 = not yet */
};

void sql_pool_init(struct sql_pool *pool, struct sql_database *db, size_t size)
{
    *pool = (struct sql_pool){.db = db, .size = size};
    pool->slots = chassis_base_zalloc(size * sizeof *pool->slots);
    pthread_mutex_init(&pool->mutex, NULL);
    chassis_list_init(&pool->idle);
    chassis_list_init(&pool->waiters);
    chassis_list_init(&pool->parked);
    for (size_t i = 0; i < size; i++) {
        pool->slots[i].pool = pool;
        chassis_list_append(&pool->idle, &pool->slots[i].link);
    }
}

void sql_disconnect(struct sql_slot *slot)
{
    struct sql_database *db = slot->pool->db;
    if (slot->connection != NULL) {
        db->engine->close(slot->connection);
        slot->connection = NULL;
        slot->pool->n_connected -= slot->connected;
        slot->connected = false;
        chassis_gauge_add(db->metrics.open, -1);
    }
}

void sql_pool_fini(struct sql_pool *pool)
{
    for (size_t i = 0; i < pool->size; i++) {
        sql_disconnect(&pool->slots[i]);
    }
    pthread_mutex_destroy(&pool->mutex);
    free(pool->slots);
}

static bool has_write(const struct waiter *waiter, enum sql_write_state state)
{
    return waiter->wait->write != NULL && waiter->wait->write->state == state;
}

/* Under the mutex. As the limit's check. A write that is applied may wait a little longer, because
 * only the end of its group tells the outcome. */
static int check_waiter(struct waiter *waiter)
{
    if (has_write(waiter, SQL_WRITE_RUNNING)) {
        return SQL_LOOK_MS;
    }
    int ms = waiter->wait->limit.check(&waiter->wait->limit);
    if (ms >= 0 || !has_write(waiter, SQL_WRITE_APPLIED)) {
        return ms;
    }
    uint64_t now_ns = chassis_os_monotonic_ns();
    waiter->overdue_ns = waiter->overdue_ns != 0 ? waiter->overdue_ns : now_ns;
    return now_ns - waiter->overdue_ns < TIDY_MS * CHASSIS_NS_PER_MS ? SQL_LOOK_MS
                                                                     : CHASSIS_OUTCOME_UNKNOWN;
}

/* Under the mutex. NULL after the limit, whose status is then in `ret_status`, or with the status 0
 * if the write has been answered. */
static struct sql_slot *wait_for_slot(struct sql_pool *pool, struct sql_wait *wait, int *ret_status)
{
    struct waiter waiter = {.wait = wait};
    int ms = 0;
    pthread_cond_init(&waiter.granted, NULL);
    chassis_list_append(&pool->waiters, &waiter.link);
    while (waiter.slot == NULL && !has_write(&waiter, SQL_WRITE_ANSWERED)) {
        ms = check_waiter(&waiter);
        if (ms < 0) {
            break;
        }
        chassis_os_cond_wait_until(&waiter.granted, &pool->mutex,
                                   chassis_os_monotonic_ns() + (uint64_t)ms * CHASSIS_NS_PER_MS);
    }
    chassis_list_remove(&waiter.link);
    pthread_cond_destroy(&waiter.granted);
    *ret_status = ms < 0 ? ms : 0;
    return waiter.slot;
}

/* Under the mutex. */
static struct waiter *first_with_write(struct sql_pool *pool)
{
    chassis_list_foreach (it, &pool->waiters) {
        struct waiter *waiter = chassis_list_entry(it, struct waiter, link);
        if (has_write(waiter, SQL_WRITE_QUEUED)) {
            return waiter;
        }
    }
    return NULL;
}

bool sql_has_writes(struct sql_pool *pool)
{
    pthread_mutex_lock(&pool->mutex);
    bool has = first_with_write(pool) != NULL;
    pthread_mutex_unlock(&pool->mutex);
    return has;
}

struct sql_write *sql_claim_write(struct sql_pool *pool)
{
    struct sql_write *write = NULL;
    pthread_mutex_lock(&pool->mutex);
    struct waiter *waiter = first_with_write(pool);
    if (waiter != NULL) {
        write = waiter->wait->write;
        write->state = SQL_WRITE_RUNNING;
    }
    pthread_mutex_unlock(&pool->mutex);
    return write;
}

void sql_return_write(struct sql_pool *pool, struct sql_write *write, bool applied)
{
    pthread_mutex_lock(&pool->mutex);
    CHASSIS_ASSERT(write->state == SQL_WRITE_RUNNING);
    write->state = applied ? SQL_WRITE_APPLIED : SQL_WRITE_ALONE;
    pthread_mutex_unlock(&pool->mutex);
}

void sql_release_writes(struct sql_pool *pool, void (*settle)(struct sql_write *write, void *data),
                        void *data)
{
    pthread_mutex_lock(&pool->mutex);
    chassis_list_foreach_safe (it, &pool->waiters) {
        struct waiter *waiter = chassis_list_entry(it, struct waiter, link);
        if (has_write(waiter, SQL_WRITE_APPLIED)) {
            settle(waiter->wait->write, data);
        }
        if (has_write(waiter, SQL_WRITE_ANSWERED)) {
            chassis_list_remove(it);
            pthread_cond_signal(&waiter->granted);
        }
    }
    pthread_mutex_unlock(&pool->mutex);
}

/* Under the mutex. */
static void hand_on(struct sql_slot *slot)
{
    struct sql_pool *pool = slot->pool;
    if (!chassis_list_empty(&pool->waiters)) {
        struct waiter *first = chassis_list_entry(pool->waiters.next, struct waiter, link);
        chassis_list_remove(&first->link);
        first->slot = slot;
        pthread_cond_signal(&first->granted);
    } else if (slot->connection != NULL) {
        chassis_list_prepend(&pool->idle, &slot->link);
    } else {
        chassis_list_append(&pool->idle, &slot->link);
    }
}

/* Under the mutex. */
static void note_scarcity(struct sql_pool *pool)
{
    pool->scarce = !chassis_list_empty(&pool->waiters) || !chassis_list_empty(&pool->parked);
}

/* Under the mutex. Unless an open connection is idle, takes back those that processors have at hand.
 * `scarce` is set before the search, and `keep_at_hand` reads it afterwards, so one sees the other. */
static void take_back(struct sql_pool *pool)
{
    if (!chassis_list_empty(&pool->idle) &&
        chassis_list_entry(pool->idle.next, struct sql_slot, link)->connection != NULL) {
        return;
    }
    pool->scarce = true;
    for (size_t i = 0; i < CHASSIS_SHARDS; i++) {
        struct sql_slot *slot = atomic_exchange(&pool->at_hand[i].slot, NULL);
        if (slot != NULL) {
            hand_on(slot);
        }
    }
}

/* NULL after the limit, whose status is then in `ret_status`. */
static struct sql_slot *take_shared(struct sql_pool *pool, struct sql_wait *wait,
                                    uint64_t *ret_waited_ns, int *ret_status)
{
    struct sql_slot *slot;
    pthread_mutex_lock(&pool->mutex);
    take_back(pool);
    if (!chassis_list_empty(&pool->idle)) {
        slot = chassis_list_entry(pool->idle.next, struct sql_slot, link);
        chassis_list_remove(&slot->link);
    } else {
        uint64_t since_ns = chassis_os_monotonic_ns();
        slot = wait_for_slot(pool, wait, ret_status);
        *ret_waited_ns = chassis_os_monotonic_ns() - since_ns;
    }
    note_scarcity(pool);
    pthread_mutex_unlock(&pool->mutex);
    return slot;
}

static int acquire(struct sql_pool *pool, struct sql_wait *wait, struct sql_slot **ret_slot,
                   uint64_t *ret_waited_ns)
{
    uint64_t waited_ns = 0;
    int status = 0;
    struct sql_slot *slot =
        pool->scarce ? NULL : atomic_exchange(&pool->at_hand[chassis_os_shard()].slot, NULL);
    if (slot == NULL) {
        slot = take_shared(pool, wait, &waited_ns, &status);
    }
    chassis_histogram_observe(pool->db->metrics.wait_seconds, (double)waited_ns / 1e9);
    if (waited_ns != 0) {
        chassis_call_waited(wait->call, waited_ns);
    }
    if (slot == NULL) {
        return status;
    }
    chassis_gauge_add(pool->db->metrics.busy, 1);
    *ret_waited_ns = waited_ns;
    *ret_slot = slot;
    return 0;
}

/* Returns the slot that has to go back under the mutex, if any. That may be another one. */
static struct sql_slot *keep_at_hand(struct sql_slot *slot)
{
    struct sql_pool *pool = slot->pool;
    _Atomic(struct sql_slot *) *place = &pool->at_hand[chassis_os_shard()].slot;
    struct sql_slot *none = NULL;
    if (slot->connection == NULL || pool->scarce ||
        !atomic_compare_exchange_strong(place, &none, slot)) {
        return slot;
    }
    return pool->scarce ? atomic_exchange(place, NULL) : NULL;
}

static void release(struct sql_slot *slot)
{
    struct sql_pool *pool = slot->pool;
    chassis_gauge_add(pool->db->metrics.busy, -1);
    if ((slot = keep_at_hand(slot)) == NULL) {
        return;
    }
    pthread_mutex_lock(&pool->mutex);
    hand_on(slot);
    while (!chassis_list_empty(&pool->parked) &&
           chassis_os_monotonic_ns() - pool->parked_ns > PARK_MS * CHASSIS_NS_PER_MS) {
        slot = chassis_list_entry(pool->parked.next, struct sql_slot, link);
        chassis_list_remove(&slot->link);
        hand_on(slot);
    }
    note_scarcity(pool);
    pthread_mutex_unlock(&pool->mutex);
}

/* A server that has no room for another connection still serves those that are open, so the pool
 * shrinks for a while. False: the failure is another, or no connection is left to wait for. */
static bool park(struct sql_slot *slot, const struct chassis_error *why)
{
    struct sql_pool *pool = slot->pool;
    if (strstr(why->text, "too many c") == NULL && strstr(why->text, "connection slots") == NULL) {
        return false; /* libpq has no SQLSTATE for a refused connection */
    }
    sql_disconnect(slot);
    pthread_mutex_lock(&pool->mutex);
    bool parks = pool->n_connected != 0, first = chassis_list_empty(&pool->parked);
    if (parks) {
        pool->parked_ns = chassis_os_monotonic_ns();
        chassis_list_append(&pool->parked, &slot->link);
        note_scarcity(pool);
        chassis_gauge_add(pool->db->metrics.busy, -1);
    }
    pthread_mutex_unlock(&pool->mutex);
    if (parks && first) {
        chassis_log_warn(pool->db->log,
                         "the database refuses more connections: continuing with a smaller pool",
                         chassis_f_str("database", pool->db->name), chassis_f_err(why));
    }
    return parks;
}

int sql_script(struct sql_slot *slot, const char *text, struct sql_wait *wait,
               struct sql_rows *rows, struct chassis_error *why)
{
    size_t offset;
    return wait->db->engine->script(slot->connection, text, &wait->limit, rows, &offset, why);
}

/* A server that restarts closes its connections, which `state` sees. One whose machine has crashed
 * says nothing until something is sent. */
static bool is_usable(struct sql_slot *slot, const struct sql_wait *wait)
{
    struct sql_database *db = wait->db;
    enum sql_connection_state state = db->engine->state(slot->connection);
    if (!db->engine->remote) {
        return state != SQL_BROKEN;
    }
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (state == SQL_BROKEN || now_ns - slot->opened_ns > LIFE_MS * CHASSIS_NS_PER_MS ||
        slot->opened_ns < db->read_only_ns) {
        return false;
    }
    if (state == SQL_CONNECTING ||
        (now_ns - slot->used_ns < TRUST_MS * CHASSIS_NS_PER_MS && slot->used_ns > db->lost_ns)) {
        return true;
    }
    struct chassis_error why = {0};
    struct sql_wait test = *wait;
    uint64_t until_ns = now_ns + TIDY_MS * CHASSIS_NS_PER_MS;
    test.until_ns = until_ns < test.until_ns ? until_ns : test.until_ns;
    test.limit.abandon = true;
    return sql_script(slot, ";", &test, NULL, &why) == 0;
}

static int open_slot(struct sql_slot *slot, struct chassis_error *why)
{
    struct sql_database *db = slot->pool->db;
    struct sql_address address = {.url = db->url, .service = db->c->settings.name};
    struct chassis_buf password = {0};
    if (db->settings.password_secret != NULL && db->engine->remote) {
        if (chassis_secret(db->c, db->settings.password_secret, &password, why) != 0) {
            chassis_error_wrap(why, "databases.%s.password_secret", db->name);
            return why->code = CHASSIS_PERMISSION_DENIED;
        }
        address.password = (const char *)password.data;
    }
    int rc = db->engine->open(&address, &slot->connection, why);
    chassis_secret_wipe(&password);
    if (rc != 0) {
        return chassis_error_wrap(why, "databases.%s.url", db->name);
    }
    slot->opened_ns = chassis_os_monotonic_ns();
    chassis_gauge_add(db->metrics.open, 1);
    return 0;
}

static int connect_slot(struct sql_slot *slot, struct sql_wait *wait, struct chassis_error *why)
{
    struct sql_database *db = wait->db;
    if (slot->connection != NULL && !is_usable(slot, wait)) {
        sql_disconnect(slot);
    }
    bool fresh = slot->connection == NULL;
    int rc = fresh ? open_slot(slot, why) : 0;
    if (rc == 0 &&
        (fresh || (db->engine->remote && db->engine->state(slot->connection) == SQL_CONNECTING))) {
        rc = db->engine->connect(slot->connection, &wait->limit, why);
        if (rc == CHASSIS_UNAVAILABLE && !fresh) { /* an attempt that its caller left long ago */
            sql_disconnect(slot);
            rc = open_slot(slot, why);
            rc = rc == 0 ? db->engine->connect(slot->connection, &wait->limit, why) : rc;
        }
    }
    if (rc != 0 || !slot->connected) {
        db->login_refused = rc == CHASSIS_PERMISSION_DENIED;
    }
    if (rc == 0 && !slot->connected) {
        slot->connected = true;
        slot->pool->n_connected++;
    }
    return rc;
}

/* CHASSIS_BUSY: the slot was parked. */
static int take(struct sql_pool *pool, struct sql_wait *wait, struct sql_slot **ret_slot,
                struct chassis_error *why)
{
    struct sql_slot *slot = NULL;
    uint64_t waited_ns = 0;
    int rc = sql_wait_status(wait);
    if (rc != 0) {
        return chassis_error_set(why, rc, "%s before the statement began", chassis_status_text(rc));
    }
    rc = acquire(pool, wait, &slot, &waited_ns);
    if (slot == NULL && rc == 0) {
        return 0;
    }
    if (rc == CHASSIS_OUTCOME_UNKNOWN) {
        return chassis_error_set(why, rc, "the disk has not confirmed the commit in time");
    }
    if (slot == NULL) {
        return chassis_error_code(why, rc, "wait for one of %zu connections", pool->size);
    }
    rc = waited_ns != 0 ? sql_wait_status(wait) : 0;
    if (rc != 0) {
        release(slot);
        return chassis_error_code(why, rc, "wait for one of %zu connections", pool->size);
    }
    rc = connect_slot(slot, wait, why);
    if (rc == 0) {
        slot->changed = false;
        if (pool == &pool->db->sole_writer) {
            pool->db->writing_ns = chassis_os_monotonic_ns();
        }
        *ret_slot = slot;
        return 0;
    }
    if (rc == CHASSIS_UNAVAILABLE && park(slot, why)) {
        return CHASSIS_BUSY;
    }
    sql_give(slot);
    if (rc != CHASSIS_DEADLINE_EXCEEDED && rc != CHASSIS_CANCELLED) {
        sql_observe(pool->db, CHASSIS_UNAVAILABLE);
        /* Only the boot cares whether another attempt can succeed. */
        rc = why->code = pool->db->open ? CHASSIS_UNAVAILABLE : rc;
    }
    return rc;
}

int sql_take(struct sql_pool *pool, struct sql_wait *wait, struct sql_slot **ret_slot,
             struct chassis_error *why)
{
    int rc;
    os_fiber_pin(); /* another fiber could wait for this connection, or for a lock of its transaction */
    while ((rc = take(pool, wait, ret_slot, why)) == CHASSIS_BUSY) {
        chassis_error_clear(why);
    }
    return rc;
}

void sql_give(struct sql_slot *slot)
{
    struct sql_database *db = slot->pool->db;
    enum sql_connection_state state =
        slot->connection != NULL ? db->engine->state(slot->connection) : SQL_BROKEN;
    if (state == SQL_IN_TRANSACTION) {
        struct chassis_error why = {0};
        struct sql_wait wait = sql_wait_for(db, TIDY_MS, NULL);
        wait.limit.abandon = true;
        state = sql_script(slot, "ROLLBACK", &wait, NULL, &why) == 0 ? SQL_IDLE : SQL_BROKEN;
    }
    slot->used_ns = db->engine->remote ? chassis_os_monotonic_ns() : 0; /* for is_usable */
    if (slot->pool == &db->sole_writer) {
        db->writing_ns = 0;
    }
    if (state == SQL_BROKEN) {
        sql_disconnect(slot);
        db->lost_ns = slot->used_ns;
    }
    release(slot);
}

int sql_lock(const char *name, uint32_t hold_ms, struct sql_wait *wait, struct sql_slot **ret_slot,
             struct chassis_error *why)
{
    struct sql_slot *slot = NULL;
    int rc = sql_take(&wait->db->locks, wait, &slot, why);
    if (rc != 0) {
        return rc;
    }
    uint32_t key = chassis_crc32c(0, name, strlen(name));
    if (wait->db->in_memory) { /* the schemas of tests share the locks of their server */
        key = chassis_crc32c(key, wait->db->url, strlen(wait->db->url));
    }
    rc = wait->db->engine->lock(slot->connection, key, hold_ms, &wait->limit, why);
    if (rc != 0) {
        sql_give(slot);
        return rc;
    }
    *ret_slot = slot;
    return 0;
}

bool sql_unlock(struct sql_slot *slot)
{
    struct sql_wait wait = sql_wait_for(slot->pool->db, TIDY_MS, NULL);
    wait.limit.abandon = true;
    wait.db->engine->unlock(slot->connection, &wait.limit);
    bool was_held = wait.db->engine->state(slot->connection) != SQL_BROKEN;
    sql_give(slot);
    return was_held;
}
