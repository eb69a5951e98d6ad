/* A service whose service.network.bind_address is unix:PATH. */
#ifndef CHASSIS_RUNTIME_SOCKET_FILE_H
#define CHASSIS_RUNTIME_SOCKET_FILE_H

#include <chassis/chassis.h>

/* NULL if the service listens on ports. The other functions then do nothing. */
const char *socket_file_path(const struct chassis *c);
/* Appends a line for each mistake, and returns CHASSIS_CONFIG if there is any. */
int socket_file_check(const struct chassis *c, struct chassis_buf *problems);
/* After the socket was bound: sets the mode of its file, and adds the check `socket_file`. */
int socket_file_adopt(struct chassis *c, struct chassis_error *err);
/* After the socket was closed. The file of a successor stays. */
void socket_file_remove(const struct chassis *c);

#endif
