chassis_service(NAME courier SOURCES main.c MIGRATIONS migrations)
if(TARGET broker-kafka)
    add_dependencies(courier broker-kafka)
endif()
