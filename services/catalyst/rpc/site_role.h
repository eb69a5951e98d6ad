/* What this Catalyst is to sites: a centre, a site, or neither. Configuration, checks, and the parts
 * of each term. SiteService is in sites.c.
 *
 * Threads: the loop.
 * Ownership: struct cat_site_role is the caller's, zeroed at first, and outlives chassis_run.
 */
#ifndef CAT_RPC_SITE_ROLE_H
#define CAT_RPC_SITE_ROLE_H

#include "catalyst/rpc/devices.h"
#include "catalyst/rpc/site_port.h"
#include "catalyst/sites/centre/centre.h"
#include "catalyst/sites/site/site.h"

#define CAT_SITE_KEYS(KEY)                                                                         \
    KEY(port, INT, "catalyst.sites.port", "0",                                                     \
        "Port for sites, usually 2620; 0 = none. With it this Catalyst is a centre.", .min = 0,    \
        .max = 65535)                                                                              \
    KEY(address, STRING, "catalyst.sites.address", "",                                             \
        "Address of that port; empty = service.network.bind_address.")                             \
    KEY(dialled, LIST, "catalyst.sites.public", NULL,                                              \
        "The addresses that sites dial, as host:port; default: the one that the port listens at.") \
    KEY(path, STRING, "catalyst.site.file", "",                                                    \
        "The file that dctl sites add has printed. With it this Catalyst is a site. Empty = the "  \
        "file \"site\" beside a configuration named catalyst.yaml, if there is one.")              \
    KEY(callable, LIST, "catalyst.site.callable", NULL,                                            \
        "What the centre may call at this site, as SERVICE/package.Service/Method; a final * "     \
        "stands for any rest.")                                                                    \
    KEY(reachable, LIST, "catalyst.site.reachable", NULL,                                          \
        "What dctl sites connect may reach from the centre, as NAME=IP:PORT.")                     \
    KEY(report_ms, DURATION, "catalyst.site.report-interval", "1m",                                \
        "Least time between two reports of this site. One is sent only after a change.",           \
        .min = 100, .max = 86400000)                                                               \
    KEY(trusts_clock, BOOL, "catalyst.site.trust-clock", "false",                                  \
        "This site has a reliable clock, such as an RTC or GPS. Without this key, commands with "  \
        "an expirytime or a notbefore wait for the link after a reboot.")                          \
    KEY(update_file, STRING, "catalyst.site.update-file", "/var/lib/draft/updates/result",         \
        "Where dctl machine pull notes what became of the last update, for those reports.")

struct cat_site_role {
    CONFIG_FIELDS(CAT_SITE_KEYS)

    struct chassis *chassis;
    struct cat_service *catalyst;
    struct cat_device_port *devices; /* has the secret */
    const char *directory;           /* of the journal */
    size_t memory_max;
    uint64_t started_ns;
    struct chassis_client *blueprint; /* NULL = there is none, or it is not needed */
    char listen_at[HOST_PORT_SIZE];
    struct cat_site_port *site_port;
    struct cat_site_file *file;    /* NULL = this is no site */
    struct chassis_error unusable; /* why not, although it should be one */
    bool rescue;                   /* the journal is an empty substitute for a damaged one */

    /* Of the term. */
    struct cat_centre *centre;
    struct cat_own_site *site;
    struct chassis_timer upgraded; /* a site waits for its cluster */
    void (*closed)(void *data);
    void *closed_data;
};

/* After cat_device_port_add: this starts later and closes earlier. */
void cat_site_role_add(struct chassis *c, struct cat_service *catalyst,
                       struct cat_device_port *devices, struct cat_site_role *role);
/* As soon as the configuration is read. */
bool cat_site_role_is_site(const struct cat_site_role *role);
/* In a runner's start, before the first term. `directory` is borrowed. */
int cat_site_role_configure(struct cat_site_role *role, const char *directory,
                            size_t publish_bytes_max, struct chassis_error *err);
/* The parts of one term, after its devices have opened and before they close. */
int cat_site_role_open(struct cat_site_role *role, struct chassis_error *err);
void cat_site_role_close(struct cat_site_role *role, void (*closed)(void *data), void *data);
/* After chassis_run. */
void cat_site_role_fini(struct cat_site_role *role);

/* CHASSIS_FAILED_PRECONDITION while a node of the cluster cannot read the rows of sites. */
int cat_site_role_check_cluster(const struct cat_site_role *role, struct chassis_error *err);
/* CHASSIS_FAILED_PRECONDITION if the deletion of a stream could lose events that are to be copied.
 * Their count would go with them. */
int cat_site_role_check_deletion(const struct cat_site_role *role, const char *stream,
                                 struct chassis_error *err);
/* Adds the addresses that sites dial. CHASSIS_FAILED_PRECONDITION names the key to set. */
int cat_site_role_addresses(const struct cat_site_role *role, struct cat_site_file *file,
                            struct chassis_error *err);

struct chassis_service cat_site_service(struct cat_service *catalyst);

#endif
