package serve

import (
	"context"
	"errors"
	"log/slog"

	"github.com/spf13/cobra"

	"skylark/broker"
	"skylark/config"
	"skylark/controller"
)

func newController() *cobra.Command {
	f := newServer("controller", "Run a controller, which elects masters (also as mqcontroller)", runController)
	f.set.Bool("recover-alone", false, "after a majority is lost, turn this stopped member into a one-member group "+
		"that keeps its stored decisions, and exit")
	return f.cmd
}

// runController serves as one controller of a group. It ends with an error when its disk fails, so that whoever watches
// the process starts it anew.
func runController(f *flags, settings *config.File, log *slog.Logger) error {
	set := config.NewControllerSet()
	if done, err := f.load(set, settings, log); err != nil || done {
		return err
	}
	if alone, _ := f.set.GetBool("recover-alone"); alone {
		c, err := controller.New(controller.Options{Config: set, Log: log})
		if err != nil {
			return err
		}
		return errors.Join(c.RecoverAlone(), stopNow(c.Close))
	}
	end, err := f.startProcess(set, log, 0)
	if err != nil {
		return err
	}
	defer end()
	c, err := startController(set, f.file, log)
	if err != nil {
		return err
	}
	f.monitor.attach(nil, c)
	return f.serve(log, c.Failed(), func(ctx context.Context) error { return errors.Join(c.Err(), c.Close(ctx)) })
}

func startController(set *config.Set, file string, log *slog.Logger) (*controller.Controller, error) {
	c, err := controller.New(controller.Options{Config: set, ConfigFile: file, NewEngine: newEngine(set, log), Log: log})
	if err != nil {
		return nil, err
	}
	if err := c.Start(); err != nil {
		return nil, errors.Join(err, stopNow(c.Close))
	}
	return c, nil
}

// stopNow gives stop the time of a clean stop.
func stopNow(stop func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return stop(ctx)
}

// serveWithController serves a started broker, together with its controller if it is a member of a DLedger group.
func (f *flags) serveWithController(set *config.Set, log *slog.Logger, b *broker.Broker) error {
	embedded := set.EmbeddedController()
	if embedded == nil {
		f.monitor.attach(b.NameServers, b)
		return f.serve(log, nil, b.Close)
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
	return f.serve(log, c.Failed(), stop)
}
