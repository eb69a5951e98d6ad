foreach(name decimal expression middleware naive query review value)
    chassis_test(NAME drasi-${name} KIND unit SOURCES ${name}_test.c
        LIBS draft_drasi_middleware draft_drasi_naive Threads::Threads)
endforeach()
foreach(name function time zone)
    chassis_test(NAME drasi-${name} KIND unit SOURCES ${name}_test.c LIBS draft_drasi_zones)
endforeach()
# A server thread has 1 MiB. Sanitizers make stack frames several times larger.
set(stack_kib 512)
if(DRAFT_SANITIZE)
    set(stack_kib 2000)
endif()
target_compile_definitions(test_unit_drasi_query PRIVATE STACK_KIB=${stack_kib})
