package serve

import (
	"context"
	"errors"
	"log/slog"

	"skylark/broker"
	"skylark/config"
	"skylark/controller"
)

// serveWithController serves a started broker, together with its controller if it is a member of a DLedger group.
func (f *flags) serveWithController(set *config.Set, log *slog.Logger, b *broker.Broker) error {
	embedded := set.EmbeddedController()
	if embedded == nil {
		f.monitor.attach(b.NameServers, b)
		return f.serve(log, b.Close)
	}
	c, err := controller.New(controller.Options{Config: embedded, Log: log, Embedded: true})
	if err != nil {
		return errors.Join(err, stopNow(b.Close))
	}
	// The controller stops last, so that it helps to elect the broker's successor.
	stop := func(ctx context.Context) error { return errors.Join(c.Err(), b.Close(ctx), c.Close(ctx)) }
	if err := c.Start(); err != nil {
		return errors.Join(err, stopNow(stop))
	}
	f.monitor.attach(b.NameServers, b, c)
	return f.serveUntil(log, c.Failed(), stop)
}
