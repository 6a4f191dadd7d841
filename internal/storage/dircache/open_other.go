//go:build !unix

package dircache

import "io/fs"

const onlyFolders = 0

func idOf(fs.FileInfo) ID { return ID{} }
