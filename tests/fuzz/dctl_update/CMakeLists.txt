chassis_fuzz(NAME dctl_update SOURCES update_fuzz.c LIBS draft_dctl_core CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
