package bench

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skylark/internal/shared/goruntime"
)

// emptyServer answers the workloads with prepared responses of the usual size. It costs what grpc-go and protobuf cost.
type emptyServer struct {
	pb.UnimplementedMessagingServiceServer
	sent     *pb.SendMessageResponse
	received *pb.ReceiveMessageResponse
	acked    *pb.AckMessageResponse
}

var statusOK = &pb.Status{Code: pb.Code_OK, Message: "OK"}

// serveEmptyGRPC prints its address and serves until ctx ends. Its workers, windows and garbage collector are tuned
// like those of the real service.
func serveEmptyGRPC(ctx context.Context, o *grpcOptions, stdout io.Writer) error {
	l, err := net.Listen("tcp", o.Addr)
	if err != nil {
		return err
	}
	defer goruntime.Tune(goruntime.Options{Log: slog.New(slog.DiscardHandler)}).Close()
	id, receipt, now := strings.Repeat("0", 34), strings.Repeat("0", 64), timestamppb.Now()
	message := &pb.Message{Topic: &pb.Resource{Name: o.Topic}, Body: make([]byte, o.size),
		SystemProperties: &pb.SystemProperties{
			MessageId: id, ReceiptHandle: &receipt, BodyDigest: &pb.Digest{Type: pb.DigestType_CRC32, Checksum: id[:8]},
			BornTimestamp: now, StoreTimestamp: now, BornHost: "localhost", StoreHost: o.Addr,
			InvisibleDuration: durationpb.New(o.duration)}}
	s := grpc.NewServer(grpc.NumStreamWorkers(128), grpc.StaticStreamWindowSize(64<<10), grpc.StaticConnWindowSize(4<<20))
	pb.RegisterMessagingServiceServer(s, &emptyServer{
		sent:     &pb.SendMessageResponse{Status: statusOK, Entries: []*pb.SendResultEntry{{Status: statusOK, MessageId: id}}},
		received: &pb.ReceiveMessageResponse{Content: &pb.ReceiveMessageResponse_Message{Message: message}},
		acked: &pb.AckMessageResponse{Status: statusOK,
			Entries: []*pb.AckMessageResultEntry{{Status: statusOK, MessageId: id, ReceiptHandle: receipt}}},
	})
	defer context.AfterFunc(ctx, s.Stop)()
	if o.json {
		fmt.Fprintf(stdout, "{\"endpoint\":%q}\n", l.Addr())
	} else {
		fmt.Fprintln(stdout, l.Addr())
	}
	return s.Serve(l)
}

func (*emptyServer) QueryRoute(_ context.Context, r *pb.QueryRouteRequest) (*pb.QueryRouteResponse, error) {
	return &pb.QueryRouteResponse{Status: statusOK, MessageQueues: []*pb.MessageQueue{{Topic: r.Topic}}}, nil
}

func (*emptyServer) Heartbeat(context.Context, *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	return &pb.HeartbeatResponse{Status: statusOK}, nil
}

func (*emptyServer) Telemetry(stream pb.MessagingService_TelemetryServer) error {
	for {
		cmd, err := stream.Recv()
		if err == nil {
			cmd.Status = statusOK
			err = stream.Send(cmd)
		}
		if err != nil {
			return err
		}
	}
}

func (s *emptyServer) SendMessage(context.Context, *pb.SendMessageRequest) (*pb.SendMessageResponse, error) {
	return s.sent, nil
}

func (s *emptyServer) ReceiveMessage(r *pb.ReceiveMessageRequest, stream pb.MessagingService_ReceiveMessageServer) error {
	err := stream.Send(&pb.ReceiveMessageResponse{Content: &pb.ReceiveMessageResponse_Status{Status: statusOK}})
	for n := min(r.BatchSize, maxPopped); n > 0 && err == nil; n-- {
		err = stream.Send(s.received)
	}
	return err
}

func (s *emptyServer) AckMessage(context.Context, *pb.AckMessageRequest) (*pb.AckMessageResponse, error) {
	return s.acked, nil
}
