draft_draco_part(leader heartbeats.c index.c leader.c LIBS draft_draco_executions)
draft_draco_part(node changes.c events.c metrics.c node.c LIBS draft_draco_core draft_draco_objects)
