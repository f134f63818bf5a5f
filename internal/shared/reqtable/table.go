// Package reqtable is the request table of the broker, the name server and the controller. A row says how one request code
// is served and what access it needs. Rules that apply to all requests are interceptors, which work from the rows.
//
// A request takes these steps, and any of them may end it:
//
//	Interceptor.Admit   once, on the event loop, before the request is queued
//	Row.Reject          flow control
//	Handler.Parse       on the loop or in the row's pool
//	Interceptor.Check   with the parsed values
//	Handler.Serve       with the same values
//
// A request that cannot be served on the loop without waiting repeats the last three steps in its pool. A code without a
// row is answered with REQUEST_CODE_NOT_SUPPORTED.
package reqtable

import (
	"fmt"

	"skylark/codec"
	"skylark/internal/latency"
	"skylark/reactor/rpc"
)

// Row describes one request code.
type Row struct {
	Code    int
	Handler Handler
	// Pool runs the handler. It may be nil if the handler always succeeds on the loop.
	Pool *rpc.Pool
	// OnLoop tries the handler on the event loop first.
	OnLoop bool
	// Resource and Action are the access that the request needs. Both are required.
	Resource Resource
	Action   Action
	// Reject and Class are those of rpc.Route.
	Reject func(r *rpc.Request) string
	Class  latency.Class
}

// Handler serves a request in two steps, so that interceptors can check the values that it acts on.
type Handler struct {
	// Parse returns a pointer to the typed arguments, which are valid as long as the request. It answers a malformed request
	// and returns false. It neither waits nor changes the server's state. If Parse is nil, the arguments are nil.
	Parse func(r *rpc.Request) (args any, ok bool)
	// Serve answers the request. On the event loop it may do nothing and return false, to be called again in the pool.
	Serve func(r *rpc.Request, args any) bool
	// MaxLoopBytes, unless 0, is the longest body that is parsed on the event loop.
	MaxLoopBytes int
}

// Processor returns a handler without typed arguments. On the event loop it calls ProcessOnLoop if p has that method.
func Processor(p rpc.Processor) Handler {
	onLoop, _ := p.(rpc.LoopProcessor)
	return Handler{Serve: func(r *rpc.Request, _ any) bool {
		if onLoop != nil && r.OnLoop() {
			return onLoop.ProcessOnLoop(r)
		}
		p.Process(r)
		return true
	}}
}

// Interceptor is one link of the chain. Both functions are optional and must not wait. One that returns false has answered
// the request or taken it over.
type Interceptor struct {
	Admit func(r *rpc.Request, row *Row) bool
	Check func(r *rpc.Request, row *Row, args any) bool
}

// Table holds the rows and interceptors of a server. The zero value is empty. It must not change after Install.
type Table struct {
	rows   []*Row
	admits []func(*rpc.Request, *Row) bool
	checks []func(*rpc.Request, *Row, any) bool
}

// Add adds a row and returns it, so that the caller can set the optional fields.
func (t *Table) Add(code int, pool *rpc.Pool, resource Resource, action Action, h Handler) *Row {
	row := &Row{Code: code, Pool: pool, Resource: resource, Action: action, Handler: h}
	t.rows = append(t.rows, row)
	return row
}

// Use appends interceptors to the chain.
func (t *Table) Use(chain ...Interceptor) {
	for _, i := range chain {
		if i.Admit != nil {
			t.admits = append(t.admits, i.Admit)
		}
		if i.Check != nil {
			t.checks = append(t.checks, i.Check)
		}
	}
}

// Rows returns the rows in the order in which they were added.
func (t *Table) Rows() []*Row { return t.rows }

// Codes returns the code of each row.
func (t *Table) Codes() []int {
	codes := make([]int, len(t.rows))
	for i, row := range t.rows {
		codes[i] = row.Code
	}
	return codes
}

// Install registers the rows with a server that has not started. It panics if a row is incomplete.
func (t *Table) Install(s *rpc.Server) {
	for _, row := range t.rows {
		if row.Resource == 0 || row.Action == 0 || row.Handler.Serve == nil {
			panic(fmt.Sprintf("BUG: reqtable: request %d lacks its resource, action or handler", row.Code))
		}
		e := &entry{t, row}
		route := rpc.Route{Code: row.Code, Processor: e, Pool: row.Pool, OnLoop: row.OnLoop, Reject: row.Reject,
			Class: row.Class}
		if len(t.admits) > 0 {
			route.Admit = e.admit
		}
		s.Register(route)
	}
}

// Check runs the checks of the chain without serving the request. An interceptor calls it before it forwards a request to
// another server. If the result is false, the request has been answered.
func (t *Table) Check(r *rpc.Request, row *Row) bool {
	if len(t.checks) == 0 {
		return true
	}
	_, ok := t.parse(r, row)
	return ok
}

func (t *Table) parse(r *rpc.Request, row *Row) (args any, ok bool) {
	if parse := row.Handler.Parse; parse != nil {
		if args, ok = parse(r); !ok {
			return nil, false
		}
	}
	for _, check := range t.checks {
		if !check(r, row, args) {
			return nil, false
		}
	}
	return args, true
}

// entry is a row as an rpc.LoopProcessor.
type entry struct {
	table *Table
	row   *Row
}

func (e *entry) admit(r *rpc.Request) bool {
	for _, admit := range e.table.admits {
		if !admit(r, e.row) {
			return false
		}
	}
	return true
}

func (e *entry) Process(r *rpc.Request) { e.ProcessOnLoop(r) }

func (e *entry) ProcessOnLoop(r *rpc.Request) bool {
	if limit := e.row.Handler.MaxLoopBytes; limit > 0 && len(r.Cmd.Body) > limit && r.OnLoop() {
		return false
	}
	args, ok := e.table.parse(r, e.row)
	return !ok || e.row.Handler.Serve(r, args)
}

// ServeHeader calls serve with the request's header. It answers a request whose header cannot be read.
func ServeHeader[H any](r *rpc.Request, serve func(*rpc.Request, *H)) {
	var h H
	if r.Decode(&h, codec.RespInvalidParameter) {
		serve(r, &h)
	}
}
