chassis_test(NAME site-link KIND unit SOURCES link_test.c scene.c LIBS sim_sites_world)
foreach(topic keys streams clocks commands tunnels)
    chassis_test(NAME site-link-${topic} KIND unit SOURCES ${topic}_test.c scene.c LIBS sim_sites_world)
endforeach()
