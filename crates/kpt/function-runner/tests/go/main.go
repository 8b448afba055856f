// Command runner is a function runner on grpc-go with its default keep-alive policy, like Porch's.
//
// It prints its address, and exits when its standard input is closed. It tells functions apart by a word in the request:
//
//   - "slow" answers after "finish" was called.
//   - "await" answers after "slow" was called.
//
// All other functions answer at once. Each answer repeats the request, whose first field has the same meaning.
package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// rawCodec leaves messages encoded, so that the server needs no generated code.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(message any) ([]byte, error) { return message.([]byte), nil }

func (rawCodec) Unmarshal(data []byte, message any) error {
	*message.(*[]byte) = bytes.Clone(data)
	return nil
}

var started, finished = make(chan struct{}), make(chan struct{})

func evaluate(_ any, stream grpc.ServerStream) error {
	if method, _ := grpc.MethodFromServerStream(stream); method != "/evaluator.FunctionEvaluator/EvaluateFunction" {
		return status.Error(codes.Unimplemented, "unknown method")
	}
	var request []byte
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	switch {
	case bytes.Contains(request, []byte("slow")):
		close(started)
		<-finished
	case bytes.Contains(request, []byte("await")):
		<-started
	case bytes.Contains(request, []byte("finish")):
		close(finished)
	}
	return stream.SendMsg(request)
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(listener.Addr())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	server := grpc.NewServer(grpc.ForceServerCodec(rawCodec{}), grpc.UnknownServiceHandler(evaluate))
	log.Fatal(server.Serve(listener))
}
