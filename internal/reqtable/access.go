package reqtable

import "skylark/reactor/rpc"

// Resource is a set of kinds of resource. A request needs access to each resource of these kinds that it touches.
type Resource uint8

// The kinds of resource of RocketMQ's ACL 2.0.
const (
	Cluster Resource = 1 << iota
	Topic
	Group
)

// Action is a set of actions, any one of which permits a request.
type Action uint8

// The actions of RocketMQ's ACL 2.0.
const (
	Pub Action = 1 << iota
	Sub
	Create
	Update
	Delete
	Get
	List
)

// Roles is a set of roles. A slave may have several at once, or none.
type Roles uint8

// The roles of a broker.
const (
	Master        Roles = 1 << iota
	ReadableSlave       // a slave with slaveReadEnable
	StandbySlave        // a slave with enableSlaveActingMaster
	ActingMaster        // a slave that serves POP in place of its master
)

// OnlyIn restricts the row to some roles; refuse answers in the others.
func (row *Row) OnlyIn(roles Roles, refuse func(r *rpc.Request)) *Row {
	row.Roles, row.WrongRole = roles, refuse
	return row
}

// RequireRole returns the interceptor that enforces Row.Roles.
func RequireRole(current func() Roles) Interceptor {
	return Interceptor{Admit: func(r *rpc.Request, row *Row) bool {
		if row.Roles == 0 || row.Roles&current() != 0 {
			return true
		}
		row.WrongRole(r)
		return false
	}}
}
