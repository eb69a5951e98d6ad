chassis_module(NAME http LAYER 4
    SOURCES server.c socket.c tls.c head.c query.c listen.c exchange.c states.c body.c upload.c connect.c transport.c transcode.c cors.c pages.c route.c rest.c openapi.c admin.c web.c
    DEPS base log metrics os proto config auth rpc LIBS outside::microhttpd outside::gnutls)
