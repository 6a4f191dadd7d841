package kube

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// A command can be killed at any moment. Its temporary pod and its packs (local datasets, packed for copying) therefore have names that
// follow from a key, a hash that the repeated command computes too. Commands with the same key take turns, by a file lock that ends
// with its process. So the command that holds the lock knows that an existing pod or pack of that name was abandoned.

// A folder of packs in the user's cache is named pack-for-KEY-on-HOST.
const (
	packPrefix = "pack-for-"
	hostInfix  = "-on-"
)

// packFolderName matches the names of pack folders. In earlier releases they had no host.
var packFolderName = regexp.MustCompile(`^` + packPrefix + `[0-9a-f]{12}(` + hostInfix + `[0-9a-f]{12})?$`)

// keyOf returns a hash of some values, as 12 hexadecimal digits.
func keyOf(facts ...any) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%#v", facts)))
}

// Identify sets Caller by the machine, the user, the working directory and the arguments that a repeated command has too.
func (p *Pods) Identify(arguments ...any) {
	host, _ := os.Hostname() // without a host name, the other values still count
	p.Caller = keyOf(host, os.Getuid(), vfs.Abs("."), arguments)
}

// packFolder is the folder for the packs of the command that holds a key's lock.
func packFolder(key string) string { return filepath.Join(bucket.Cache(), packPrefix+key+hostSuffix()) }

// hostSuffix ends the names of this machine's packs. Machines can share a home without seeing each other's locks.
func hostSuffix() string {
	host, _ := os.Hostname() // on an error, the name is empty
	return hostInfix + keyOf(host)
}

// mayBeUsedElsewhere reports whether a folder of packs is another machine's, and has changed within a week.
func mayBeUsedElsewhere(folder os.DirEntry) bool {
	if strings.HasSuffix(folder.Name(), hostSuffix()) {
		return false
	}
	info, err := folder.Info()
	return err != nil || time.Since(info.ModTime()) < 7*24*time.Hour
}

func lockKey(key string) (unlock func(), busy error) {
	return disk.Claim(filepath.Join(bucket.Cache(), packPrefix+key))
}

// takeTurn takes the lock of a key, and waits for up to Timeout if another command holds it. end deletes the packs, and releases the lock.
func (p *Pods) takeTurn(ctx context.Context, key string) (end func(), err error) {
	removeAbandonedPacks()
	for began := time.Now(); p.Timeout == 0 || time.Since(began) < p.Timeout; {
		unlock, busy := lockKey(key)
		if busy == nil {
			return func() {
				_ = os.RemoveAll(packFolder(key)) // on an error, the next command deletes the packs
				unlock()
			}, nil
		}
		p.Events.Infof("Waiting for another command of this machine, which works on the same files in the cluster.")
		if err := clock.Sleep(ctx, 200*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("another command has worked on the same files in the cluster for %v (--timeout); repeat this one when that has ended", p.Timeout)
}

// removeAbandonedPacks deletes the packs of all killed commands. Without file locks it deletes nothing, since live commands look the same.
func removeAbandonedPacks() {
	cache := bucket.Cache()
	entries, _ := os.ReadDir(cache) // an unreadable cache has no packs
	for _, e := range entries {
		if !packFolderName.MatchString(e.Name()) || mayBeUsedElsewhere(e) || !disk.Lockable(cache) {
			continue
		}
		key, _, _ := strings.Cut(strings.TrimPrefix(e.Name(), packPrefix), hostInfix)
		if unlock, busy := lockKey(key); busy == nil {
			_ = os.RemoveAll(filepath.Join(cache, e.Name())) // on an error, the next command tries again
			unlock()
		}
	}
}
