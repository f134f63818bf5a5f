//go:build !linux

package ha

import "errors"

const haveRawCalls = false

func rawRead(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }

func rawWrite(uintptr, []byte) int { return 0 }
