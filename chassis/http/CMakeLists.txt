chassis_module(NAME http LAYER 4
    SOURCES admin.c body.c codec.c connect.c cors.c exchange.c grpc.c gzip.c openapi.c pages.c query.c
        rest.c route.c server.c states.c transcode.c transport.c web.c
        http1/head.c http1/request.c http1/server.c http1/socket.c http1/tls.c http1/upload.c
        http2/connection.c http2/exchange.c http2/frames.c http2/grpc_answer.c http2/grpc_request.c
        http2/input.c http2/server.c http2/stream.c
    DEPS base log metrics os loop proto config auth net rpc
    LIBS outside::microhttpd outside::gnutls outside::nghttp2 outside::zlib)
