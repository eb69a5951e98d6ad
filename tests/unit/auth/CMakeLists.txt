chassis_test(NAME auth KIND unit SOURCES auth_test.c vectors_test.c DEPS auth)
chassis_test(NAME auth_identity KIND unit SOURCES identity_test.c DEPS auth)
chassis_test(NAME auth_jwt KIND unit SOURCES jwt_test.c DEPS auth)
chassis_test(NAME auth_authority KIND unit SOURCES authority_test.c DEPS auth)
