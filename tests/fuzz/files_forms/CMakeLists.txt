chassis_fuzz(NAME files_forms SOURCES files_forms.c DEPS http MUTATIONS 20000
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
