// Package launch trains a run with a NATS server, a coordinator and worker processes.
//
// A job has one or more tasks. Each supervises its workers, and replaces those that die or hang (workers.go). One task leads: it has the
// Cluster, and follows each Run to its end (run.go). The tasks of srun, torchrun, mpirun or --tasks elect it through their output folder
// (Task). A run on one machine is a job of one task, which needs no election (Start).
package launch
