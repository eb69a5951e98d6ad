/* The blocking calls of libpq, each on a thread of its own. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "os/os.h"
#include "sql/engines/postgres.h"

enum { CANCELS_MAX = 64 };

struct job {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool finished, released; /* the later of the two frees it */
    char *url, *password, *service;
    PGconn *pg;
    PGcancel *cancel;
};

static atomic_uint cancels;

static void wipe(char *secret)
{
    if (secret != NULL) {
        explicit_bzero(secret, strlen(secret));
    }
    free(secret);
}

static void unlock_or_free(struct job *e)
{
    bool last = e->finished && e->released;
    pthread_mutex_unlock(&e->mutex);
    if (last) {
        PQfinish(e->pg);
        PQfreeCancel(e->cancel);
        wipe(e->url);
        wipe(e->password);
        free(e->service);
        pthread_cond_destroy(&e->changed);
        pthread_mutex_destroy(&e->mutex);
        free(e);
    }
}

static void finish(struct job *e)
{
    pthread_mutex_lock(&e->mutex);
    e->finished = true;
    pthread_cond_signal(&e->changed);
    unlock_or_free(e);
}

void job_release(struct job *e)
{
    if (e != NULL) {
        pthread_mutex_lock(&e->mutex);
        e->released = true;
        unlock_or_free(e);
    }
}

bool job_wait(struct job *e, int ms)
{
    uint64_t until_ns = chassis_os_monotonic_ns() + (uint64_t)ms * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&e->mutex);
    while (!e->finished && chassis_os_cond_wait_until(&e->changed, &e->mutex, until_ns)) {
    }
    bool finished = e->finished;
    pthread_mutex_unlock(&e->mutex);
    return finished;
}

PGconn *job_take(struct job *e)
{
    PGconn *pg = e->pg;
    e->pg = NULL;
    return pg;
}

/* Frees `e` if there is no thread for it. */
static bool start(struct job *e, void *(*run)(void *data))
{
    pthread_t thread;
    pthread_mutex_init(&e->mutex, NULL);
    pthread_cond_init(&e->changed, NULL);
    if (pthread_create(&thread, NULL, run, e) != 0) {
        e->finished = true;
        job_release(e);
        return false;
    }
    pthread_detach(thread);
    return true;
}

/* `attributes` is a target_session_attrs, or NULL. */
static PGconn *connect_with(const struct job *e, const char *attributes)
{
    /* The URL overrides what stands before it, and what follows overrides the URL. */
    const char *const keys[] = {"connect_timeout",           "keepalives_idle",
                                "keepalives_interval",       "keepalives_count",
                                "fallback_application_name", "dbname",
                                "client_encoding",           "password",
                                "target_session_attrs",      NULL};
    const char *const values[] = {"5",    "30",   "10",        "3",       e->service,
                                  e->url, "UTF8", e->password, attributes};
    return PQconnectdbParams(keys, values, 1);
}

static const char *option_of(const PQconninfoOption *options, const char *keyword)
{
    while (options != NULL && options->keyword != NULL && strcmp(options->keyword, keyword) != 0) {
        options++;
    }
    return options != NULL && options->keyword != NULL ? options->val : NULL;
}

/* Whether the user has left the choice of a host open, and another may be better. A server before
 * version 14 does not say whether it takes writes. One name may have several addresses. */
static bool may_look_further(const struct job *e)
{
    const char *standby = PQparameterStatus(e->pg, "in_hot_standby");
    const char *read_only = PQparameterStatus(e->pg, "default_transaction_read_only");
    PQconninfoOption *written = PQconninfoParse(e->url, NULL), *used = PQconninfo(e->pg);
    const char *attributes = option_of(used, "target_session_attrs"),
               *hosts = option_of(used, "host");
    bool open = option_of(written, "target_session_attrs") == NULL &&
                (attributes == NULL || strcmp(attributes, "any") == 0);
    bool doubtful = standby != NULL && read_only != NULL
                        ? strcmp(standby, "on") == 0 || strcmp(read_only, "on") == 0
                        : hosts != NULL && strchr(hosts, ',') != NULL;
    PQconninfoFree(written);
    PQconninfoFree(used);
    return open && doubtful;
}

/* Prefers a host that takes writes. libpq takes the first that answers, or else insists on one that
 * takes writes, and then a service could not even read while only standbys are left. */
static void *run_connect(void *data)
{
    struct job *e = data;
    pthread_setname_np(pthread_self(), "sql-connect");
    e->pg = connect_with(e, NULL);
    if (PQstatus(e->pg) == CONNECTION_OK && may_look_further(e)) {
        PGconn *primary = connect_with(e, "read-write");
        bool found = PQstatus(primary) == CONNECTION_OK;
        PQfinish(found ? e->pg : primary);
        e->pg = found ? primary : e->pg;
    }
    finish(e);
    return NULL;
}

/* A password with an '@' or a '/' ends up in these parts, which libpq quotes in its errors. */
static bool is_split_wrongly(const PQconninfoOption *option)
{
    const char *key = option->keyword, *value = option->val != NULL ? option->val : "";
    if (strcmp(key, "port") == 0) {
        return value[strspn(value, "0123456789,")] != '\0';
    }
    return (strcmp(key, "host") == 0 || strcmp(key, "dbname") == 0) && value[0] != '\0' &&
           strchr(value + 1, '@') != NULL;
}

static int check_url(const char *url, struct chassis_error *err)
{
    static const char unknown[] = "invalid URI query parameter";
    char *why = NULL;
    PQconninfoOption *options = PQconninfoParse(url, &why);
    bool good = options != NULL;
    for (const PQconninfoOption *o = options; good && o->keyword != NULL; o++) {
        good = !is_split_wrongly(o);
    }
    const char *query = strchr(url, '?');
    int rc = 0;
    if (why != NULL && strncmp(why, unknown, strlen(unknown)) == 0 && query != NULL &&
        strchr(query, '@') == NULL && strstr(query, "password=") == NULL) {
        rc = chassis_error_set(err, CHASSIS_CONFIG, "%.*s", (int)strcspn(why, "\n"), why);
    } else if (!good) { /* libpq's other texts may hold the password */
        rc = chassis_error_set(err, CHASSIS_CONFIG,
                               "it is no URL that libpq reads: in a name or password, write "
                               "characters such as @ / ? %% as %%40 %%2F %%3F %%25");
    }
    PQfreemem(why);
    PQconninfoFree(options);
    return rc;
}

int job_connect(const struct sql_address *address, struct job **ret_job, struct chassis_error *err)
{
    int rc = check_url(address->url, err);
    if (rc != 0) {
        return rc;
    }
    struct job *e = chassis_base_zalloc(sizeof *e);
    e->url = chassis_base_strdup(address->url);
    e->password = address->password != NULL ? chassis_base_strdup(address->password) : NULL;
    e->service = chassis_base_strdup(address->service);
    if (!start(e, run_connect)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "no thread can be started to connect");
    }
    *ret_job = e;
    return 0;
}

static void *run_cancel(void *data)
{
    struct job *e = data;
    char why[256];
    pthread_setname_np(pthread_self(), "sql-cancel");
    (void)PQcancel(e->cancel, why, sizeof why); /* if it fails, the query's connection is closed */
    cancels--;
    finish(e);
    return NULL;
}

struct job *job_cancel(PGconn *pg)
{
    if (++cancels <= CANCELS_MAX) {
        struct job *e = chassis_base_zalloc(sizeof *e);
        e->cancel = PQgetCancel(pg);
        if (start(e, run_cancel)) {
            return e;
        }
    }
    cancels--;
    return NULL;
}
