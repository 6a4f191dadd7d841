// Package serve uses a trained network: it embeds pictures, finds the nearest images of a file of vectors, and answers such
// questions over HTTP.
//
// A Shelf has a pair: a model and an index that it has made. Each request takes one pair and keeps it to its end, and a reload replaces
// the pair as a whole. So no request fails by a reload, and no answer mixes two models. The shelf is stale while its files hold another pair
// than the one that answers.
//
// A Query becomes a plan for one Index. Searches that wait together share one pass over the vectors, whatever their plans (scan.go).
package serve
