package kube

import (
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Volume is a PersistentVolumeClaim, and where pods mount it.
type Volume struct {
	Claim, Path     string
	OneNode, OnePod bool // only one node, or only one pod, can mount the claim at a time
}

var volumeForm = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]*):(/[^:]+)$`)

// Mount adds a volume that is written CLAIM:PATH.
func (p *Pods) Mount(text string) error {
	m := volumeForm.FindStringSubmatch(text)
	if m == nil {
		return errors.New("write the name of a PersistentVolumeClaim and an absolute path, like datasets:/data")
	}
	v := Volume{Claim: m[1], Path: path.Clean(m[2])}
	// A volume must not hide the container's system folders, nor overlap another volume.
	if slices.ContainsFunc([]string{"/tmp", "/etc", "/usr", "/bin", "/lib"}, v.Holds) || v.Path == "/" ||
		slices.ContainsFunc(p.Volumes, func(o Volume) bool { return o.Claim == v.Claim || o.Holds(v.Path) || v.Holds(o.Path) }) {
		return errors.New("each claim is mounted once, in a folder of its own, such as /data")
	}
	p.Volumes = append(p.Volumes, v)
	return nil
}

// Holds reports whether a path is on the volume.
func (v Volume) Holds(file string) bool { return strings.HasPrefix(path.Clean(file)+"/", v.Path+"/") }

// Mounted reports whether a path is on one of the volumes.
func (p *Pods) Mounted(file string) bool { return p.volumeOf(file) != nil }

// volumeOf returns the volume that a path is on, or nil.
func (p *Pods) volumeOf(file string) *Volume {
	for i := range p.Volumes {
		if p.Volumes[i].Holds(file) {
			return &p.Volumes[i]
		}
	}
	return nil
}
