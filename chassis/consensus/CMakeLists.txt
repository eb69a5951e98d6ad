chassis_module(NAME consensus LAYER 4
    SOURCES
        apply.c apply_run.c checksum.c clocks.c close.c compare.c compare_rules.c core.c dedupe.c
        envelope.c failover.c health.c
        identity.c iteration.c log.c node.c open.c proposal.c propose.c query.c read.c records.c results.c
        scrub.c small_file.c space.c space_plan.c space_text.c start.c status.c store_state.c stores.c
        upgrade.c version.c
        checkpoint/catchup.c checkpoint/checkpoint.c checkpoint/names.c checkpoint/snapshot.c
        members/change_rules.c members/configuration.c members/founding.c members/join.c members/members.c
        members/reconcile.c members/requests.c members/table.c
        peers/connection.c peers/frame.c peers/hello.c peers/incarnations.c peers/link.c peers/link_accept.c
        peers/link_dial.c peers/peer.c peers/presence.c peers/probe.c peers/transport_grpc.c
        peers/transport_inbound.c peers/transport_tcp.c
        recovery/convert.c recovery/proof.c recovery/recover.c recovery/restore.c recovery/staging.c
        recovery/survivor.c recovery/verify.c
    DEPS base log config metrics os loop store journal proto auth net rpc
    LIBS draft::raft)
