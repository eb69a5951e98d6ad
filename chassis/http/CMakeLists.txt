chassis_module(NAME http LAYER 4
    SOURCES
        body.c cors.c exchange.c query.c route.c server.c states.c transcode.c transport.c
        http1/head.c http1/request.c http1/server.c http1/socket.c http1/tls.c http1/upload.c
        http2/budget.c http2/connection.c http2/exchange.c http2/frames.c http2/grpc_answer.c
        http2/grpc_request.c http2/input.c http2/scan.c http2/server.c http2/stream.c
        pages/admin.c pages/openapi.c pages/pages.c pages/web.c
        protocols/codec.c protocols/connect.c protocols/grpc.c protocols/gzip.c protocols/rest.c protocols/rest_answer.c
    DEPS base log metrics os loop proto config auth net rpc
    LIBS outside::microhttpd outside::gnutls outside::nghttp2 outside::zlib)
