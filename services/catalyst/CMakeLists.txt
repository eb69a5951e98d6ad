# One library a folder. A folder uses only those that stand before it.
foreach(folder event filter broker engines groups push mqtt devices sites rpc)
    add_subdirectory(${folder})
endforeach()

# Everything but main and rpc/, so that tests and the simulation link the very same objects.
add_library(draft_catalyst_core INTERFACE)
target_link_libraries(draft_catalyst_core INTERFACE draft_catalyst_groups draft_catalyst_broker draft_catalyst_filter
    draft_catalyst_event)

chassis_service(NAME ${DRAFT_GUEST}catalyst SOURCES main.c term.c LIBS draft_catalyst_rpc draft_catalyst_core draft_catalyst_push draft_catalyst_engines
    draft_catalyst_mqtt)
target_link_options(${DRAFT_GUEST}catalyst PRIVATE LINKER:--dynamic-list=${CMAKE_CURRENT_SOURCE_DIR}/engines/exports.list)
set_property(TARGET ${DRAFT_GUEST}catalyst APPEND PROPERTY LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/engines/exports.list)
draft_order_functions(${DRAFT_GUEST}catalyst)
