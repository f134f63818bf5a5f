package ballot

import "skylark/codec"

const contactEpoch, contactLost = "contactEpoch", "contactLost"

// Contact is the part of a heartbeat that says whether a master and its slaves reach each other.
type Contact struct {
	// Epoch is the master epoch that the report is about. 0 means that the replica makes no report.
	Epoch int32
	// Lost means, from a slave, that it cannot reach the master, and from a master, that too few slaves copy its log.
	Lost bool
}

// AddTo adds the report to a heartbeat.
func (c Contact) AddTo(cmd *codec.Command) {
	if c.Epoch > 0 {
		cmd.SetInt(contactEpoch, int64(c.Epoch))
		cmd.SetBool(contactLost, c.Lost)
	}
}

// ReadContact returns the report in a heartbeat.
func ReadContact(cmd *codec.Command) Contact {
	return Contact{Epoch: Int(cmd, contactEpoch), Lost: cmd.Get(contactLost) == "true"}
}
