chassis_fuzz(NAME draco_rest SOURCES draco_rest_fuzz.c ../../unit/replica/array_store.c
    LIBS draft_draco_rest CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
