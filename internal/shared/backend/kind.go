package backend

// Kind is the type of topic that a message belongs in. Its values are those of the gRPC protocol's MessageType.
type Kind uint8

const (
	kindNormal Kind = iota + 1
	kindFIFO
	kindDelay
	kindTransaction
	kindLite
	kindPriority
)

var kindNames = [...]string{"UNSPECIFIED", "NORMAL", "FIFO", "DELAY", "TRANSACTION", "LITE", "PRIORITY"}

// String returns the kind as the topic attribute message.type spells it.
func (k Kind) String() string { return kindNames[k] }

// KindOf derives the kind from a message's properties, with RocketMQ's precedence, for both protocols.
func KindOf(transactional, delayed, grouped, prioritized, lite bool) Kind {
	switch {
	case transactional:
		return kindTransaction
	case delayed:
		return kindDelay
	case grouped:
		return kindFIFO
	case prioritized:
		return kindPriority
	case lite:
		return kindLite
	}
	return kindNormal
}
