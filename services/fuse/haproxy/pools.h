/* Which calls share a connection of HTTP/2 to a server.
 *
 * HAProxy stops reading such a connection while the client of one stream does not read. So calls of
 * different methods never share one. A chassis marks the answers of streams (CHASSIS_STREAM_HEADER).
 * A table, which is empty after a reload, has each method that has answered: gpt0 is 1 if any answer
 * was marked, and else 2. Only calls of the latter share connections. A failure that need not come
 * from the method's handler proves nothing.
 *
 * The key is txn.pool. HAProxy 2.6 has no pool-conn-name, but pools connections by the value of
 * "sni", also without TLS. It compares the whole value, and sends only what precedes a NUL.
 * Later releases of 3.0 ignore "sni" without TLS.
 * Threads: any. */
#ifndef FUSE_HAPROXY_POOLS_H
#define FUSE_HAPROXY_POOLS_H

#define FUSE_POOL_TABLE                                                                            \
    "backend methods\n    stick-table type string len 16 size 16k store gpt0\n\n"

/* The first rules of a backend whose servers have one of the options below. */
#define FUSE_POOL_RULES                                                                            \
    "    http-request set-var(txn.rpc) path,crc32,concat()"                                        \
    " if { req.fhdr(content-type) -m beg application/grpc application/connect+ }\n"                \
    "    http-request set-var(txn.pool) var(txn.rpc)\n"                                            \
    "    http-request set-var(txn.pool) rand if { var(txn.rpc),table_gpt0(methods) lt 2 }\n"       \
    "    http-response track-sc1 var(txn.rpc) table methods\n"                                     \
    "    http-response sc-set-gpt0(1) 1 if { res.fhdr(draft-stream) -m found }\n"                  \
    "    http-response sc-set-gpt0(1) 2 if { sc1_get_gpt0 eq 0 } { status 200 }"                   \
    " !{ res.fhdr(grpc-status) -m int 1 2 4 7 8 12:14 16 }\n"                                      \
    "    http-response del-header draft-stream\n"

/* Instead, between the passes of a route of HTTP/1.1, where no answer is marked. */
#define FUSE_POOL_NO_SHARING "    http-request set-var(txn.pool) rand if { fc_http_major eq 2 }\n"

/* The option that takes the key without TLS. A configuration must suit every version, so it has a
 * variable. A command has none. */
#define FUSE_POOL_OPTION_2   "sni"
#define FUSE_POOL_OPTION_3   "pool-conn-name"
#define FUSE_POOL_OPTION_ANY "\"$FUSE_POOL_OPTION\""
#define FUSE_POOL_GLOBAL                                                                           \
    ".if version_before(3.0)\n"                                                                    \
    "    setenv FUSE_POOL_OPTION " FUSE_POOL_OPTION_2 "\n"                                         \
    ".else\n"                                                                                      \
    "    setenv FUSE_POOL_OPTION " FUSE_POOL_OPTION_3 "\n"                                         \
    ".endif\n"

/* By itself HAProxy keeps only as many connections as were busy at once, whatever their keys. Calls
 * of several methods in turn would then each open a new one. */
#define FUSE_POOL_SPARE " pool-low-conn 32"

#define FUSE_POOL_PLAIN(option) FUSE_POOL_SPARE " " option " var(txn.pool)"
/* A format for the server's name, or "". */
#define FUSE_POOL_TLS FUSE_POOL_SPARE " sni str(%s%%00),concat(,txn.pool),url_dec"

#endif
