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

// A command can be killed at any moment. Its temporary pod and its packs therefore have names that follow from a key, which the repeated
// command has too. Commands with one key take turns, by a file lock that ends with its process. Whoever has the turn knows that a pod or
// a pack of that name was abandoned.

// A folder of packs in the user's cache is named pack-for-KEY-on-HOST.
const (
	packPrefix = "pack-for-"
	hostInfix  = "-on-"
)

// packFolderName matches those folders, which had no host in earlier releases.
var packFolderName = regexp.MustCompile(`^` + packPrefix + `[0-9a-f]{12}(` + hostInfix + `[0-9a-f]{12})?$`)

func keyOf(facts ...any) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%#v", facts)))
}

// Identify sets Caller by the machine, the user, the working directory and the arguments that a repeated command has too.
func (p *Pods) Identify(arguments ...any) {
	host, _ := os.Hostname() // the other facts remain
	p.Caller = keyOf(host, os.Getuid(), vfs.Abs("."), arguments)
}

// packFolder has the packs of the command that has the turn of a key.
func packFolder(key string) string { return filepath.Join(bucket.Cache(), packPrefix+key+hostSuffix()) }

// hostSuffix ends the names of this machine's packs. Machines can share a home without seeing each other's locks.
func hostSuffix() string {
	host, _ := os.Hostname() // then the name is empty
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

// takeTurn waits for up to Timeout until no other command has the key. end deletes the packs, and lets the next command go on.
func (p *Pods) takeTurn(ctx context.Context, key string) (end func(), err error) {
	removeAbandonedPacks()
	for began := time.Now(); p.Timeout == 0 || time.Since(began) < p.Timeout; {
		unlock, busy := lockKey(key)
		if busy == nil {
			return func() {
				_ = os.RemoveAll(packFolder(key)) // or else the next command does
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

// removeAbandonedPacks deletes the packs of all commands that were killed. Without file locks, they look like those of live ones.
func removeAbandonedPacks() {
	cache := bucket.Cache()
	entries, _ := os.ReadDir(cache) // then it has none
	for _, e := range entries {
		if !packFolderName.MatchString(e.Name()) || mayBeUsedElsewhere(e) || !disk.Lockable(cache) {
			continue
		}
		key, _, _ := strings.Cut(strings.TrimPrefix(e.Name(), packPrefix), hostInfix)
		if unlock, busy := lockKey(key); busy == nil {
			_ = os.RemoveAll(filepath.Join(cache, e.Name())) // or else the next command does
			unlock()
		}
	}
}
