//go:build race

package testenv

// UnderRace reports whether the race detector is on, which makes loops of arithmetic ten times slower.
const UnderRace = true
