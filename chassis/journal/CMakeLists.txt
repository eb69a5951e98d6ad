chassis_module(NAME journal LAYER 3
    SOURCES clean.c format.c health.c index.c journal.c open.c operations.c raft_log.c read.c reader.c scan.c segments.c rewrite.c slots.c streams.c walk.c writer.c
        holes.c
        build.c damage.c jobs.c moved.c ranges.c salvage.c scrub.c
    DEPS base log metrics os)
