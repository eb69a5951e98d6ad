draft_draco_part(identity caller.c keys.c model.c setup.c signers.c LIBS draft_draco_catalog chassis_verifier)
