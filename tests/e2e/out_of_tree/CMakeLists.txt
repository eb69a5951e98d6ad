chassis_script_test(NAME out_of_tree KIND e2e TIMEOUT 900
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/out_of_tree.py)
chassis_script_test(NAME out_of_tree_names KIND e2e COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/own_names/own_names.py)
chassis_script_test(NAME from_source KIND e2e TIMEOUT 900
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/out_of_tree.py source)
set_property(TEST e2e/from_source PROPERTY PROCESSORS 2)
