// Package launch trains a run with a NATS server, a coordinator and worker processes.
//
// A job has one or more tasks, which are processes. Each task supervises its workers, and replaces those that die or hang (workers.go).
// One task leads: it has the Cluster, and follows each Run to its end (run.go). The tasks of srun, torchrun, mpirun or --tasks elect
// the leader through the rendezvous, a folder inside their shared output folder (Task). A run on one machine is a job of one task,
// which needs no election (Start).
//
// Each task also holds a claim on the output folder (package claim). The task renews its claim as a sign of life, and reports its
// workers and GPUs in it. The leader publishes an assignment, which names the run for which all tasks start workers.
//
// The leader's coordinator has no peers. Workers look up the leader's address whenever they reconnect. They keep their state, and restore the
// run on a new leader's coordinator. A local run keeps the coordinator's log in the output folder, and so refuses a resume with another engine
// or build. If its coordinator cannot start with that log, the run continues without it.
//
// Each task writes the UUIDs of its GPUs into its claim. The leader divides the GPUs that several tasks see (package gpushare).
//
// Only workers can tell whether they fit a resumed run. So the leader first remembers the files that it changes, and restores them if the
// resume is refused (rundir.Undo).
package launch
