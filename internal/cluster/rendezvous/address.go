package rendezvous

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/machine/netdevice"
)

// AddressUsage explains --address.
const AddressUsage = "network interface, IP address or host name at which other tasks reach this node (default: the address of its host name)"

// Address is the IP address at which the other tasks reach this one: that of an interface or a host that is named, or else that of this
// host's name. Many systems resolve their own name to the loopback; then it is the first address of an interface.
func (j Job) Address(ctx context.Context, name string) (netip.Addr, error) {
	if name == "" && j.OneNode {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	own, err := addresses(net.InterfaceAddrs())
	if err != nil {
		return netip.Addr{}, fmt.Errorf("the addresses of this node: %w", err)
	}
	var found []netip.Addr
	if device, err := net.InterfaceByName(name); err == nil {
		found, _ = addresses(device.Addrs()) // none is reported below
	} else if name != "" {
		found = resolve(ctx, name)
	} else {
		host, _ := os.Hostname()
		found = slices.Concat(slices.DeleteFunc(slices.Concat(resolve(ctx, host), own), netip.Addr.IsLoopback), own)
	}
	for _, a := range found {
		if slices.Contains(own, a) {
			return a, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("--address %q is neither an interface nor an address of this node, which has %v", name, own)
}

// Interface is the network interface that a value of --address means. It is empty if the value is, or if Job.Address refuses it.
func Interface(ctx context.Context, name string) string {
	if name == "" {
		return ""
	}
	address, err := Job{}.Address(ctx, name)
	if err != nil {
		return ""
	}
	if _, err := net.InterfaceByName(name); err == nil { // several may have its address
		return name
	}
	return netdevice.NameOf(address)
}

func resolve(ctx context.Context, host string) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // an unknown name has none
	for i := range found {
		found[i] = found[i].Unmap()
	}
	return found
}

// addresses leaves out those that are valid on one link only.
func addresses(all []net.Addr, err error) (usable []netip.Addr, _ error) {
	for _, a := range all {
		if p, invalid := netip.ParsePrefix(a.String()); invalid == nil && !p.Addr().IsLinkLocalUnicast() {
			usable = append(usable, p.Addr())
		}
	}
	return usable, err
}
