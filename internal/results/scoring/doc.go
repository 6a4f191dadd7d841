// Package scoring has what a run measures, and what follows from it: scores with their standard errors, model selection, and the effects
// of thresholds. It does no I/O. Package rundir stores these types, so their JSON names never change.
//
// Known classes were trained on, and new classes were not. A group is related images, such as the frames of a video. A head search
// fits several heads on cached features, and selects one by validation. A refit trains the selected model again with the held-out
// images. A search answers "unknown" below a threshold of similarity, which should reject impostors: queries whose class is not in
// the gallery. A prediction rule (eval.prediction) turns a query's neighbours into a class. A pack is a dataset in one indexed file.
package scoring
