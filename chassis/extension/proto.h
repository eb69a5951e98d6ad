/* Short names for the messages of draft.extensions.v1. */
#ifndef CHASSIS_EXTENSION_PROTO_H
#define CHASSIS_EXTENSION_PROTO_H

#include "draft/extensions/v1/extensions.chassis.h"
#include "proto/new.h"

#define EXT(name)      Draft__Extensions__V1__##name
#define EXT_INIT(name) DRAFT__EXTENSIONS__V1__##name##__INIT
#define EXT_NEW(arena, name)                                                                       \
    chassis_message_new(arena, &draft__extensions__v1__##name##__descriptor)

#endif
