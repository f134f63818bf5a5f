// Package tablefile helps to load the files of the broker's state tables.
package tablefile

import (
	"errors"
	"log/slog"

	"skylark/internal/persist"
)

// Load calls load. If the file and its backup are both damaged, it logs that and leaves the table empty; load has set
// both files aside.
func Load(log *slog.Logger, table string, load func() error) error {
	err := load()
	if errors.Is(err, persist.ErrDamaged) {
		log.Error("TABLE IS EMPTY: its file and backup are damaged", "table", table, "error", err)
		return nil
	}
	return err
}
