package engine

// LossShard returns which of count ranges of anchors belongs to a shard of the batch, and whether the shard evaluates it. With fewer
// LossShards than Shards, consecutive shards form a group, and the first shard of a group evaluates the anchors of the whole group.
func (t *Training) LossShard(shard int) (index, count int, evaluates bool) {
	if t.LossShards == 0 || t.LossShards >= t.Shards {
		return shard, t.Shards, true
	}
	group := func(shard int) int { return shard * t.LossShards / t.Shards }
	return group(shard), t.LossShards, shard == 0 || group(shard-1) != group(shard)
}
