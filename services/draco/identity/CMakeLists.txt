draco_part(identity caller.c keys.c model.c setup.c signers.c LIBS draco_catalog chassis_verifier)
