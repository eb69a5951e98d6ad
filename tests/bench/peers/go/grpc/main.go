// grpc-go PORT [NEXT…]: the service of relay.proto. Its calls have a deadline, as ours do.
// With TLS_CA, TLS_CERT and TLS_KEY it uses TLS, and checks the certificate of a caller that has one.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"net"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

const (
	fan    = 8
	window = 1 << 20 // without a fixed window, grpc-go sends a ping for nearly every read
)

type relay struct {
	UnimplementedRelayServiceServer
	next RelayServiceClient
}

func (r *relay) Hop(ctx context.Context, text *Text) (*Text, error) {
	if r.next == nil {
		return text, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return r.next.Hop(ctx, text)
}

func (r *relay) Fan(ctx context.Context, text *Text) (*Text, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var calls errgroup.Group
	var answers [fan]*Text
	for i := range answers {
		calls.Go(func() (err error) {
			answers[i], err = r.next.Hop(ctx, text)
			return err
		})
	}
	err := calls.Wait()
	return answers[fan-1], err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func loadCredentials() credentials.TransportCredentials {
	if os.Getenv("TLS_CA") == "" {
		return insecure.NewCredentials()
	}
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("TLS_CA"))))
	own := must(tls.LoadX509KeyPair(os.Getenv("TLS_CERT"), os.Getenv("TLS_KEY")))
	return credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{own}, RootCAs: authority,
		ClientCAs: authority, ClientAuth: tls.VerifyClientCertIfGiven})
}

func connect(addresses []string) *grpc.ClientConn {
	var state resolver.State
	for _, address := range addresses {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	list := manual.NewBuilderWithScheme("list")
	list.InitialState(state)
	options := []grpc.DialOption{grpc.WithResolvers(list), grpc.WithNoProxy(), grpc.WithTransportCredentials(loadCredentials()),
		grpc.WithInitialWindowSize(window), grpc.WithInitialConnWindowSize(window)}
	if len(addresses) > 1 {
		options = append(options, grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`))
	}
	return must(grpc.NewClient("list:///127.0.0.1", options...))
}

func main() {
	service := &relay{}
	if len(os.Args) > 2 {
		service.next = NewRelayServiceClient(connect(os.Args[2:]))
	}
	server := grpc.NewServer(grpc.Creds(loadCredentials()), grpc.NumStreamWorkers(128), grpc.InitialWindowSize(window),
		grpc.InitialConnWindowSize(window))
	RegisterRelayServiceServer(server, service)
	log.Fatal(server.Serve(must(net.Listen("tcp", "127.0.0.1:"+os.Args[1]))))
}
