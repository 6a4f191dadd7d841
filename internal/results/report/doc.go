// Package report writes the report of a run, and compares runs in tables, plots and pages.
//
// A StoredRun is a run that was read from its output folder. A Table compares the Rows of a sweep; each Row is one recipe, with a Run
// for every seed. The twin of a run is the same recipe without mixup, which is trained for comparison. The delivered model of a
// run is the one that other commands take.
//
// A sweep trains recipes at each point of a grid of settings. "The paper" is the Metrix paper: its rows are recipes with mixup,
// each with a baseline that has the same loss and no mixup, and the gain is the difference between the two. A head search fits
// several heads on cached features, and selects one by validation. A refit trains the selected model again with the held-out
// images, so a run's scores are those from before it. Known and New are the queries of seen and of unseen classes. A paired
// difference is taken query by query, between two runs that were scored on the same images. An impostor is a query whose class
// is not in the gallery, for which a search should answer "unknown".
package report
