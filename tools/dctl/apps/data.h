/* Keeps a service from starting without the data that it has had on this machine.
 *
 * A mark outside the service's folder says that files were seen in its data directory. They are
 * missing if that directory is empty later. A replicated service repairs itself, and one with
 * `backup: false` can do without its files, so neither is guarded.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_DATA_H
#define DCTL_APPS_DATA_H

#include "apps.h"

/* Marks the data if they are there. CHASSIS_FAILED_PRECONDITION if they are missing. */
int app_data_check(struct dctl *d, const char *service, struct chassis_error *err);
/* Accepts the data directory as it is now, after a restore or for --leave-data. */
int app_data_accept(struct dctl *d, const char *service, struct chassis_error *err);
/* For the timers: marks the data of all services. A running program that has never had a database
 * may have emptied its directory itself, as a queue does, and then loses its mark. */
void app_data_monitor(struct dctl *d);

/* --- files.c --- */

/* Adds what the data directory holds to a report that has its state. */
void app_report_data(struct dctl *d, deploy_report *report);
/* The path, as the running instance sees it, of a file in its private /tmp or /var/tmp that seems meant
 * to last; a database if there is one. NULL = none. */
const char *app_find_data_in_tmp(struct dctl *d, const deploy_instance *instance,
                                 bool *ret_is_database);

#endif
