// Package mirror tests mirrors between two sites, on whole brokers.
package mirror
