package disk

import (
	"errors"
	"os"
)

// Probe writes and deletes a small file in a folder.
func Probe(dir string) error {
	f, err := os.CreateTemp(dir, ".can-be-written-")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}
