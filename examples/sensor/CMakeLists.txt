if(TARGET draft_device_ports)
    add_executable(sensor sensor.c linux.c)
    target_link_libraries(sensor PRIVATE draft_options draft_device_ports)
endif()
