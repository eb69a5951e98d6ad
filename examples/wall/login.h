/* A login by a name and the shared secret `password`. A signed cookie remembers the name. */
#ifndef WALL_LOGIN_H
#define WALL_LOGIN_H

#include <chassis/chassis.h>

/* Adds POST, GET and DELETE /login. Routes with a scope then get the name as the claim "sub". */
void add_login(struct chassis *c);

#endif
