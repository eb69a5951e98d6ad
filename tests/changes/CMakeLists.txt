chassis_script_test(NAME changes KIND lint COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/apply.py)
