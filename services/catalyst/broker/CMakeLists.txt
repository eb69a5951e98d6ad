# Streams, publishing, reading.
add_library(draft_catalyst_broker STATIC appending.c availability.c unavailable.c catalog.c validate.c clock.c codec.c commit.c controller.c dedupe.c epochs.c fetch.c fingerprints.c
    journal_log.c journal_read.c journal_search.c delayed.c life.c model.c positions.c publishing.c reader.c reader_log.c reader_offer.c
    refuse.c rebuild.c retention.c size_index.c sizes.c standby.c)
target_include_directories(draft_catalyst_broker PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_catalyst_broker PRIVATE draft_options
    PUBLIC draft_catalyst_event draft_catalyst_filter chassis_config chassis_log chassis_metrics chassis_os chassis_journal chassis_consensus chassis_streams chassis_record m)
