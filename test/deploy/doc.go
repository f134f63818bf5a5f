// Package deploy tests the files in deploy/ with the programs that read them. It needs the tag interop.
package deploy
