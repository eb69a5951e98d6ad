chassis_test(NAME draco_objects KIND unit SOURCES objects_test.c LIBS draft_draco_objects draft_draco_http_json)
