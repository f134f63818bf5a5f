package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"skylark/internal/networks"
)

// checkNetworkAddrs looks at a broker's networkAddrs and masterAddrs.
func checkNetworkAddrs(sn snapshot, rep *report) {
	own := pick[OwnConfig](sn)
	addrs, err := networks.Parse(own.NetworkAddrs, checkDialable)
	if err != nil {
		rep.add("networkAddrs", own.NetworkAddrs, err)
		return
	}
	if addrs[networks.Default] != "" {
		rep.add("networkAddrs", own.NetworkAddrs, "the address in the network default is brokerIP1 or advertiseAddr")
	}
	masters, err := networks.Parse(own.MasterAddrs, checkDialable)
	if err != nil {
		rep.add("masterAddrs", own.MasterAddrs, err)
	}
	for _, name := range slices.Sorted(maps.Keys(masters)) {
		if name != networks.Default && addrs[name] == "" {
			rep.add("masterAddrs", own.MasterAddrs, "want the network default or one of networkAddrs, which lacks "+name)
		} else if masters[name] == addrs[name] {
			rep.add("masterAddrs", own.MasterAddrs, "network "+name+": want an address other than this replica's own")
		}
	}
}

func checkDialable(addr string) error {
	if ip, err := netip.ParseAddrPort(addr); err == nil && ip.Addr().IsUnspecified() {
		return fmt.Errorf("%q is no address that a client can dial", addr)
	}
	return CheckAddr(addr)
}

// checkNamesrv adds networkPorts to what all servers have.
func checkNamesrv(sn snapshot, rep *report) {
	checkServer(sn, rep)
	list, taken := pick[OwnConfig](sn).NetworkPorts, []int{pick[NettyServerConfig](sn).ListenPort}
	ports, err := networks.Parse(list, func(value string) error {
		port, err := strconv.Atoi(value)
		if err != nil || port < 1 || port > 65535 {
			return fmt.Errorf("%q is no port from 1 to 65535", value)
		}
		if slices.Contains(taken, port) {
			return fmt.Errorf("port %d is listenPort or that of another network", port)
		}
		taken = append(taken, port)
		return nil
	})
	if err != nil {
		rep.add("networkPorts", list, err)
	} else if ports[networks.Default] != "" {
		rep.add("networkPorts", list, "the port of the network default is listenPort")
	}
}
