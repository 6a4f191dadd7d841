// Package dryrun tells what a run will do, and about how much memory, disk and network it needs, without training.
package dryrun
