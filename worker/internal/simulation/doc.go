// Package simulation has only tests. They run real workers, coordinators, Raft, rings and a NATS server in virtual time
// (testing/synctest), with the production timeouts. The network, the object store and the engine are simulated.
//
//	schedules_test.go   random, overlapping faults; every run must equal an undisturbed one, and must not stall without a cause
//	scenarios_test.go   single events, and the time or traffic that each may cost
//	outputdisk_test.go  slow, stalled and full output folders
//	cluster_test.go     the processes of a run
//
// Each schedule has up to 12 faults. The scenarios print their figures with -v:
//
//	steps during a five-minute outage of the store                    99 % of the usual
//	steps or evaluations that ten joins discard                       0
//	longest pause when rank 0 is replaced, with checkpoints of 30 s   4 s
//	control traffic that 256 workers receive when all stop            7 MB
//
// The simulation leaves out shared memory, TLS, NATS clusters, the launcher, the head search and the test stage. Other tests of
// "make chaos" cover some of these in real time. A simulated output folder has no caches, and fails only between groups of accesses.
//
// A failure prints its seed and the end of its trace. To repeat seed 17 five times, and keep the whole traces of failures:
//
//	METRIX_CHAOS_FIRST_SEED=17 go test ./worker/internal/simulation -run 'Schedules/seed=17$' -count 5 -artifacts
//
// A seed fixes the cluster and its faults, but not the order of goroutines or Raft's random timeouts. Sleeping takes no real time here.
// Virtual time does not advance while a goroutine waits for a mutex, so look for one if a test hangs.
package simulation
