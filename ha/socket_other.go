//go:build !linux

package ha

import "net"

func newSocket(conn net.Conn) socket { return netSocket{conn} }
