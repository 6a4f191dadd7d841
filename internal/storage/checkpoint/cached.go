package checkpoint

import (
	"sync"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// A command looks at its model several times before it loads the weights, and hashing them is a large part of its start. The functions of this
// file hash each file once in a process. They miss later damage that leaves a file's size and times as they were. So they must not
// decide where a run resumes, or what is deleted. Load always hashes what it reads.

// verifiedFiles has a verifiedFile for each path.
var verifiedFiles sync.Map

// verifiedFile is the content that a file had while it had a disk.ContentStamp.
type verifiedFile struct {
	content File
	stamp   string
}

// VerifyCached is Verify, but does not read a file again that it has found intact, unless that was written or replaced since.
func VerifyCached(folder string) (Manifest, error) { return read(folder, File.verifyCached) }

// FindCached is Find with VerifyCached.
func FindCached(dir string) (path string, skipped []Skipped, err error) {
	return find(dir, VerifyCached)
}

func (want File) verifyCached(path string) error {
	stamp, err := disk.ContentStamp(path)
	if err != nil {
		return err
	}
	intact := verifiedFile{want, stamp}
	if known, _ := verifiedFiles.Load(path); known == intact {
		return nil
	}
	err = want.verify(path)
	if err == nil && stamp != "" {
		verifiedFiles.Store(path, intact)
	}
	return err
}
