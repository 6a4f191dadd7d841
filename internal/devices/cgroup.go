package devices

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// hierarchy is a tree of control groups that can limit memory.
type hierarchy struct {
	controller string // name in /proc/self/cgroup; empty in version 2
	limitFile  string
	mount      string // mount point, relative to the root of the file system
	top        string // the control group that is mounted at mount
}

// memoryLimit returns the lowest memory limit, in bytes, of this process's control group and its ancestors, or 0 if there is none.
// A container sees its own group at the top of the hierarchy. Slurm and systemd set their limits further down.
func memoryLimit(root fs.FS) (lowest uint64) {
	for _, h := range hierarchies(root) {
		for group := h.ownGroup(root); ; group = path.Dir(group) {
			text, _ := fs.ReadFile(root, path.Join(h.mount, group, h.limitFile)) // not every group has a limit
			limit := number(string(text))
			if limit > 0 && (lowest == 0 || limit < lowest) {
				lowest = limit
			}
			if group == "/" {
				break
			}
		}
	}
	return lowest
}

// hierarchies returns the cgroup hierarchies of versions 2 and 1 at their usual mount points, and those in /proc/self/mountinfo.
func hierarchies(root fs.FS) []hierarchy {
	v2 := hierarchy{limitFile: "memory.max", mount: "sys/fs/cgroup", top: "/"}
	v1 := hierarchy{controller: "memory", limitFile: "memory.limit_in_bytes", mount: "sys/fs/cgroup/memory", top: "/"}
	all := []hierarchy{v2, v1}
	text, _ := fs.ReadFile(root, "proc/self/mountinfo")
	for line := range strings.Lines(string(text)) {
		// This line mounts the group /docker/abc of version 1:
		//
		//	35 25 0:30 /docker/abc /sys/fs/cgroup/memory rw,nosuid - cgroup cgroup rw,memory
		before, after, _ := strings.Cut(line, " - ")
		place, system := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(system) < 3 {
			continue
		}
		mountedGroup, mountPoint := place[3], place[4]
		fsType, options := system[0], system[2]
		var h hierarchy
		switch {
		case fsType == "cgroup2":
			h = v2
		case fsType == "cgroup" && slices.Contains(strings.Split(options, ","), v1.controller):
			h = v1
		default:
			continue
		}
		h.top = mountedGroup
		h.mount = strings.TrimPrefix(mountPoint, "/")
		// A hierarchy that is mounted at a known place replaces the entry for that place, whose top was only assumed.
		at := slices.IndexFunc(all, func(other hierarchy) bool { return other.mount == h.mount && other.controller == h.controller })
		if at < 0 {
			all = append(all, h)
		} else {
			all[at] = h
		}
	}
	return all
}

// ownGroup returns this process's group as a clean absolute path from the hierarchy's mount. It is "/" if the group lies elsewhere.
func (h hierarchy) ownGroup(root fs.FS) string {
	text, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		// A line is ID:controllers:path. In version 2 the controllers are empty, and so match the empty h.controller.
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(fields) < 3 || !slices.Contains(strings.Split(fields[1], ","), h.controller) {
			continue
		}
		// Both paths get a final slash, so that the top /a is a prefix of /a and /a/b, but not of /ab. A group outside the process's
		// cgroup namespace begins with "..".
		below, inside := strings.CutPrefix(fields[2]+"/", strings.TrimSuffix(h.top, "/")+"/")
		if inside && !strings.HasPrefix(below, "../") {
			return path.Clean("/" + below)
		}
	}
	return "/"
}
