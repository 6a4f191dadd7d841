//go:build race

package enginetest

// UnderRace says whether the race detector is on, which makes long loops in Go ten times slower.
const UnderRace = true
