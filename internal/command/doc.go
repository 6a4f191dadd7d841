// Package command implements the subcommands of metrix: their flags, their calls into other packages, and their output.
//
// A function such as newTrain builds each subcommand. cli.Usage marks an error as one that the user must fix.
//
// Most commands build their output once, as an output.Report, for two kinds of reader. A pipe and --verbose get the lines for
// output.Detail, as Prefix and Text. A terminal gets the lines for output.Summary instead, as Label and Short (or Text), sorted by
// Section. Other lines go to both. The Python package runs metrix as a child process, and reads what cli.Announce sends to it.
//
// These terms recur:
//
//   - An index is the file of embeddings that metrix embed writes. A pack is a dataset that metrix data pack has stored in large files.
//   - A reading (dataset.Reading) says how a dataset's labels are found: by its layout, a pattern of file names, or a column.
//   - The threshold is the similarity below which a search answers "unknown". An impostor, or stranger, is a query whose class is not
//     among the images that are searched.
//   - A run's twin is the same run without mixup, for comparison. Its refit trains the model again, with the held-out images.
//   - A head search keeps the backbone frozen, and chooses a head on cached features by validation.
//   - A task is one of the processes that a launcher, such as srun, mpirun or torchrun, starts with the same command.
//   - The small store is the object store that deploy/k8s can install in a Kubernetes cluster, s3://metrix.
package command
