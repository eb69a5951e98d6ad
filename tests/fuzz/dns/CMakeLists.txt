chassis_fuzz(NAME dns SOURCES dns_fuzz.c LIBS draft_blueprint_dns CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
