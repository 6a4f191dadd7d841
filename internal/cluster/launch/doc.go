// Package launch trains a run with a NATS server, a coordinator and worker processes.
//
// A job has one or more tasks, which are processes. Each task supervises its workers, and replaces those that die or hang (workers.go).
// One task leads: it has the Cluster, and follows each Run to its end (run.go). The tasks of srun, torchrun, mpirun or --tasks elect
// the leader through the rendezvous, a folder inside their shared output folder (Task). A run on one machine is a job of one task,
// which needs no election (Start).
//
// Each task also holds a claim on the output folder (package claim). The task renews its claim as a sign of life, and reports its
// workers and GPUs in it. The leader publishes an assignment, which names the run for which all tasks start workers.
package launch
