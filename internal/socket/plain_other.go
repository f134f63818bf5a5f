//go:build !linux

package socket

import "net"

func newPlain(conn net.Conn) plain { return netSocket{conn} }
