/* The URLs of the built-in secret stores: file:DIRECTORY, env:PREFIX and systemd:. Threads: any. */
#ifndef CHASSIS_AUTH_SECRET_URL_H
#define CHASSIS_AUTH_SECRET_URL_H

#include <chassis/plugin/secret_store.h>

bool chassis_secret_url_valid(const char *url);
/* `url` is valid. */
int chassis_secret_store_open(const char *url, struct chassis_secret_store **ret_store,
                              struct chassis_error *err);
/* The name of a secret as a message may show it. People paste a password or token in its place, so
 * a name that looks like one is left out. */
const char *chassis_auth_show_secret_name(const char *name);

#endif
