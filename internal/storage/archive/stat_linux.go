package archive

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// statAgain is like f.Stat, given the metadata that the file had when it was opened. It sends no request to a file server unless
// this machine knows of a change.
func statAgain(f *os.File, opened fs.FileInfo) (fs.FileInfo, error) {
	var now unix.Statx_t
	err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE|unix.STATX_CTIME, &now)
	before, known := opened.Sys().(*syscall.Stat_t)
	if err == nil && known && int64(now.Size) == before.Size && now.Ctime.Sec*1e9+int64(now.Ctime.Nsec) == before.Ctim.Nano() {
		return opened, nil
	}
	return f.Stat()
}
