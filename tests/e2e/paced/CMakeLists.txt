chassis_service(NAME paced_service SOURCES paced.c PROTOS paced/v1/paced.proto PREFIX paced)
