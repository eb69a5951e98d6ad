// A proxyless client of grpc-go, for tests/e2e/fuse/foreign_grpc_go.py.
//
// It dials the target that its argument names, with the credentials that xDS sends. For each line
// of standard input it calls the standard health check, and prints the answer or the error.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/credentials/xds"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	_ "google.golang.org/grpc/xds"
)

func call(client health.HealthClient) string {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var server peer.Peer
	answer, err := client.Check(ctx, &health.HealthCheckRequest{}, grpc.Peer(&server))
	if err != nil {
		return fmt.Sprintf("%q", err)
	}
	return fmt.Sprintf("%s by %s", answer.Status, server.AuthInfo.AuthType())
}

func main() {
	credentials, err := xds.NewClientCredentials(xds.ClientOptions{FallbackCreds: insecure.NewCredentials()})
	if err != nil {
		log.Fatal(err)
	}
	channel, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(credentials))
	if err != nil {
		log.Fatal(err)
	}
	defer channel.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(call(health.NewHealthClient(channel)))
	}
}
