package broker

import (
	"fmt"

	"skylark/internal/shared/dledger"
)

// ErrDLedger refuses a store in DLedger's format, which `skylark store import` converts.
var ErrDLedger = dledger.ErrNotImported

// checkDLedger refuses a DLedger store, and a member of a DLedger group that would wait for its controller in vain.
func checkDLedger(o *Options) error {
	if err := dledger.Check(o.FS, o.Config); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	if sc := o.Config.Store(); sc.EnableDLegerCommitLog && !o.EmbeddedController {
		return fmt.Errorf("broker: enableDLegerCommitLog=true: member %s of %s needs the controller that `skylark broker` runs",
			sc.DLegerSelfId, sc.DLegerGroup)
	}
	return nil
}
