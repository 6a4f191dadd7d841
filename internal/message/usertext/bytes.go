package usertext

import "github.com/dustin/go-humanize"

// Bytes writes a size with three digits and a binary unit. A negative size counts as 0.
func Bytes(n int64) string { return humanize.IBytesN(uint64(max(n, 0)), 3) }
