/* What the files of `dctl sites` share. */
#ifndef DCTL_CATALYST_SITES_H
#define DCTL_CATALYST_SITES_H

#include "cli/connect.h"
#include "draft/site/v1/sites.chassis.h"

#define SITE(name)      Draft__Site__V1__##name
#define SITE_INIT(name) DRAFT__SITE__V1__##name##__INIT

const char *sites_duration(struct dctl *d, uint64_t ms); /* "15 min" */
int sites_cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err);
int sites_cmd_show(struct dctl *d, int argc, char **argv, struct chassis_error *err);
int sites_cmd_connect(struct dctl *d, int argc, char **argv, struct chassis_error *err);
/* Puts the values of --reach into the configuration of this machine's Catalyst. */
int sites_set_reachable(struct dctl *d, struct chassis_error *err);
bool sites_has_stream_options(const struct dctl *d);
/* Without such options it only prints the settings. */
int sites_set_stream(struct dctl *d, const SITE(SiteClass) * class, char *stream,
                     struct chassis_error *err);
/* Sites copy only streams of the journal. These warn of a stream in a class that has another backend.
 * They say nothing if the caller may not ask. */
void sites_warn_of_class(struct dctl *d, const SITE(SiteClass) * class);
void sites_warn_of_stream(struct dctl *d, const char *stream, const char *backend);

#endif
