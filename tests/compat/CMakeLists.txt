# What earlier releases stored opens, and what was written against them builds and runs.
foreach(name access_rules data deployments draco_drasi envoy_records leases machine_archive members
        page_tokens programs replicated shipping shop sites streams_backup surface trust)
    chassis_script_test(NAME ${name} KIND compat TIMEOUT 600
        COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py)
endforeach()
