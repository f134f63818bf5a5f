package ballot

import (
	"strconv"

	"skylark/codec"
)

const lacksBefore = "lacksBefore"

// Completeness is the part of a heartbeat that says whether a replica has all that lies before its log.
type Completeness struct {
	Lacks    bool
	LogStart int64 // only with Lacks
}

// AddTo adds the report to a heartbeat.
func (c Completeness) AddTo(cmd *codec.Command) {
	if c.Lacks {
		cmd.SetInt(lacksBefore, c.LogStart)
	}
}

// ReadCompleteness returns the report in a heartbeat. A broker that makes none counts as complete.
func ReadCompleteness(cmd *codec.Command) Completeness {
	start, err := strconv.ParseInt(cmd.Get(lacksBefore), 10, 64)
	return Completeness{Lacks: err == nil, LogStart: start}
}
