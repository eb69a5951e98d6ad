# What plain `./dev test` runs: the tests with the label "quick". The target quick_tests builds their programs.
# They need only the packages of [build], [up] and [quick] in packages.txt.
#
# A test of these kinds is quick unless it is listed below. Each simulation has a quick form with two seeds.
# QUICK in tests/lib/register.py names the end-to-end files.
set(DRAFT_QUICK_KINDS lint unit integration fuzz compat)
set(DRAFT_NOT_QUICK
    # They need further packages or sources.
    "(unit|fuzz)/device.*" integration/catalyst-engines unit/dctl_completion
    "compat/(page_tokens|machine_archive|sites|trust)" unit/metrics integration/runtime_service_manager
    # They compute for long, or build a project.
    "compat/(programs|shop)" "integration/(rpc_drain|.*-on-lines|fuse-haproxy-agree)"
    "unit/(bank_test|depot_test|serving_service_test)")

add_custom_target(quick_tests)
if(DRAFT_TESTS) # the programs that scripts start
    add_dependencies(quick_tests installed echo crud audit pdf counter counter_lingers counter_mistakes
        counter_on_loop billing_service guarded_service probe_service record_service serving_service
        traced_service interop_server library memos serve_fakes clock_ahead catalog)
endif()

# Gives the test its label if it is quick. `program` is its target, or empty for a script.
function(draft_label_if_quick kind name program)
    if(NOT kind IN_LIST DRAFT_QUICK_KINDS AND NOT name MATCHES "-quick$")
        return()
    endif()
    foreach(pattern IN LISTS DRAFT_NOT_QUICK)
        if("${kind}/${name}" MATCHES "^${pattern}$")
            return()
        endif()
    endforeach()
    set_property(TEST ${kind}/${name} APPEND PROPERTY LABELS quick)
    if(program)
        add_dependencies(quick_tests ${program})
    endif()
endfunction()
