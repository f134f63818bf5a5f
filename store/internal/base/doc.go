// Package base has what all parts of the store share: settings, errors, the flags that stop writes, and ranges.
package base
