# The service of rest.py and rules.py.
chassis_proto(TARGET library_rules SERVICES PROTOS library/v1/rules.proto)
chassis_service(NAME library SOURCES main.c PROTOS library/v1/library.proto PREFIX library
    LIBS library_rules)
