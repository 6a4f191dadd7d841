// Package netdevice describes the network interface that a worker uses, and finds a faster one.
//
// Speeds come from the kernel, and only those of hardware count: a virtual interface reports one that says nothing of the wire.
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
	Mbit      int // of its hardware; 0 if that is unknown
}

// All lists those of this machine.
func All() (devices []Device) {
	interfaces, _ := net.Interfaces() // then none is described
	for _, i := range interfaces {
		const up = net.FlagUp | net.FlagRunning
		d := Device{Name: i.Name, Mbit: speed(os.DirFS("/sys/class/net"), i.Name, mostLayers)}
		addresses, _ := i.Addrs() // then it is left out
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

// NameOf returns the interface that has an address, or is empty.
func NameOf(address netip.Addr) string {
	interfaces, _ := net.Interfaces() // then none has it
	for _, i := range interfaces {
		addresses, _ := i.Addrs() // likewise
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
func speed(sys fs.FS, name string, layers int) (mbit int) {
	has := func(entry string) bool {
		_, err := fs.Stat(sys, path.Join(name, entry))
		return err == nil
	}
	if !has("device") && layers > 0 {
		entries, _ := fs.ReadDir(sys, name) // then nothing is below it
		for _, e := range entries {
			if lower, found := strings.CutPrefix(e.Name(), "lower_"); found {
				mbit = max(mbit, speed(sys, lower, layers-1))
			}
		}
	}
	if has("device") || has("bonding") && mbit > 0 {
		text, _ := fs.ReadFile(sys, path.Join(name, "speed")) // a driver may not know it
		mbit, _ = strconv.Atoi(strings.TrimSpace(string(text)))
	}
	return max(0, mbit)
}

// Describe names the device that has an address, and advises a faster one. Either is empty if there is none. No device counts as faster
// than one whose speed is unknown.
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

// Source is the address of this machine from which packets to another go out, or the zero address. It sends nothing.
func Source(address string) netip.Addr {
	c, err := net.Dial("udp", address)
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
