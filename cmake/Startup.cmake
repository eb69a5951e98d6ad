# draft_order_functions(target): the functions of startup.txt come first in the program.
#
# The kernel maps code 64 kB at a time. Scattered over the program, the functions of a start make all
# of it resident. The list only affects memory: unknown names are ignored.
# tests/bench/footprint/order.py rewrites it. Linkers without INSERT, such as gold and mold, keep their own order.
include(CheckLinkerFlag)

set(list "${CMAKE_CURRENT_LIST_DIR}/startup.txt")
set(DRAFT_STARTUP_SCRIPT "${PROJECT_BINARY_DIR}/startup.ld")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${list}")
file(STRINGS "${list}" rules REGEX "^[A-Za-z_]")
list(TRANSFORM rules REPLACE ".+" "    *(.text.\\0 .text.\\0.*)")
list(JOIN rules "\n" rules)
file(CONFIGURE OUTPUT "${DRAFT_STARTUP_SCRIPT}" @ONLY CONTENT
    "SECTIONS { .text.first : {\n    *(.text.startup .text.startup.*)\n@rules@\n} } INSERT BEFORE .text;\n")
unset(list)
unset(rules)
if(NOT DRAFT_SANITIZE AND NOT CMAKE_BUILD_TYPE STREQUAL "Debug") # as -ffunction-sections
    check_linker_flag(C "-Wl,--fatal-warnings,-T,${DRAFT_STARTUP_SCRIPT}" DRAFT_HAS_INSERT) # not gold, mold
endif()

function(draft_order_functions target)
    if(DRAFT_HAS_INSERT)
        target_link_options(${target} PRIVATE "LINKER:-T,${DRAFT_STARTUP_SCRIPT}")
        set_property(TARGET ${target} APPEND PROPERTY LINK_DEPENDS "${DRAFT_STARTUP_SCRIPT}")
    endif()
endfunction()
