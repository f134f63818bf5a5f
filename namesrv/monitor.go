package namesrv

import (
	"errors"
	"time"

	"skylark/config"
)

// Ready returns why a started name server gives no routes, or nil.
func (ns *NameServer) Ready() error {
	if ns.awaitsBrokers(ns.settings()) {
		return errors.New("the name server waits for brokers to register (waitSecondsForService)")
	}
	return nil
}

func (ns *NameServer) awaitsBrokers(cfg *config.NamesrvConfig) bool {
	return cfg.NeedWaitForService && ns.o.Clock.Now().Sub(ns.started) < time.Duration(cfg.WaitSecondsForService)*time.Second
}
