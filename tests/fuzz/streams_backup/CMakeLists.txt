chassis_fuzz(NAME streams_backup SOURCES backup_fuzz.c DEPS streams testing
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
