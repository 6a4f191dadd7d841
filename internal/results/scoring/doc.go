// Package scoring has what a run measures, and what follows from it: scores with their standard errors, model selection, and the effects
// of thresholds. It does no I/O. Package rundir stores these types, so their JSON names never change.
package scoring
