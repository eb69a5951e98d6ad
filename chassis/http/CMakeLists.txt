chassis_module(NAME http LAYER 4
    SOURCES
        answer.c body.c cors.c dispatch.c error_page.c exchange.c home.c moves.c origin.c query.c
        route.c route_answer.c route_path.c server.c transcode.c transport.c
        compress.c date.c forms/form.c forms/parser.c forms/part_head.c forms/spool.c forms/uploads.c
        web/cookie.c web/cookie_text.c web/escape.c
        files/beneath.c files/conditions.c files/content_tag.c files/download.c files/embedded.c files/file_source.c files/names.c files/packed.c files/send.c files/shipped.c
        http1/connection.c http1/exchange.c http1/moves.c http1/request.c http1/response.c http1/server.c ${LLHTTP_SOURCES}
        http2/budget.c http2/connection.c http2/exchange.c http2/frames.c http2/grpc_answer.c
        http2/grpc_request.c http2/input.c http2/offer.c http2/scan.c http2/server.c http2/stream.c
        lines/line.c lines/lines.c lines/pool.c lines/reply.c
        pages/admin.c pages/openapi.c pages/pages.c
        protocols/codec.c protocols/connect.c protocols/grpc.c protocols/gzip.c protocols/rest.c protocols/rest_answer.c
        protocols/session_memory.c
    DEPS base log metrics os loop proto config auth net rpc
    LIBS ${LLHTTP_LIBRARY} draft::nghttp2 draft::zlib)

if(LLHTTP_SOURCES) # before release 9, its strict mode is a choice
    set_source_files_properties(http1/request.c PROPERTIES COMPILE_OPTIONS "-isystem${LLHTTP_INCLUDE}")
    set_source_files_properties(${LLHTTP_SOURCES} PROPERTIES
        COMPILE_OPTIONS "-isystem${LLHTTP_INCLUDE};-w;-DLLHTTP_STRICT_MODE=1")
endif()
