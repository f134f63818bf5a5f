package base

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
)

// Flag is a reason not to read or not to write (Java RunningFlags; same bits).
type Flag uint32

const (
	flagNotReadable      Flag = 1 << iota
	FlagNotWritable           // a flush failed: nobody knows what is on the disk
	FlagLogicsQueueError      // a ConsumeQueue could not be written
	FlagIndexFileError
	FlagDiskFull
	FlagFenced // the master's lease has ended, so another may have taken over
	FlagLogicDiskFull
	FlagClosed // ours: the store is not started or already closed
	FlagSlave  // ours: the log is a copy of a master's
	FlagPaused // ours: puts wait for a hand-over (PausePuts)
	// FlagQueueFlushError is ours. Unlike FlagLogicsQueueError it stays up, since no later write shows what is on the disk.
	FlagQueueFlushError
)

// FlagsThatStopWrites are those with which a put is refused.
const FlagsThatStopWrites = FlagNotWritable | FlagLogicsQueueError | FlagIndexFileError | FlagDiskFull | FlagFenced |
	FlagLogicDiskFull | FlagClosed | FlagSlave | FlagPaused | FlagQueueFlushError

const (
	// FlagsOfFullDisk say that a disk is above its limit.
	FlagsOfFullDisk = FlagDiskFull | FlagLogicDiskFull
	// FlagsThatStopOnlyProducers include a failed index, which may lack room for its next file and catches up later.
	FlagsThatStopOnlyProducers = FlagsOfFullDisk | FlagIndexFileError
	// FlagsUnderLock are those that a put under way meets as well.
	FlagsUnderLock = FlagClosed | FlagPaused | FlagNotWritable
	// FlagsThatStopCopies are those with which a slave takes no more of its master's log: a pause holds up no copying.
	FlagsThatStopCopies = FlagsThatStopWrites &^ FlagsThatStopOnlyProducers &^ (FlagSlave | FlagPaused)
	// FlagsThatStopFlushes are those with which nothing gets durable any more. They stay up.
	FlagsThatStopFlushes = FlagNotWritable | FlagClosed
)

var flagTexts = []struct {
	flag Flag
	text string
	err  error
}{
	{FlagClosed, "the store is not running", ErrClosed},
	{FlagNotWritable, "a write to the disk failed", nil},
	{FlagLogicsQueueError, "a ConsumeQueue could not be written", nil},
	{FlagQueueFlushError, "a ConsumeQueue could not be flushed", nil},
	{FlagIndexFileError, "an IndexFile could not be written", nil},
	{FlagDiskFull, "the disk of the CommitLog is too full", ErrDiskFull},
	{FlagLogicDiskFull, "the disk of the ConsumeQueues is too full", ErrDiskFull},
	{FlagFenced, "the master's lease has ended", nil},
	{FlagSlave, "the broker is a slave", ErrNotMaster},
	{FlagPaused, "puts are paused", ErrNotMaster},
}

// Flags tells whether the store takes messages. The hot path reads one word.
type Flags struct {
	bits atomic.Uint32

	mu     sync.Mutex
	reason map[Flag]error // why a flag was set
}

// Set raises a flag; changed is false when it was raised before (the first reason stays).
func (f *Flags) Set(flag Flag, why error) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if Flag(f.bits.Load())&flag != 0 {
		return false
	}
	if f.reason == nil {
		f.reason = make(map[Flag]error)
	}
	f.reason[flag] = why
	f.bits.Or(uint32(flag))
	return true
}

// Clear lowers a flag.
func (f *Flags) Clear(flag Flag) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if Flag(f.bits.Load())&flag == 0 {
		return false
	}
	delete(f.reason, flag)
	f.bits.And(^uint32(flag))
	return true
}

func (f *Flags) Has(flag Flag) bool { return Flag(f.bits.Load())&flag != 0 }

// Refusal tells why what the flags of stops hold up is refused: ErrNotWritable with a reason for each of them that is up,
// nil if none is. Answer and reasons are of one moment. The hot path reads one word.
func (f *Flags) Refusal(stops Flag) error {
	if !f.Has(stops) {
		return nil
	}
	return f.reasons(stops)
}

// reasons is refusal where a flag was seen, which may be down again.
func (f *Flags) reasons(stops Flag) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	bits := Flag(f.bits.Load()) & stops
	if bits == 0 {
		return nil
	}
	var texts []string
	causes := []error{ErrNotWritable}
	for _, ft := range flagTexts {
		if bits&ft.flag == 0 {
			continue
		}
		text := ft.text
		if why := f.reason[ft.flag]; why != nil {
			text += ": " + why.Error()
			causes = append(causes, why)
		}
		if ft.err != nil {
			causes = append(causes, ft.err)
		}
		texts = append(texts, text)
	}
	return &notWritableError{text: strings.Join(texts, "; "), causes: causes}
}

// notWritableError prints each reason once and is all of them to errors.Is.
type notWritableError struct {
	text   string
	causes []error
}

// Error implements error.
func (e *notWritableError) Error() string { return fmt.Sprintf("%v: %s", ErrNotWritable, e.text) }

// Unwrap gives the causes to errors.Is.
func (e *notWritableError) Unwrap() []error { return e.causes }
