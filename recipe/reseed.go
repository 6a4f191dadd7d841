package recipe

// WithSeed returns the recipe of a new run that repeats a stored run with another seed. It has the stored keys under this release's
// rules. It is for metrix's own commands, like Resolve.
func (r *Recipe) WithSeed(seed uint64) *Recipe {
	repeated := *r
	repeated.Version = frozenVersion
	repeated.lacked = ""
	repeated.Data.legacy = false
	repeated.Mix.widened = false
	repeated.Seed = seed
	return &repeated
}
