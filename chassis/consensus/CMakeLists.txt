if(NOT TARGET chassis_rpc OR NOT TARGET chassis_journal OR NOT TARGET chassis_auth)
    return()
endif()
chassis_module(NAME consensus LAYER 4
    SOURCES apply.c apply_run.c query.c catchup.c checkpoint.c clocks.c close.c core.c dedupe.c
            envelope.c failover.c frame.c health.c hello.c identity.c incarnations.c log.c node.c open.c peer.c
            presence.c probe.c propose.c read.c restore.c snapshot.c space.c start.c status.c store_state.c
            results.c stores.c sum.c transport_grpc.c transport_inbound.c iteration.c upgrade.c version.c
            checkpoint_names.c proof.c recover.c staging.c survivor.c convert.c records.c
            configuration.c duty.c enter.c member_table.c members.c reconcile.c requests.c small_file.c
            founding.c proposal.c verify.c connection.c link.c link_accept.c link_dial.c transport_tcp.c
    DEPS base log metrics os loop store journal proto auth net rpc
    LIBS outside::raft)
