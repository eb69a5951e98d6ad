chassis_fuzz(NAME bundle SOURCES bundle.c DEPS http LIBS test_service MUTATIONS 1000 CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
