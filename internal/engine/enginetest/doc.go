// Package enginetest holds every implementation of engine.Engine to one contract.
//
// Its tests compare each engine (engines_test.go) with a slow one of plain float64 loops, forward and backward, that says
// what is right and is itself checked against finite differences, and with recorded steps of PyTorch. They also hold each engine
// to the capabilities that package engine declares for it.
//
// The tests and benchmarks of single engines take their steps with a Trainer.
package enginetest
