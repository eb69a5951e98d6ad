draft_draco_part(json parse.c print.c)
