draft_draco_part(agents after.c gateway.c scheduler.c LIBS draft_draco_rpc draft_draco_http_json)
