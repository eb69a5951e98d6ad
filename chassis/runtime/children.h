/* Signals in the child of a fork. The threads of the chassis block them, and a child inherits that. */
#ifndef CHASSIS_RUNTIME_CHILDREN_H
#define CHASSIS_RUNTIME_CHILDREN_H

/* From now on a child blocks no signal, and SIGTERM, SIGINT and SIGHUP stop it. Any thread. */
void children_reset_signals(void);

#endif
