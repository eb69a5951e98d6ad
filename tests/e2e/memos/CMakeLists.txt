# The service of chassis/any_api.py.
set_source_files_properties(memos.c PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
chassis_service(NAME memos SOURCES memos.c PREFIX memos TESTS memos_test.c
    PROTOS memos/v1/memos.proto google/api/httpbody.proto google/type/money.proto)
