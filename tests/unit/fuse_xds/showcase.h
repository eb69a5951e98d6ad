/* A world with a route of every kind: what is kept as golden files, and what foreign clients are given
 * by tests/e2e/fuse/fuse_resources.py, which says what each route does.
 */
#ifndef TESTS_FUSE_XDS_SHOWCASE_H
#define TESTS_FUSE_XDS_SHOWCASE_H

#include "world.h"

enum { SHOWCASE_PORTS = 3 };
/* Services "echo" (at ports[0]), "next" (at ports[1]), "pool" (at both); fixed addresses at
 * ports[2]. */
void showcase_fill(const uint16_t ports[SHOWCASE_PORTS]);
/* Every resource there is, by name, each once. */
typedef void (*showcase_fn)(enum fuse_type type, const char *name, void *data);
void showcase_each(showcase_fn each, void *data);
/* "folder/Cluster@echo_http": a file for the resource. */
const char *showcase_path(const char *folder, enum fuse_type type, const char *name);

#endif
