chassis_module(NAME net LAYER 3
    SOURCES acceptor.c bind.c connection.c first_bytes.c listener.c owner.c resolver.c tls.c tls_peer.c unix_socket.c
    DEPS base log metrics os loop auth
    LIBS draft::ssl draft::crypto)
