/* Which calls share a connection of HTTP/2 to a server.
 *
 * HAProxy stops reading such a connection while the client of one stream does not read. So calls of
 * different methods never share one. A chassis marks the answers of streams (CHASSIS_STREAM_HEADER).
 * A table remembers these methods, and each further call of them gets a connection of its own.
 *
 * The key is txn.pool. HAProxy 2.6 has no pool-conn-name, but pools connections by the value of
 * "sni", also without TLS. It compares the whole value, and sends only what precedes a NUL.
 * Threads: any. */
#ifndef FUSE_HAPROXY_POOLS_H
#define FUSE_HAPROXY_POOLS_H

#define FUSE_POOL_TABLE "backend streams\n    stick-table type string len 16 size 4k\n\n"

/* The first rules of a backend whose servers have one of the options below. */
#define FUSE_POOL_RULES                                                                            \
    "    http-request set-var(txn.rpc) path,crc32,concat()"                                        \
    " if { req.fhdr(content-type) -m beg application/grpc application/connect+ }\n"                \
    "    http-request set-var(txn.pool) var(txn.rpc)\n"                                            \
    "    http-request set-var(txn.pool) rand if { var(txn.rpc),in_table(streams) }\n"              \
    "    http-response track-sc1 var(txn.rpc) table streams"                                       \
    " if { res.fhdr(draft-stream) -m found }\n"                                                    \
    "    http-response del-header draft-stream\n"

#define FUSE_POOL_PLAIN " sni var(txn.pool)"
#define FUSE_POOL_TLS   " sni str(%s%%00),concat(,txn.pool),url_dec" /* with the name, or "" */

#endif
