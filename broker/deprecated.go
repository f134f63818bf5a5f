package broker

import (
	"skylark/codec"
	"skylark/reactor/rpc"
)

// The processor types never had a constructor, so no other package could attach one to a broker. They remain so that
// programs that name them still compile.

// detached is a processor without a broker.
type detached struct{}

// Process implements rpc.Processor. It responds with SYSTEM_ERROR.
func (*detached) Process(r *rpc.Request) {
	r.ReplyError(codec.RespSystemError, "this processor belongs to no broker; use broker.New")
}

type detachedOnLoop struct{ detached }

// ProcessOnLoop implements rpc.LoopProcessor.
func (p *detachedOnLoop) ProcessOnLoop(r *rpc.Request) bool {
	p.Process(r)
	return true
}

// AckMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type AckMessageProcessor struct{ detached }

// AssignmentProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type AssignmentProcessor struct{ detached }

// ChangeInvisibleTimeProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ChangeInvisibleTimeProcessor struct{ detached }

// CleanProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type CleanProcessor struct{ detached }

// ClientManageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ClientManageProcessor struct{ detached }

// ColdProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ColdProcessor struct{ detached }

// ConfigProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ConfigProcessor struct{ detached }

// ConnectionProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ConnectionProcessor struct{ detached }

// ConsumerAdminProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ConsumerAdminProcessor struct{ detached }

// ConsumerManageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ConsumerManageProcessor struct{ detached }

// EndTransactionProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type EndTransactionProcessor struct{ detachedOnLoop }

// GroupProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type GroupProcessor struct{ detached }

// HAProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type HAProcessor struct{ detached }

// HandoverProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type HandoverProcessor struct{ detached }

// LockProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type LockProcessor struct{ detached }

// MemberProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type MemberProcessor struct{ detached }

// NotificationProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type NotificationProcessor struct{ detached }

// OffsetProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type OffsetProcessor struct{ detached }

// PeekMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type PeekMessageProcessor struct{ detached }

// PopMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type PopMessageProcessor struct{ detached }

// PullMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type PullMessageProcessor struct{ detachedOnLoop }

// QueryMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type QueryMessageProcessor struct{ detached }

// RecallMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type RecallMessageProcessor struct{ detached }

// ReplicasProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ReplicasProcessor struct{ detached }

// ReplyMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ReplyMessageProcessor struct{ detached }

// RequestModeProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type RequestModeProcessor struct{ detached }

// ResetOffsetProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ResetOffsetProcessor struct{ detached }

// ResumeTransactionProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type ResumeTransactionProcessor struct{ detached }

// SendBackProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type SendBackProcessor struct{ detached }

// SendMessageProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type SendMessageProcessor struct{ detachedOnLoop }

// StaticTopicProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type StaticTopicProcessor struct{ detached }

// StatsProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type StatsProcessor struct{ detached }

// TimerProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type TimerProcessor struct{ detached }

// TopicProcessor is a former request processor.
//
// Deprecated: A Broker serves its requests itself.
type TopicProcessor struct{ detached }
