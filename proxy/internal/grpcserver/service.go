package grpcserver

import (
	"runtime/debug"

	"skylark/internal/latency"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	protoPackage = "apache.rocketmq.v2."
	serviceName  = protoPackage + "MessagingService"
)

// service lists the methods that Java's proxy serves; the others are UNIMPLEMENTED. All are registered as streams, which
// is the same on the wire and lets a handler decide when and how its request is read.
func (s *Server) service() *grpc.ServiceDesc {
	receive, telemetry := s.method("ReceiveMessage", s.receiveMessage), s.method("Telemetry", s.telemetry)
	receive.ServerStreams, telemetry.ServerStreams, telemetry.ClientStreams = true, true, true
	return &grpc.ServiceDesc{ServiceName: serviceName, Streams: []grpc.StreamDesc{
		receive, telemetry,
		s.method("SendMessage", s.sendMessage),
		s.method("QueryRoute", unary(s.queryRoute)),
		s.method("QueryAssignment", unary(s.queryAssignment)),
		s.method("Heartbeat", unary(s.heartbeat)),
		s.method("NotifyClientTermination", unary(s.terminate)),
		s.method("AckMessage", s.ackMessage),
		s.method("ChangeInvisibleDuration", unary(s.changeInvisibleDuration)),
		s.method("ForwardMessageToDeadLetterQueue", unary(s.forwardToDeadLetters)),
		s.method("EndTransaction", unary(s.endTransaction)),
		s.method("SyncLiteSubscription", unary(s.syncLiteSubscription)),
		s.method("RecallMessage", unary(s.recallMessage)),
	}}
}

// method wraps a handler. It identifies the caller before the request is read, and turns an error into a response.
func (s *Server) method(name string, serve func(*call) error) grpc.StreamDesc {
	request, endless := protoPackage+name+"Request", name == "Telemetry"
	if endless {
		request = protoPackage + "TelemetryCommand"
	}
	index, poll := int32(len(s.methods)), name == "ReceiveMessage"
	ownAnswer := endless || name == "QueryRoute" || name == "QueryAssignment" || name == "NotifyClientTermination"
	s.methods = append(s.methods, name)
	return grpc.StreamDesc{StreamName: name, Handler: func(_ any, stream grpc.ServerStream) (err error) {
		c, began := newCall(stream), s.latency.Now()
		defer func() {
			c.releaseRequest()
			if !endless {
				s.latency.Answered(latency.Outcome{Request: index, Response: c.status.Load(), Poll: poll}, began)
			}
			if e := recover(); e != nil {
				s.o.Log.Error("handler failed", "method", name, "remote", c.Remote, "panic", e, "stack", string(debug.Stack()))
				err = status.Errorf(codes.Internal, "internal error in %s: %v", name, e)
			}
		}()
		if err = s.identify(c, request, !ownAnswer); err == nil {
			err = serve(c)
		}
		if _, ofTransport := status.FromError(err); ofTransport {
			return err
		}
		if endless {
			return streamError(err)
		}
		return c.sendStatus(statusOf(err))
	}}
}

func unary[T any, Request interface {
	*T
	proto.Message
}](serve func(*call, Request) (proto.Message, error)) func(*call) error {
	return func(c *call) error {
		req := Request(new(T))
		if err := c.receive(req); err != nil {
			return err
		}
		resp, err := serve(c, req)
		if err != nil {
			return err
		}
		return c.send(resp)
	}
}
