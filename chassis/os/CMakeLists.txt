chassis_module(NAME os LAYER 1
    SOURCES backup_poller.c blocked.c clock.c current.c disk.c disk_posix.c fibers.c files.c frames.c future.c low_latency.c owner.c park.c plugins.c pool.c programs.c runnable.c short_tasks.c thread.c timekeeper.c timers.c work.c
    DEPS base LIBS ${CMAKE_DL_LIBS})
