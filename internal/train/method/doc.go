// Package method defines what a training method is, and has what all methods share: the model and its optimizer, the batches, cached
// features, and the embedding and scoring of a split. Package finetune trains in steps, and package probe fits a head on cached features.
//
// # Vocabulary
//
// A Method takes a Training from one step to the next. It does so together with the same method in other processes, which are a Group.
// Its caller (package worker) counts the steps, selects the best model, and writes checkpoints.
//
// Cached features are the outputs of a frozen backbone, computed once, on which only a head is trained. Inner blocks are layers inside
// the backbone, whose means can be appended to these features. A catalogue is a dataset with few labelled images of each class, and
// further images without a label. A refit trains the selected model again, on images that were held out as well.
//
//	Start ──> Evaluate ──> Advance, Advance … ──> Evaluate ──> … ──> Test
//
// # Invariants
//
//   - All ranks make the same calls, and call the same collectives in the same order.
//   - No result depends on the size of the group.
//   - A call that fails leaves the model as it was. The caller then starts again with another group, and repeats that call.
//
// The conformance test of this package checks the last two for every method.
package method
