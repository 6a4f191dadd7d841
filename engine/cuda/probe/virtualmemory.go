package probe

// LacksVirtualMemory reports whether a GPU here has no virtual memory management, as virtual GPUs can. It is false without a driver.
func LacksVirtualMemory() bool {
	l, err := open(driverName)
	if err != nil {
		return false
	}
	var d driver
	err = l.bind(map[string]any{"cuInit": &d.init, "cuDeviceGetCount": &d.count, "cuDeviceGet": &d.get, "cuDeviceGetAttribute": &d.attribute})
	var n int32
	if err != nil || d.init(0) != 0 || d.count(&n) != 0 {
		return false
	}
	for i := range n {
		var device, has int32
		if d.get(&device, i) == 0 && d.attribute(&has, virtualMemory, device) == 0 && has == 0 {
			return true
		}
	}
	return false
}
