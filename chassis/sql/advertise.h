/* Tells the registry which file of SQLite a database is, so that `dctl status` can find instances of
 * one service that do not share their data.
 *
 * Threads: the main thread, after the database is open and before the process registers.
 */
#ifndef CHASSIS_SQL_ADVERTISE_H
#define CHASSIS_SQL_ADVERTISE_H

#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>

struct sql_database;

/* Adds the metadata "draft.sqlite.NAME". Processes have the same value if they have the same file.
 * Does nothing for a database on a server. */
void sql_advertise_file(const struct sql_database *db);
/* The file of a URL of SQLite. False if it does not exist. */
bool sql_find_file(const char *url, char ret_path[PATH_MAX], struct stat *ret_stat);

#endif
