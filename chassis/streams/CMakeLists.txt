if(NOT TARGET chassis_consensus)
    return()
endif()
chassis_module(NAME streams LAYER 5
    SOURCES streams.c
    DEPS base log metrics os store journal consensus)
