/* The optimised, reproducible build of a project. */
#ifndef DCTL_RELEASE_CMAKE_H
#define DCTL_RELEASE_CMAKE_H

#include "build.h"
#include "files.h"

/* Builds the requested services in PROJECT/build-release, or with `foreign` for the request's
 * architecture in PROJECT/build-release-ARCH. */
int release_cmake_build(struct dctl *d, const struct release_request *request, bool foreign,
                        const char **ret_build, struct chassis_error *err);
/* The requested services, which the build folder must have. */
int release_select(struct dctl *d, const struct release_request *request, const char *build,
                   struct host_words *ret_names, struct chassis_error *err);

#endif
