// Package remoting serves RocketMQ's remoting protocol. table.go has a row for each request code. Each proc_*.go file is an
// adapter: it parses a request into typed values, calls a service and encodes the result.
package remoting

import (
	"fmt"
	"log/slog"

	"skylark/broker/coldctr"
	"skylark/broker/group"
	"skylark/broker/internal/admit"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/cluster"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/local"
	"skylark/broker/internal/manage"
	"skylark/broker/internal/mirror"
	"skylark/broker/internal/produce"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/retire"
	"skylark/broker/internal/static"
	"skylark/broker/internal/tasks"
	"skylark/broker/offset"
	"skylark/broker/statictopic"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/config/update"
	"skylark/internal/shared/access"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// Options lists everything that the package uses.
type Options struct {
	Config       *config.Set
	Log          *slog.Logger
	Self         *local.State
	InFlight     *tasks.InFlight
	Passes       *tasks.Pool // for the send-backs that a slave takes to its master
	Durable      *durable.Waiter
	Statics      *statictopic.Manager
	StaticQueues *static.Service
	Topics       *topic.Manager
	Groups       *group.Manager
	Offsets      *offset.Manager
	Cold         *coldctr.Control
	Clients      *clients.Service
	Delivery     *delivery.Service
	Produce      *produce.Service
	Consume      *consume.Service
	Receive      *receive.Service
	Manage       *manage.Service
	Mirrors      *mirror.Service
	Retire       *retire.Service
	Cluster      *cluster.Node
	Access       *access.Service
	Admit        *admit.Layer

	Server   *rpc.Server
	Settings *update.Settings
	// IsOtherBroker reports whether the name servers have listed another broker of that name.
	IsOtherBroker func(name string) bool
	// PageCacheBusy reports that appends are stalled.
	PageCacheBusy func() bool
	// Interceptors run before the broker's own.
	Interceptors []reqtable.Interceptor
}

// Server is the broker's request table with its pools.
type Server struct {
	o       Options
	table   reqtable.Table
	pools   pools
	vipPort uint16
}

// New registers the broker's requests with o.Server.
func New(o Options) *Server {
	s := &Server{o: o}
	s.createPools()
	s.Reconfigure()
	s.addRows()
	g := guard{&s.o}
	s.table.Use(o.Interceptors...)
	// Before access control, or a stranger's denial would pass for that of the broker that was meant.
	s.table.Use(reqtable.Interceptor{Admit: s.checkAddressee})
	if o.Access.Enforced() {
		s.table.Use(reqtable.Interceptor{Admit: g.admit, Check: g.check})
	}
	for _, row := range s.table.Rows() {
		if isAdministrative(row) {
			g.audit(row)
		}
		if admit.Limited(row.Code) {
			row.Reject = s.limit
		}
	}
	s.table.Use(reqtable.Interceptor{Admit: s.enter}, reqtable.Interceptor{Admit: s.guardVIPPort})
	s.table.Install(o.Server)
	o.Server.SetListener(rpc.ConnListener{Opened: s.o.Clients.Connect, Closed: s.o.Clients.Disconnect})
	return s
}

// Table returns the request table.
func (s *Server) Table() *reqtable.Table { return &s.table }

// SetVIPPort names the port that serves no reads. It must be called before connections are accepted.
func (s *Server) SetVIPPort(port uint16) { s.vipPort = port }

// guardVIPPort keeps the requests of the pull pools off the VIP port, as Java does.
func (s *Server) guardVIPPort(r *rpc.Request, row *reqtable.Row) bool {
	reads := row.Pool == s.pools.pull || row.Pool == s.pools.litePull
	if reads && s.vipPort != 0 && r.Conn().LocalAddr().Port() == s.vipPort {
		r.ReplyError(codec.RespRequestCodeNotSupported, fmt.Sprintf(" request type %d not supported", row.Code))
		return false
	}
	return true
}
