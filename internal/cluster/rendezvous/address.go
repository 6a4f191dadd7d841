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

// Address returns the IP address at which the other tasks reach this one. name is an interface, an IP address or a host name; if it
// is empty, this host's name is used. Many systems resolve their own name to the loopback, and then the first address of an
// interface is used.
func (j Job) Address(ctx context.Context, name string) (netip.Addr, error) {
	if name == "" && j.OneNode {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	nodeAddresses, err := addresses(net.InterfaceAddrs())
	if err != nil {
		return netip.Addr{}, fmt.Errorf("the addresses of this node: %w", err)
	}
	var candidates []netip.Addr
	if device, err := net.InterfaceByName(name); err == nil {
		candidates, _ = addresses(device.Addrs()) // a lack of addresses is reported below
	} else if name != "" {
		candidates = resolve(ctx, name)
	} else {
		candidates = defaultCandidates(ctx, nodeAddresses)
	}
	for _, a := range candidates {
		if slices.Contains(nodeAddresses, a) {
			return a, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("--address %q is neither an interface nor an address of this node, which has %v", name, nodeAddresses)
}

// defaultCandidates returns the addresses to try without --address, in the order of preference: those of the host name, then those of
// the interfaces, and the loopback only as a last resort.
func defaultCandidates(ctx context.Context, nodeAddresses []netip.Addr) []netip.Addr {
	host, _ := os.Hostname()
	withoutLoopback := slices.DeleteFunc(slices.Concat(resolve(ctx, host), nodeAddresses), netip.Addr.IsLoopback)
	return slices.Concat(withoutLoopback, nodeAddresses)
}

// Interface returns the network interface that a value of --address means, or "" if the value is empty or Job.Address rejects it.
func Interface(ctx context.Context, name string) string {
	if name == "" {
		return ""
	}
	address, err := Job{}.Address(ctx, name)
	if err != nil {
		return ""
	}
	if _, err := net.InterfaceByName(name); err == nil { // several interfaces may have the same address
		return name
	}
	return netdevice.NameOf(address)
}

// resolve returns the addresses of a host name. An IP address resolves to itself.
func resolve(ctx context.Context, host string) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // an unknown name has no addresses
	for i := range found {
		found[i] = found[i].Unmap()
	}
	return found
}

// addresses converts interface addresses to IP addresses, and leaves out link-local ones. It passes err through, so that it can
// take both results of the call that lists them.
func addresses(all []net.Addr, err error) (usable []netip.Addr, _ error) {
	for _, a := range all {
		if p, invalid := netip.ParsePrefix(a.String()); invalid == nil && !p.Addr().IsLinkLocalUnicast() {
			usable = append(usable, p.Addr())
		}
	}
	return usable, err
}
