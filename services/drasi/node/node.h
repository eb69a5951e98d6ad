/* One running process of a container: its replica, the leader's duties, and who waits for commits.
 *
 * Threads: the loop, unless marked. Ownership: caller's memory, zeroed.
 */
#ifndef DRASI_NODE_NODE_H
#define DRASI_NODE_NODE_H

#include <pthread.h>
#include <stdatomic.h>

#include "config/keys.h"
#include "drasi/machine/machine.h"
#include "drasi/machine/read.h"
#include "replica/service.h"
#include "os/work.h"

/* clang-format off */
#define DRS_KEYS(KEY) \
    KEY(container, STRING, "drasi.container", "default", "Name of the container; the same on all its nodes.") \
    KEY(keys, LIST, "drasi.auth.keys", NULL, "Files or URLs of the keys that sign tokens, each a key set (JWKS) or a public key (PEM); default: what the issuer's OpenID configuration names.") \
    KEY(issuer, STRING, "drasi.auth.issuer", NULL, "The claim iss that tokens must have; unset = any.") \
    KEY(audiences, LIST, "drasi.auth.audience", "drasi,api://drasi", "Audiences, of which tokens must have one.") \
    KEY(auth_ca, STRING, "drasi.auth.ca", NULL, "PEM file of further authorities for the issuer's URLs.") \
    KEY(tenants, LIST, "drasi.auth.tenants", NULL, "Values of the claim tid that are accepted; none = all, but an issuer that stands for many tenants needs a list.") \
    KEY(scope_claim, STRING, "drasi.auth.scope-claim", NULL, "Claim with the scopes; default: scope, else scp.") \
    KEY(id_tokens, BOOL, "drasi.auth.id-tokens", "false", "Accept ID tokens too, for an issuer whose access tokens look like them.") \
    KEY(strict_type, BOOL, "drasi.auth.strict-type", "false", "Accept only tokens of the type at+jwt (RFC 9068).") \
    KEY(plain_passwords, BOOL, "drasi.plain-passwords", "false", "Accept passwords as text in resources. They are then in the store and its backups.") \
    KEY(secret_hosts, LIST, "drasi.secret-hosts", NULL, "Where secrets may be sent, each as STORE/KEY@HOST[:PORT]; KEY may be *. A store that is named here gives its secrets to no other host.") \
    KEY(postgres_timeout_ms, DURATION, "drasi.postgres.timeout", "10s", "Time for an address of PostgreSQL to accept a connection, and for a statement to be silent before Drasi asks why.", .min = 100, .max = 3600000) \
    KEY(sources_timeout_ms, DURATION, "drasi.sources.timeout", "10s", "Time for a server of MySQL, Kafka or MQTT to be silent before its source fails.", .min = 500, .max = 3600000) \
    KEY(sources_ca, STRING, "drasi.sources.ca", NULL, "File with the authorities that servers of MySQL, Kafka and MQTT are verified by; unset = those of the system.") \
    KEY(kafka_certificate, STRING, "drasi.kafka.certificate", NULL, "PEM file of a certificate that every source with TLS presents to Kafka, if the brokers ask for one.") \
    KEY(kafka_key, STRING, "drasi.kafka.key", NULL, "PEM file of its private key.") \
    KEY(plugins_directory, STRING, "drasi.plugins.directory", NULL, "Where plugins such as drasi-postgres.so are; unset = lib/draft beside the program.")
/* clang-format on */
struct drs_options {
    CONFIG_FIELDS(DRS_KEYS)
};

enum { DRS_LEADERLESS_S = 5 };

/* It runs once for each time that it is queued. Removing its link takes it back. */
struct drs_listener {
    struct chassis_list link;
    void (*run)(struct drs_listener *listener);
};

/* A command that the leader proposes whenever it is due. One of each is under way at most. */
struct drs_duty {
    struct drs_node *node;
    struct chassis_proposal proposal;
    struct chassis_timer timer;
    bool busy;
};

/* The sources or the reactions that are failing. */
struct drs_failing {
    struct drs_node *node;
    enum drs_kind kind;
    uint64_t resources; /* of the agenda, when they were counted */
    size_t n;
    char first[DRS_RESOURCE_NAME_MAX + 1];
};

