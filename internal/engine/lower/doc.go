// Package lower has the parts that engines share if they compile a network into a fixed plan of work: a memory planner that assigns
// each buffer its offset in one allocation, the slab (Plan); a pool of reusable allocations (Pool); and a cache of programs (Cache).
package lower
