package bench

// AnonymousMemory is the resident memory of a process without its mapped files, in bytes.
func AnonymousMemory(pid int) (int64, error) {
	anon, _, err := processMemory(pid)
	return anon, err
}
