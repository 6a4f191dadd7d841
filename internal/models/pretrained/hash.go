package pretrained

import (
	"crypto/sha256"
	"encoding/hex"
	"io"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// hashedFile is a local file, with the disk.ContentStamp that it had before it was hashed.
type hashedFile struct{ path, stamp string }

// hashShards returns the SHA-256 of a single file, or for several files that of their joined hexadecimal hashes.
func (n *Network) hashShards(paths []string) (string, error) {
	if len(paths) == 1 {
		return n.hash(paths[0])
	}
	var joinedHashes string
	for _, path := range paths {
		sum, err := n.hash(path)
		if err != nil {
			return "", err
		}
		joinedHashes += sum
	}
	sum := sha256.Sum256([]byte(joinedHashes))
	return hex.EncodeToString(sum[:]), nil
}

// hash returns the SHA-256 of a file, in hexadecimal, and adds the file to n.hashed.
func (n *Network) hash(path string) (string, error) {
	stamp, err := disk.ContentStamp(path)
	if err != nil {
		return "", err
	}
	f, _, err := disk.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	n.hashed = append(n.hashed, hashedFile{path, stamp})
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return hex.EncodeToString(sum.Sum(nil)), err
}

// IsUnchanged reports whether the stamps prove that no file that the network has hashed was written, replaced or deleted since.
func (n *Network) IsUnchanged() bool {
	for _, f := range n.hashed {
		if stamp, err := disk.ContentStamp(f.path); err != nil || stamp == "" || stamp != f.stamp {
			return false
		}
	}
	return true
}
