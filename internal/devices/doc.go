// Package devices selects the engine that computes a network on this machine, and the GPUs or the instruction set that it takes.
//
// A recipe names an engine, or says auto, which takes the fastest one that can be opened (selection.go). This is the only package that
// opens an engine's implementation, or compares an engine's name. Other code asks the table in package engine what an engine can do.
//
// The engines are xla and cuda for GPUs, and onednn and gorgonia for CPUs. xla computes through a plugin, a shared library that is
// installed separately. Engines, precisions and instruction sets round differently, so a run must keep those with which it began.
//
// The package also describes the machine for metrix doctor (Examine), and says where an opened engine computes (Placement).
package devices
