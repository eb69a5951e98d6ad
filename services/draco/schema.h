/* Draco's state machine: the tables and commands of all its parts. */
#ifndef DRACO_SCHEMA_H
#define DRACO_SCHEMA_H

#include "draco/executions/tables.h"

extern const struct replica_schema draco_schema;

#endif
