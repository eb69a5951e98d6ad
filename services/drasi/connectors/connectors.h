/* Connectors: the sources and reactions that the leader runs.
 *
 * They propose their commands and read their positions themselves. The service says which of them
 * should run.
 *
 * Threads: the loop, unless marked. Ownership: specifications are copied.
 */
#ifndef DRS_CONNECTORS_CONNECTORS_H
#define DRS_CONNECTORS_CONNECTORS_H

#include <chassis/chassis.h>

#include "drasi/indexes/records.h"

struct drs_connector_spec {
    enum drs_kind role; /* source or reaction */
    const char *name;
    const char *kind;               /* "PostgreSQL", "Http" … */
    struct chassis_view properties; /* a JSON object; empty = none */
    /* The names of the queries that it reads. */
    const char *const *queries;
    size_t n_queries;
    uint64_t id;      /* the number of the resource */
    uint64_t reloads; /* its generation: the connector starts anew when it rises */
    bool deleting;    /* remove what was made outside, then call `cleaned` */
};

/* Validates kind and properties. Appends the properties with their defaults as JSON. Any thread.
 * CHASSIS_INVALID_ARGUMENT names the property. */
int drs_connector_validate(const struct drs_connector_spec *spec, struct chassis_buf *out,
                           struct chassis_error *err);
/* What a caller needs in order to see or apply a connector, beside the rights on the queries that it
 * reads. Drasi works with its own rights, so each kind states this. */
enum drs_needs {
    DRS_NEEDS_UNSTATED, /* only operators get such a kind */
    DRS_NEEDS_NOTHING,  /* it brings no data of its own */
    DRS_NEEDS_NAME,     /* no right of the platform covers its data, so its name stands for them */
    DRS_NEEDS_STREAM,   /* the right on its property `stream`; with `topics`, that on its name */
    DRS_NEEDS_RECORDS,  /* the rights on its properties `types` and `processes` */
    DRS_NEEDS_OPERATOR, /* only operators apply it, also without access rules */
};
/* Any thread. */
enum drs_needs drs_connector_needs(const struct drs_connector_spec *spec);
/* Gives the role and the name of one kind. False past the last. Any thread. */
bool drs_connector_kind_at(size_t index, struct drs_connector_spec *ret_spec);
/* The cluster version that brought its kind. Any thread. */
uint32_t drs_connector_since(const struct drs_connector_spec *spec);
/* Whether the connector makes something outside that its deletion must remove. If so, appends the
 * statements that do it by hand; `out` may be NULL, and `cluster_id` then too. Any thread. */
bool drs_connector_cleanup(const struct drs_connector_spec *spec, const char *container,
                           const char *cluster_id, struct chassis_buf *out);

struct drs_connector_status {
    enum drs_state state;                 /* Starting, Running or Failing */
    char error[CHASSIS_ERROR_TEXT_MAX];   /* "" = none */
    char warning[CHASSIS_ERROR_TEXT_MAX]; /* "" = none */
    char advice[CHASSIS_ERROR_TEXT_MAX];  /* about the other side's settings, a line each */
    char sharing[CHASSIS_ERROR_TEXT_MAX]; /* advice: different things have one name */
    char delay[CHASSIS_ERROR_TEXT_MAX];   /* advice: changes come late */
    char gap[CHASSIS_ERROR_TEXT_MAX];     /* what the other side has dropped unread */
};

struct drs_connectors_options {
    struct chassis *chassis;
    const char *container;
    const char *plugins_directory; /* NULL or "" = lib/draft beside the program */
    uint64_t postgres_timeout_ms;
    uint64_t sources_timeout_ms;               /* of MySQL, Kafka and MQTT */
    const char *sources_ca;                    /* a file; NULL or "" = the system's authorities */
    const char *kafka_certificate, *kafka_key; /* files; NULL or "" = none */
    struct chassis_config_list secret_hosts;   /* see secret_hosts.h */
    /* The status of a connector has changed. */
    void (*status)(void *data, const struct drs_connector_spec *spec,
                   const struct drs_connector_status *status);
    /* A connector that is being deleted has left nothing outside. Repeated until it is gone. */
    void (*cleaned)(void *data, const struct drs_connector_spec *spec);
    void *data;
};

/* Removes the variables that libpq would read. Before the process has other threads. */
void drs_postgres_clear_environment(void);

struct drs_connectors *drs_connectors_new(const struct drs_connectors_options *options);
/* Stops all connectors and frees `all`. `closed` follows when their threads have ended. */
void drs_connectors_close(struct drs_connectors *all, void (*closed)(void *data), void *data);
/* Runs exactly these. Those that are as before go on. A node that does not lead gives none. */
void drs_connectors_set(struct drs_connectors *all, const struct drs_connector_spec *specs,
                        size_t n);
/* Commands were committed, so queries may have new events. `requests` is the agenda's. */
void drs_connectors_wake(struct drs_connectors *all, uint64_t requests);

#endif
