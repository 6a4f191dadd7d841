package kube

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// If a pod has an fsGroup, Kubernetes changes the group and the mode of every file on its writable volumes. Pods therefore get an fsGroup
// only if that cannot touch other people's files. Otherwise they write as the default user, or as the owner of the output folder.

// User is the user and the group of a process or a file.
type User struct{ UID, GID int }

// imageUser is the user ID and the group ID of metrix's container images, and so of the pods' default user.
const imageUser = 65532

// Permissions say who may write to a folder on a volume.
type Permissions struct {
	Folder string // the folder in question, or its nearest parent that exists
	Owner  User
	Mode   fs.FileMode
	Empty  bool // the whole volume has no files
	Given  bool // an fsGroup of the default user has been applied to the volume before, and would change nothing now
}

// Permissions looks at a folder on the volume, which must be mounted in this process.
func (v Volume) Permissions(folder string) (p Permissions, err error) {
	root, err := os.Stat(v.Path)
	if err != nil {
		return p, err
	}
	const fsGroupBits = fs.ModeSetgid | 0o770 // what the kubelet compares for OnRootMismatch
	p.Given = ownerOf(root).GID == imageUser && root.Mode()&fsGroupBits == fsGroupBits
	entries, err := os.ReadDir(v.Path)
	p.Empty = err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" })
	// This climbs to the nearest folder that exists and can be looked at.
	for p.Folder = filepath.Clean(folder); v.Holds(p.Folder); p.Folder = filepath.Dir(p.Folder) {
		info, err := os.Stat(p.Folder)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			continue
		}
		if err != nil {
			return p, err
		}
		p.Owner, p.Mode = ownerOf(info), info.Mode().Perm()
		return p, nil
	}
	return p, fmt.Errorf("%s is not on the volume at %s", folder, v.Path)
}

func ownerOf(info fs.FileInfo) User {
	stat := info.Sys().(*syscall.Stat_t)
	return User{int(stat.Uid), int(stat.Gid)}
}

// allows reports whether a user may create files in the folder.
func (p Permissions) allows(u User) bool {
	bits := p.Mode // The three bits of the owner, the group or the others, whichever apply, are shifted to the end.
	switch {
	case u.UID == p.Owner.UID:
		bits >>= 6
	case u.GID == p.Owner.GID:
		bits >>= 3
	}
	const writeAndEnter = 0o3
	return bits&writeAndEnter == writeAndEnter
}

// writeTo decides how pods get to write to the output folder, and sets AllowsFSGroup and Owner accordingly.
func (p *Pods) writeTo(out Permissions) error {
	mayWrite, ownedByRoot := out.allows(p.User()), out.Owner.UID == 0
	// An fsGroup is allowed if it has been applied before, or if the volume is empty and root's, and pods could not write otherwise.
	p.AllowsFSGroup = out.Given || out.Empty && ownedByRoot && !mayWrite
	// The pods keep their identity if the user has chosen it, if they may write already, or if an fsGroup gives them the empty volume.
	if !p.choosesUser() || mayWrite || out.Empty && p.AllowsFSGroup {
		return nil
	}
	// Otherwise they become the folder's owner, who must not be root and must be allowed to write.
	if ownedByRoot || !out.allows(out.Owner) {
		return fmt.Errorf("pods cannot write to %s, which has the owner %d:%d and the mode %v, and metrix does not change that; choose a folder that "+
			"another user than root may write to, or name a user in a --patch: {spec: {securityContext: {runAsUser: UID, runAsGroup: GID}}}",
			out.Folder, out.Owner.UID, out.Owner.GID, out.Mode)
	}
	p.Owner = &out.Owner
	p.AllowsFSGroup = false
	p.Events.Noticef("the pods run as user %d and group %d, who own %s.", out.Owner.UID, out.Owner.GID, out.Folder)
	return nil
}

// readFrom decides as which user a pod reads a folder. It never fails; it has the signature of writeTo because Pods.visitAsOwner takes either.
func (p *Pods) readFrom(folder Permissions) error {
	// The pod takes the owner's identity only if others may not read and enter the folder.
	const readAndEnter = 0o005
	isPublic := folder.Mode&readAndEnter == readAndEnter
	if p.choosesUser() && folder.Owner.UID != 0 && folder.Owner.UID != imageUser && !isPublic {
		p.Owner = &folder.Owner
		p.Events.Noticef("the pod runs as user %d and group %d, who own %s.", folder.Owner.UID, folder.Owner.GID, folder.Folder)
	}
	return nil
}

// choosesUser reports whether the flags leave it to metrix how pods get to write. They do not if AnyUser is set, or if
// --patch names a user or a group.
func (p *Pods) choosesUser() bool {
	security, _ := p.Patch.Spec["securityContext"].(fields)
	set := func(key string) bool { return security[key] != nil }
	return !p.AnyUser && !slices.ContainsFunc([]string{"runAsUser", "runAsGroup", "fsGroup", "supplementalGroups"}, set)
}

// User is who the pods run as.
func (p *Pods) User() User {
	if p.Owner != nil {
		return *p.Owner
	}
	return User{imageUser, imageUser}
}

// HasFSGroup reports whether the pods get an fsGroup. Without volumes it can do no harm. With volumes, they get one only if their
// output is on a volume that allows it.
func (j *Job) HasFSGroup() bool {
	return !j.AnyUser && (len(j.Volumes) == 0 || j.AllowsFSGroup && j.Mounted(j.Out))
}

// SecretMode is the mode of the mounted files of Secrets. They belong to root and, without an fsGroup, also to root's group.
// Pods with volumes may have no fsGroup, so there the files must be readable by all.
func (p *Pods) SecretMode() string {
	if len(p.Volumes) > 0 {
		return "0444"
	}
	return "0440"
}
