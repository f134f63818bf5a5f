package broker

import "skylark/internal/shared/access"

// newAccess checks the settings of access control. Its callbacks are not used before the services exist.
func (b *Broker) newAccess() (*access.Service, error) {
	return access.New(access.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.o.Log,
		IsSlave:    func() bool { return b.self.IsSlave() },
		Replicated: func() bool { return b.state.Logging() }, Leading: func() bool { return b.state.Leading() },
		Consumes: func(group, topic string) bool { return len(b.offsets.Offsets(group, topic)) > 0 },
		Changed: func() {
			b.consume.WakeRevoked()
			b.receive.WakeRevoked()
		},
	})
}
