// Package api is the coordinator's wire protocol: the message types, the NATS subjects, and a Client that finds the leader and
// retries. Workers and tools import only this package, so they do not link raft.
//
// A group is a few coordinators, or nodes, that replicate one state with raft. A member is a worker that has joined a run. Its lease
// lasts as long as its beats (heartbeat messages) arrive. A plan gives each member that trains a rank and its shards, which are
// fixed slices of the global batch; the other members are spares. The members with a rank form the ring, and exchange messages
// called frames. The generation numbers the rings. Package coordinator explains the design.
//
// # How a worker uses it
//
//	client := api.Dial(nc, "default")
//	client.Create(ctx, spec)                     // idempotent, whoever comes first
//	client.Join(ctx, spec.Run, api.Member{Worker: me, Host: host})
//	plans, _ := client.Watch(ctx, spec.Run, me, progress)
//	for plan := range plans {
//		if plan.Phase.Over() { return }
//		if !plan.Has(me) { client.Join(...); continue }    // the lease ran out
//		if rank, ok := plan.Rank(me); ok { train(plan, rank) } // else: wait for the next plan
//	}
//
// # Wire
//
// Messages are JSON of at most MaxMessage bytes. A command carries an id made by the client; the
// coordinator answers a repeated id with the first answer, so a client may repeat a command whose
// answer was lost (a leader that dies after committing it) without doing it twice.
package api
