package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// appendResult adds a line of JSON to a file. Parts that measure one system at a time collect their results this way.
func appendResult[T any](file string, result T) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(result), f.Close())
}

// readResults returns what appendResult has collected, which must be at least one result.
func readResults[T any](file string) (results []T, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(text) {
		var result T
		if err := json.Unmarshal(line, &result); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		results = append(results, result)
	}
	if len(results) == 0 {
		return nil, fmt.Errorf("%s has no result", file)
	}
	return results, nil
}
