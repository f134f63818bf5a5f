package reqtable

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
