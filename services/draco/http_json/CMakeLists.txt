draft_draco_part(http_json hosts.c http_json.c LIBS draft_draco_io draft_draco_identity draft_draco_json)
