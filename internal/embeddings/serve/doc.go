// Package serve searches with a trained network. It embeds images, finds their nearest images in an index (a file of vectors),
// and serves both over HTTP.
//
// A Shelf holds the live pair: a model and an index that this model has made. Each request uses one pair from start to end, and a
// reload replaces the pair as a whole. So a reload makes no request fail, and no answer mixes two models. The shelf is stale while
// its files hold another pair than the live one.
//
// A Query is compiled into a plan for one Index. Searches that wait together share one pass over the vectors, whatever their plans
// (scan.go).
package serve
