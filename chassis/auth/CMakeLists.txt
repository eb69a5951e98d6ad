chassis_module(NAME auth LAYER 2
    SOURCES acme.c authority.c caller.c file.c identity.c jwks.c jwt.c key.c rsa.c secret.c secret_store.c
        certificate_id.c digest.c handshake.c issued.c keyring.c mac.c name.c renewal.c revocations.c
        sha1.c signature.c tls.c token.c token_file.c
    DEPS base log metrics os LIBS draft::ssl draft::crypto)
