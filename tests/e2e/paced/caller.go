// Calls Work with grpc-go, and prints the result of each call as a line.
// Usage: caller POLICY ADDRESS...
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/golang/protobuf/ptypes/empty"
	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

func main() {
	var state resolver.State
	for _, address := range os.Args[2:] {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	instances := manual.NewBuilderWithScheme("list")
	instances.InitialState(state)
	channel, err := grpc.Dial("list:///localhost", grpc.WithInsecure(), grpc.WithResolvers(instances),
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"`+os.Args[1]+`"}`))
	if err != nil {
		panic(err)
	}
	for range time.Tick(5 * time.Millisecond) {
		limit, cancel := context.WithTimeout(context.Background(), time.Minute)
		if err := channel.Invoke(limit, "/paced.v1.Paced/Work", &empty.Empty{}, &empty.Empty{}); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println("200")
		}
		cancel()
	}
}
