package command

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// countOpens returns how often any process opens each of some files during a call.
func countOpens(t *testing.T, files []string, call func()) map[string]int {
	queue, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	require.NoError(t, err)
	defer unix.Close(queue)
	watched := map[int32]string{}
	for _, file := range files {
		watch, err := unix.InotifyAddWatch(queue, file, unix.IN_OPEN|unix.IN_CLOSE) // the kernel merges equal events in a row
		require.NoError(t, err)
		watched[int32(watch)] = file
	}
	call()

	opens := map[string]int{}
	buffer := make([]byte, 1<<16)
	for {
		n, err := unix.Read(queue, buffer)
		if errors.Is(err, unix.EAGAIN) {
			return opens
		}
		require.NoError(t, err)
		events := make([]unix.InotifyEvent, n/unix.SizeofInotifyEvent)
		require.NoError(t, binary.Read(bytes.NewReader(buffer[:n]), binary.NativeEndian, events))
		for _, event := range events {
			if event.Mask&unix.IN_OPEN != 0 {
				opens[watched[event.Wd]]++
			}
		}
	}
}

// The command opens an image for its hash, and the worker for its features.
func TestAHeadSearchOpensEachImageAtMostTwice(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 12, 0, 6)
	files, err := filepath.Glob("photos/*/*.png")
	require.NoError(t, err)
	for _, command := range [][]string{{"train", "photos"}, {"train", "features", "--data=photos", "--set=data.filter=bicubic"}} {
		opens := countOpens(t, files, func() { says(t, append(command, tinyBackbone...)...) })
		require.Len(t, opens, 72)
		for file, n := range opens {
			require.LessOrEqual(t, n, 2, "%s in %s", file, command)
		}
	}
}
