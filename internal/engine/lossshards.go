package engine

// LossShard says which of how many ranges of anchors a shard of the batch evaluates. With fewer LossShards than Shards,
// consecutive shards form a group, whose first one evaluates the anchors of all, and the others none.
func (t *Training) LossShard(shard int) (index, count int, evaluates bool) {
	if t.LossShards == 0 || t.LossShards >= t.Shards {
		return shard, t.Shards, true
	}
	group := func(shard int) int { return shard * t.LossShards / t.Shards }
	return group(shard), t.LossShards, shard == 0 || group(shard-1) != group(shard)
}
