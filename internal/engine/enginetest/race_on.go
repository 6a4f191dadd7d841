//go:build race

package enginetest

// UnderRace says whether the race detector makes long loops in Go ten times slower.
const UnderRace = true
