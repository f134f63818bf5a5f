// Package index keeps the IndexFiles, which find records by key. It follows the log in the background.
package index
