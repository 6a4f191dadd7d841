// Package coordinator tracks which workers take part in a training run. A few nodes replicate one small state with raft, assign
// ranks and shards of the batch to workers, and notice when a worker is gone. No training step waits for a coordinator; a step
// needs only the plan that a worker got when the membership last changed.
//
// # Use
//
// [Start] runs a node. Workers need only the client of package api, which does not link raft:
//
//	node, err := coordinator.Start(ctx, coordinator.Config{ID: "c0", NATS: connection})
//	defer node.Close()
//
//	client := api.Dial(connection, "default")
//	err = client.Create(ctx, api.Spec{Run: "mine", Recipe: settings, Hash: hashOfSettings, Shards: 8})
//	err = client.Join(ctx, "mine", api.Member{Worker: name})
//	plans, err := client.Watch(ctx, "mine", name, progress)
//
// Each plan has the generation, and every member's rank and shards. A worker builds a new ring of package allreduce from these.
//
// # Vocabulary
//
//   - A group is the nodes that keep one state; it can hold several runs.
//   - A member is a worker that joined a run; its lease lasts as long as its beats (heartbeat messages) arrive.
//   - The ring is the members with a rank: the first S in order of joining, for S shards.
//   - A spare is a member beyond S. It beats and waits, and is taken in when somebody leaves.
//   - A plan is phase, generation, members, ranks and shards at one moment, numbered by revision.
//   - The generation numbers the rings: collectives of an older generation are stale.
//
// # Life of a run
//
//	          MinWorkers joined            finish
//	waiting ----------------------> running ------> finished
//	 ^   ^                          |     |             |
//	 |   +-- the last member left --+     +--> failed   |
//	 |                                fail       |      |
//	 +------------------------------- resume ----+------+
//
// Once running, a run goes on with any number of members from 1 to S, also after it has lost all of them:
// MinWorkers only holds the start. A run that is over keeps its last plan for those who still watch, and refuses to be joined
// until it is created again with Spec.Resume. It may fail while it waits as well.
//
// # How a command travels
//
//	client --NATS--> leader --raft log--> majority --> State.Apply on every node --> answer
//	                    \__ plan pushed to watchers after the commit; a lost push is repaired
//	                        by the next beat, whose answer carries the plan if it is news
//
// Every command has an id made by the client. A command whose answer was lost is sent again under
// the same id, to the next leader if need be, and the state answers a known id as it did the first
// time. Beats and progress never enter the log: the leader alone remembers them, and a new leader
// begins every lease anew.
//
// # Parts of a node
//
// Each part has its own state and file, and uses only the parts above it:
//
//   - consensus is the raft instance with its store, transport and state machine.
//   - membership bootstraps or joins the group, and adds and removes coordinators.
//   - proposer commits commands and publishes plans.
//   - admission tracks leases, and decides which workers may join and which are excluded.
//   - service answers requests on NATS.
//   - leadership follows elections and does the leader's periodic work.
//
// # Faults
//
// The leader probes NATS with messages to itself, and evicts nobody while they do not return. It also notes which nodes have not answered its
// last heartbeat (followers.go). That is not replicated, since a new leader learns it with its first heartbeats.
//
// Each node times its writes, and reports a slow, stalled or full disk (diskhealth.go). A leader whose disk has stalled stops its heartbeats,
// so that the others replace it.
//
// At its start, a node checks the pages of its raft log and the checksums of the entries, and sets a damaged log aside (logrepair.go). It then
// catches up from its peers or, if it is alone, from its last snapshot. Coordinators that lose their state recover the run from the workers.
//
// # Admission
//
// A run's result also depends on the dataset's index, the engine and the arithmetic of the standard library. Each worker sends these when it
// joins (api.Basis). It is rejected if they differ from the first member's, and the generation goes on.
//
// PROTOCOL.md specifies all messages, timeouts and version rules, and how a group is formed.
//
// # Invariants
//
//   - State.Apply is a function of state and command: no clock, no network, no order of a map. Time
//     is stamped on the command by the leader. Equal logs give snapshots equal to the byte.
//   - Ranks are 0..W-1 in order of joining, but grouped by host; 1 <= W <= S while running; every shard has one owner.
//   - Revision never falls; generation never falls, and rises whenever a rank or shard changed hands.
//     Only a spare may come or go without a new generation, since the ring does not notice.
//   - The committed checkpoint's step never falls.
//   - What depends on clocks and beats is decided by the leader before it proposes commands (admission.go), never in Apply.
//   - An expiry names the join that it ends; a worker that joined again keeps its new membership.
//
// # Cost
//
// A command is one raft commit, a few milliseconds on a disk. A beat is one message each way and a
// lookup in memory. Losing the leader costs one to three heartbeats (500 ms by default) and an
// election of six synced writes before the next commit. No member loses its lease by that.
package coordinator
