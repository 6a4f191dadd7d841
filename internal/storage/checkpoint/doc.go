// Package checkpoint keeps the state of a run on disk.
//
// A checkpoint is a folder, step-00000100 for the state after 100 updates, with one safetensors
// file per group of tensors (model, optimizer, ...) and manifest.json, which names the run and its
// recipe and holds the size and SHA-256 of every file.
//
// # Whole or not at all
//
// Save writes into a temporary folder beside the checkpoints, syncs every file and the folder to
// the disk, and only then renames the folder, which is atomic. Whatever stops a save (a full disk,
// a killed process, a power cut) leaves at most a temporary folder, which Find ignores and a later
// Save removes. An old checkpoint is deleted in the reverse order: it is first renamed to a
// temporary name.
//
// # Damaged or unreadable
//
// A checkpoint is damaged if a file is missing, or differs from the manifest. Find skips it, and Save replaces it. If a read fails,
// nothing is known of the checkpoint, and the error is ErrUnreadable.
//
// # Trust
//
// A checkpoint may come from anywhere. Reading checks everything before it believes it: sizes
// against the file, headers against sizes, hashes against contents, names against a short alphabet,
// and allocates no more than a small multiple of the bytes that are really there. This package has
// its own safetensors reader because the available Go module needs the file in memory twice, decodes
// the header into a generic tree of ten times its size, and lets one name stand for two tensors.
package checkpoint
