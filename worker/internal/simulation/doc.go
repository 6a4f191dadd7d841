// Package simulation has only tests. They run real workers, coordinators, Raft, rings and a NATS server in virtual time
// (testing/synctest), with the production timeouts. The network, the object store and the engine are simulated.
//
//	schedules_test.go   random, overlapping faults; every run must equal an undisturbed one, and must not stall without a cause
//	scenarios_test.go   single events, and the time or traffic that each may cost
//	cluster_test.go     the processes of a run
//
// A failure prints its seed and the end of its trace. To repeat seed 17 five times, and keep the whole traces of failures:
//
//	METRIX_CHAOS_FIRST_SEED=17 go test ./worker/internal/simulation -run 'Schedules/seed=17$' -count 5 -artifacts
//
// A seed fixes the cluster and its faults, but not the order of goroutines or Raft's random timeouts. Sleeping takes no real time here.
// Virtual time does not advance while a goroutine waits for a mutex, so look for one if a test hangs.
package simulation
