/* One HTTP proxy for all gRPC connections of the process. Variables such as https_proxy never choose one.
 *
 * Threads: before the first client. Ownership: the text must outlive all clients.
 */
#ifndef CHASSIS_RPC_GRPC_PROXY_H
#define CHASSIS_RPC_GRPC_PROXY_H

/* "http://USER:PASSWORD@HOST:PORT". gRPC makes the exceptions of no_grpc_proxy, or else of no_proxy. */
void rpc_grpc_use_proxy(char *url);

#endif
