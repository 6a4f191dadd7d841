// Package netdevice describes the network interface that a worker uses, and finds a faster one.
//
// Speeds come from the kernel, and only the speeds of hardware count: the speed of a virtual interface says nothing about the wire.
package netdevice

import (
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Device is a network interface that is up, and has an address at which other machines can reach it.
type Device struct {
	Name      string
	Addresses []netip.Addr
	Mbit      int // speed of the hardware in Mbit/s; 0 if it is unknown
}

// All lists the devices of this machine.
func All() (devices []Device) {
	interfaces, _ := net.Interfaces() // after an error, no device is listed
	for _, i := range interfaces {
		const up = net.FlagUp | net.FlagRunning
		d := Device{Name: i.Name, Mbit: speed(os.DirFS("/sys/class/net"), i.Name, mostLayers)}
		addresses, _ := i.Addrs() // after an error, the interface is left out
		for _, a := range addresses {
			prefix, err := netip.ParsePrefix(a.String())
			if err == nil && prefix.Addr().IsGlobalUnicast() {
				d.Addresses = append(d.Addresses, prefix.Addr())
			}
		}
		if i.Flags&up == up && len(d.Addresses) > 0 {
			devices = append(devices, d)
		}
	}
	return devices
}

// NameOf returns the name of the interface that has an address, or "".
func NameOf(address netip.Addr) string {
	interfaces, _ := net.Interfaces() // after an error, no interface is found
	for _, i := range interfaces {
		addresses, _ := i.Addrs() // after an error, the interface is skipped
		for _, a := range addresses {
			prefix, err := netip.ParsePrefix(a.String())
			if err == nil && prefix.Addr() == address {
				return i.Name
			}
		}
	}
	return ""
}

// IsOwn reports whether packets to an address stay on this machine.
func IsOwn(ip net.IP) bool {
	address, valid := netip.AddrFromSlice(ip)
	return valid && (address.IsLoopback() || NameOf(address.Unmap()) != "")
}

// mostLayers bounds a stack of interfaces, such as a bridge on a VLAN on a bond.
const mostLayers = 4

// speed returns the Mbit/s of a physical interface or a bond, or of the fastest one below a VLAN or a bridge.
// sys is /sys/class/net. There, a physical interface has the entry "device", a bond has "bonding", and a stacked interface has
// an entry "lower_NAME" for each one below it. layers bounds the recursion.
func speed(sys fs.FS, name string, layers int) (mbit int) {
	has := func(entry string) bool {
		_, err := fs.Stat(sys, path.Join(name, entry))
		return err == nil
	}
	if !has("device") && layers > 0 {
		entries, _ := fs.ReadDir(sys, name) // after an error, no lower interface is found
		for _, e := range entries {
			if lower, found := strings.CutPrefix(e.Name(), "lower_"); found {
				mbit = max(mbit, speed(sys, lower, layers-1))
			}
		}
	}
	// A bond's own speed is trusted only if there is hardware of a known speed below it.
	if has("device") || has("bonding") && mbit > 0 {
		text, _ := fs.ReadFile(sys, path.Join(name, "speed")) // a driver may not know the speed
		mbit, _ = strconv.Atoi(strings.TrimSpace(string(text)))
	}
	return max(0, mbit)
}

// Describe returns a sentence that names the device with the address own, and advice if another device is faster. Either is empty if
// there is no such device. If the device's speed is unknown, no other counts as faster.
func Describe(devices []Device, own netip.Addr) (used, advice string) {
	var current, fastest Device
	for _, d := range devices {
		for _, a := range d.Addresses {
			if a == own {
				current = d
			}
		}
		if d.Mbit > fastest.Mbit {
			fastest = d
		}
	}
	if current.Name == "" {
		return "", ""
	}
	used = fmt.Sprintf("gradients between machines take %s (%v)", current.Name, own)
	if current.Mbit == 0 {
		return used, ""
	}
	used += " at " + gbit(current.Mbit)
	if fastest.Mbit > current.Mbit {
		advice = fmt.Sprintf("gradients take %s at %s, although %s is up at %s; if all machines reach each other there, add --address %s",
			current.Name, gbit(current.Mbit), fastest.Name, gbit(fastest.Mbit), usertext.Quote(fastest.Name))
	}
	return used, advice
}

func gbit(mbit int) string { return fmt.Sprintf("%g Gbit/s", float64(mbit)/1000) }

// Source returns the local address from which packets to address (host:port) would go out, or the zero address. It sends nothing.
func Source(address string) netip.Addr {
	c, err := net.Dial("udp", address)
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