/* Dead changes of middleware on their way to Catalyst. */
struct drs_dead {
    atomic_bool leads;
    pthread_mutex_t mutex; /* guards `waiting` */
    struct drs_dead_batch *waiting, *sending;
    struct chassis_work work;
    uint64_t quiet_until_ms; /* the worker's */
};

struct drs_node {
    struct replica replica;
    struct drs_options options;
    struct drs_machine *machine;
    struct drs_supervisor *supervisor;
    char name[64]; /* among the members */
    bool running;
    unsigned leaderless_s;
    struct chassis_timer second;

    struct drs_agenda agenda; /* as of the newest commit */
    struct drs_failing failing_sources, failing_reactions;
    struct drs_duty walk, tick;
    uint64_t led_ns; /* monotonic, at the leader's last step; 0: it has had none */
    enum { DRS_OUTAGE_NONE, DRS_OUTAGE_ENDED, DRS_OUTAGE_PROPOSED } outage;
    struct chassis_task commit;
    atomic_bool commit_posted, sample_due, reacts;

    uint64_t generation; /* rises when listeners are woken */
    struct chassis_list waiting, ready;
    struct chassis_task round;
    bool round_posted;
    atomic_uint watchers; /* while there are any, commits come sooner */

    struct chassis_verifier *verifier; /* NULL: tokens are not accepted; any thread */

    struct drs_dead dead;
    struct chassis_work upkeep;
    bool upkeep_busy;
    struct chassis_buf samples; /* of metrics */
    unsigned works;
    void (*closed)(void *data);
    void *closed_data;
};

/* Before replica_main, in its `setup`, and after it. Main thread. */
void drs_node_init(struct drs_node *node);
void drs_node_setup(struct drs_node *node, struct chassis *c);
void drs_node_fini(struct drs_node *node);

/* Any thread. */
static inline struct drs_node *drs_node_of(struct replica *replica)
{
    return chassis_container_of(replica, struct drs_node, replica);
}
int64_t drs_wall_ms(void);
/* The time that a command would have now. */
int64_t drs_node_time_ms(struct drs_node *node);
/* Have the loop look at the store. */
void drs_node_wake(struct drs_node *node);

/* It has had no leader for so long that its store may be far behind. */
bool drs_node_cut_off(struct drs_node *node);
/* `run` on a worker, then `done` on the loop. The store stays open until drs_node_work_done. */
void drs_node_work(struct drs_node *node, struct chassis_work *work);
void drs_node_work_done(struct drs_node *node);
/* Queue a listener until an event or a resource is committed. */
void drs_node_listen(struct drs_node *node, struct drs_listener *listener);
/* Queue it behind the others that have something to do. */
void drs_node_schedule(struct drs_node *node, struct drs_listener *listener);

/* leader.c: propose what the agenda asks for. */
void drs_leader_step(struct drs_node *node);
/* Propose a command whose outcome does not matter. */
void drs_node_propose(struct drs_node *node, const struct record_layout *layout,
                      const void *command);

/* supervisor.c: the connectors. A step is for the leader. The node frees it after its close. */
struct drs_supervisor *drs_supervisor_new(struct drs_node *node);
void drs_supervisor_step(struct drs_supervisor *supervisor);
void drs_supervisor_resign(struct drs_supervisor *supervisor);
void drs_supervisor_close(void *node, void (*closed)(void *closed_data), void *closed_data);

/* dead.c. `take` is the machine's hook. A step publishes what it has taken. */
void drs_dead_init(struct drs_dead *dead);
void drs_dead_fini(struct drs_dead *dead);
void drs_dead_take(void *node, const struct drs_dead_change *change);
void drs_dead_step(struct drs_node *node);

/* health.c: adds the checks of /readyz. */
void drs_health_start(struct drs_node *node, struct chassis *c);

/* metrics.c. Samples are taken on a worker, one at a time. */
struct drs_machine_hooks drs_metrics_hooks(void);
struct chassis_gauge *drs_metrics_diverged(void);
void drs_metrics_sample(struct drs_node *node);

#endif
