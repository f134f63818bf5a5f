// Package msgprop keeps the properties of a message within the limit of a record while the broker adds its own.
package msgprop
