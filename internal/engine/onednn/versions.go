package onednn

import (
	"runtime"
	"slices"
)

// sameBits lists the versions of oneDNN for x86-64 with which the engine computes the same bits, so that each can continue the runs of
// the others. They are the versions of the current releases, of earlier wheels and archives, and of Debian 12.
// scripts/onednn-check.sh compares them.
var sameBits = [...]string{"3.2.0", "2.6.0", "2.6.3"}

// EarlierDescriptions is for engine.Descriptions. It returns the descriptions with the other versions of oneDNN that give the same bits,
// and the description of earlier releases, which knew one instruction set of oneDNN 3 only by its number.
func (e *opener) EarlierDescriptions() (all []string) {
	if e.channelsLast { // the kernels for channels last differ from version to version
		return nil
	}
	if e.lib.isa == "avx512_core_amx" && e.lib.major() >= 3 {
		all = append(all, e.describe(e.lib.version, "instructions 0xfef"))
	}
	if runtime.GOARCH != "amd64" || !slices.Contains(sameBits[:], e.lib.version) {
		return all
	}
	for _, version := range sameBits {
		if version != e.lib.version {
			all = append(all, e.describe(version, e.lib.isa))
		}
	}
	return all
}

// LibraryMajor is the first number of oneDNN's version.
func (e *opener) LibraryMajor() int { return e.lib.major() }

func (l *library) major() int { return int(l.version[0] - '0') }
