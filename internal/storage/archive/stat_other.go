//go:build !linux

package archive

import (
	"io/fs"
	"os"
)

func statAgain(f *os.File, _ fs.FileInfo) (fs.FileInfo, error) { return f.Stat() }
