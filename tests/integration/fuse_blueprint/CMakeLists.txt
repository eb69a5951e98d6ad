if(TARGET fuse_blueprint)
    chassis_test(NAME fuse-records KIND integration SOURCES records_test.c
        DEPS rpc os LIBS fuse_blueprint test_fakes)
endif()
