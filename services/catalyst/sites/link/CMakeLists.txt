# The link between a site and its centre, at both ends.
add_library(draft_catalyst_site_link STATIC budget.c clock_history.c dialer.c dropped.c flows.c frame.c hello.c
    index.c inflow.c link.c links.c messages.c outflow.c proxy.c save.c socket.c stamp.c store.c time.c tunnels.c)
target_link_libraries(draft_catalyst_site_link PRIVATE draft_options PUBLIC draft_catalyst_broker chassis_http chassis_net)
