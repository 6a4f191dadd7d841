package netdevice

import (
	"net/netip"
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func TestOnlyHardwareHasASpeed(t *testing.T) {
	sys := fstest.MapFS{}
	for name, text := range map[string]string{
		"eth0/device": "", "eth0/speed": "25000\n", "virtio/device": "", "virtio/speed": "-1\n", "ib9/speed": "10000\n",
		"bond0/bonding": "", "bond0/speed": "50000\n", "bond0/lower_eth0": "", "vlan/lower_bond0": "", "vlan/speed": "1\n",
		"bridge/lower_ib9": "", "bridge/speed": "10000\n", "circle/lower_circle": "",
	} {
		sys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	for name, want := range map[string]int{"eth0": 25000, "virtio": 0, "ib9": 0, "bond0": 50000, "vlan": 50000, "bridge": 0, "circle": 0, "missing": 0} {
		require.Equal(t, want, speed(sys, name, mostLayers), name)
	}
}

func TestAFasterDeviceIsAdvised(t *testing.T) {
	at := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, last}) }
	devices := []Device{{"eth0", []netip.Addr{at(1)}, 2500}, {"fabric", []netip.Addr{at(2)}, 100000}, {"veth", []netip.Addr{at(3)}, 0}}
	used, advice := Describe(devices, at(1))
	require.Equal(t, "gradients between machines take eth0 (192.0.2.1) at 2.5 Gbit/s", used)
	require.Contains(t, advice, "fabric is up at 100 Gbit/s; if all machines reach each other there, add --address fabric")
	for _, own := range []netip.Addr{at(2), at(3)} {
		used, advice = Describe(devices, own)
		require.NotEmpty(t, used)
		require.Empty(t, advice)
	}
	used, _ = Describe(devices, Source("127.0.0.1:9"))
	require.Empty(t, used, "the loopback")
}
