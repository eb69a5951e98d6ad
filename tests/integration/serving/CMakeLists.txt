# One service, tested in virtual time by the test kit, and as a process.
chassis_service(NAME serving_service SOURCES service.c PROTOS serving/v1/serving.proto
    PREFIX serving TESTS virtual_test.c)
chassis_script_test(NAME serving KIND integration TIMEOUT 180
    COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/real_test.py)
