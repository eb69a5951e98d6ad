# Foreign clients: each file is one test.
foreach(name fetch grpc_js pushback connect buf_curl catalyst cloudevents xds_protos draco_page drasi_page wall_page
        manual_page)
    chassis_script_test(NAME ${name} KIND e2e COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh ${name}.test.mjs)
endforeach()
set_property(TEST e2e/draco_page e2e/drasi_page e2e/wall_page e2e/manual_page PROPERTY PROCESSORS 2) # Chromium
chassis_script_test(NAME console_page KIND e2e TIMEOUT 900
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh console_page.test.mjs)
set_property(TEST e2e/console_page PROPERTY PROCESSORS 4) # Chromium, and many flows
set_property(TEST e2e/console_page PROPERTY COST 300) # the longest
chassis_script_test(NAME contract_peers KIND e2e
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh contract/contract.test.mjs)
chassis_script_test(NAME console_screens KIND e2e TIMEOUT 900
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh console_screens.test.mjs)
set_property(TEST e2e/console_screens PROPERTY PROCESSORS 2)
chassis_script_test(NAME web_clients KIND e2e COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh clients_page.test.mjs)
set_property(TEST e2e/web_clients PROPERTY PROCESSORS 2)
chassis_script_test(NAME api_judges KIND e2e COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh api/api.test.mjs)
