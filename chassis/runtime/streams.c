/* The journal of a service's streams: its own with two threads, or that of the consensus node. */
#include "runtime/streams.h"

#include "runtime/internal.h"

struct runtime_streams {
    struct runtime_streams_ops ops; /* first */
    int (*configure)(struct chassis *c, struct chassis_runtime_streams *ret,
                     struct chassis_error *err);
    struct chassis_runtime_streams wanted;
    struct chassis_streams *streams;
    struct chassis_journal *lone;
    struct chassis_executor *writer, *preparer; /* of `lone` */
};

static struct runtime_streams *streams_of(struct chassis *c)
{
    return chassis_container_of(c->streams, struct runtime_streams, ops);
}

static int configure_streams(struct chassis *c, struct chassis_error *err)
{
    struct runtime_streams *k = streams_of(c);
    return k->configure(c, &k->wanted, err);
}

/* ---- a lone node ---- */

static int start_lone(struct chassis *c, void *data, struct chassis_error *err)
{
    struct runtime_streams *k = data;
    struct chassis_journal_options o = k->wanted.options.journal;
    if (k->wanted.replicated) {
        return 0;
    }
    int rc = chassis_os_thread_start_low_latency("journal", &k->writer);
    rc = rc == 0 ? chassis_os_thread_start("prepare", &k->preparer) : rc;
    if (rc < 0) {
        return chassis_error_code(err, rc, "start the threads of the journal");
    }
    o.disk = chassis_disk_posix();
    o.owner = chassis_loop(c);
    o.writer = k->writer;
    o.preparer = k->preparer;
    o.log = chassis_log_module("journal");
    const char *parent = c->settings.data_directory;
    if (strncmp(o.directory, parent, strlen(parent)) == 0 && o.directory[strlen(parent)] == '/') {
        rc = o.disk->ops->mkdir(o.disk, parent);
    }
    if (rc < 0) {
        return chassis_error_code(err, rc, "make directory '%s'", parent);
    }
    rc = chassis_journal_open(&o, &k->lone, err);
    if (rc == 0) {
        k->streams = chassis_streams_lone(k->lone);
        chassis_runtime_with_journal_checks(c, k->lone);
    }
    return rc;
}

/* ---- the end ---- */

/* It also runs after a start that failed. */
static void close_streams(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct runtime_streams *k = data;
    if (k->streams != NULL) {
        chassis_streams_listen(k->streams, NULL, NULL);
    }
    if (k->lone != NULL) {
        chassis_journal_close(k->lone, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void free_streams(struct chassis *c)
{
    struct runtime_streams *k = streams_of(c);
    if (k->writer != NULL) {
        chassis_os_thread_stop(k->writer);
    }
    if (k->preparer != NULL) {
        chassis_os_thread_stop(k->preparer);
    }
    chassis_streams_free(k->streams);
    free(k);
}

void chassis_runtime_with_streams(struct chassis *c,
                                  int (*configure)(struct chassis *c,
                                                   struct chassis_runtime_streams *ret,
                                                   struct chassis_error *err))
{
    CHASSIS_ASSERT(c->streams == NULL && c->machine == NULL);
    struct runtime_streams *k = chassis_base_zalloc(sizeof *k);
    k->ops = (struct runtime_streams_ops){.configure = configure_streams, .free = free_streams};
    k->configure = configure;
    c->streams = &k->ops;
    chassis_with_runner(c, &(struct chassis_runner){.start = start_lone, .data = k});
    chassis_runtime_with_closer(c, close_streams, k);
}

struct chassis_streams *chassis_runtime_streams(struct chassis *c)
{
    return streams_of(c)->streams;
}
