# What ./dev image packs: image/chassis-release/draft.release.json, for dctl release --from.
set(programs dctl blueprint catalyst fuse draco drasi console)
list(TRANSFORM programs REPLACE ".+" "$<TARGET_FILE:\\0>")
list(APPEND programs "${CMAKE_SYSROOT}/usr/sbin/haproxy")
list(TRANSFORM DRAFT_PLUGINS REPLACE ".+" "$<TARGET_FILE:\\0>" OUTPUT_VARIABLE plugins)
set(modules "")
if(TARGET drasi-mysql) # libmariadb loads these for MySQL's ways to log in
    file(GLOB modules "${CMAKE_SYSROOT}/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}/libmariadb3/plugin/*.so")
    list(TRANSFORM modules REPLACE "^.*(/usr/lib/)" "\\1")
endif()
_chassis_json_list(programs ${programs})
_chassis_json_list(plugins ${plugins})
_chassis_json_list(modules ${modules})
_chassis_json_text(notice "${PROJECT_SOURCE_DIR}/NOTICE")
_chassis_json_text(strip "${CMAKE_STRIP}")
_chassis_json_text(sysroot "${CMAKE_SYSROOT}")
get_property(several GLOBAL PROPERTY GENERATOR_IS_MULTI_CONFIG)
if(NOT several)
    file(GENERATE OUTPUT image/chassis-release/draft.release.json CONTENT "{
  \"name\": \"draft\",
  \"version\": \"${PROJECT_VERSION}\",
  \"chassis_version\": \"${PROJECT_VERSION}\",
  \"llhttp_version\": \"${llhttp_version}\",
  \"llhttp_source\": \"${llhttp_source}\",
  \"notice\": ${notice},
  \"strip\": ${strip},
  \"sysroot\": ${sysroot},
  \"programs\": ${programs},
  \"plugins\": ${plugins},
  \"modules\": ${modules},
  \"libraries\": [\"libcurl.so.4\"]
}
")
endif()
add_custom_target(image_programs)
add_dependencies(image_programs dctl blueprint catalyst fuse draco drasi console ${DRAFT_PLUGINS})
