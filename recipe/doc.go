// Package recipe reads, resolves and validates recipes. A recipe is the YAML configuration of a training run.
//
// A recipe is strict YAML. An unknown key, a wrong type or an impossible value gives an error of one
// sentence with the line, the offending value and what it may be. A key that is left out has a default,
// so that the canonical form of a recipe names every key. Command lines change single keys with overrides
// ("optimizer.lr=1e-4"), which are held to the same rules. A file may extend another and give only what
// differs; the recipe is the result of merging them.
//
// # Resolution
//
// One function, input.resolve, turns layers (files and overrides) and [Facts] into a recipe. rules.go explains the table of all
// that decides a value. To pin a key is to decide it ahead of those rules, so that they give it no default. migrate.go pins the keys that
// a stored recipe lacks, and begun.go those of a run that is resumed.
//
// # Identity
//
// A run is a function of (recipe, seed) alone. Hash is what workers compare before they train
// together and what a checkpoint remembers: it covers everything that decides the parameters and
// leaves out what does not, namely how many workers there are, how many cores each uses, and where
// the data lies.
//
// # How it is built
//
// Each section of the file is a small struct that declares its fields once (key, variable, what it
// may be). Decoding, checking and encoding walk that declaration, so none of them can forget a key.
// The YAML library is used for syntax only: anchors, aliases and tags are refused.
package recipe
