add_library(draft_drasi_machine STATIC
    builds.c changes.c columns.c cycles.c dead.c delays.c describe.c explain.c facts.c holds.c labels.c machine.c merge.c
    omissions.c order.c parts.c pipelines.c read.c resources.c selection.c staleness.c timers.c walk.c watermarks.c)
target_link_libraries(draft_drasi_machine PRIVATE draft_options
    PUBLIC draft_drasi_operators draft_drasi_middleware)
