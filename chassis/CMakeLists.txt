# The modules, lower layers first: a module may use only what stands above it here.
add_subdirectory(base)      # L0
foreach(module log metrics os                        # L1
               config loop store proto auth record   # L2
               fetch trace access zones
               journal net rpc verifier otlp         # L3
               http consensus broker platform        # L4
               extension cache probe
               streams                               # L5
               runtime                               # L6
               replica sql websocket                 # L7
               codegen)                              # a tool of the build
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${module}/CMakeLists.txt)
        add_subdirectory(${module})
    endif()
endforeach()
chassis_umbrella()           # chassis::chassis: all of them
add_subdirectory(testing)    # no module: the simulated machine of tests
add_subdirectory(device)     # no module: the library for firmware
add_subdirectory(kafka)      # no module: a connection for plugins
add_subdirectory(mqtt)       # no module: a client for plugins
