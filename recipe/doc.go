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
// # Terms
//
// A layer is one source of values: a file, or an override. The first file, which the others extend, is the base recipe, and its
// batch is the base batch. A built-in recipe is one that ships with metrix. A key is stated if a layer sets it, and open if none
// does. A resolved recipe sets every key, and a stored recipe is the resolved recipe that a run keeps as recipe.yaml. The initial
// model is the one whose weights a run starts from (model.pretrained, or --from).
//
// The type resolution is a recipe while it is being resolved. A rule is a row of the table, and most methods of resolution are a
// rule's condition or its action. They take the rule's key, even where they do not need it. A remark is a rule's note for the user.
//
// A batch has batch.classes classes with batch.images images each, and perhaps unlabelled images. Each image is a row. The batch is
// cut into batch.shards equal shards, which are dealt to the workers; a micro-batch (batch.micro) is a shard given by its size.
// A shard holds whole classes, unless the classes are spread (batch.spread). Live batch norm takes its statistics from each shard.
// A batch is scaled if its size differs from optimizer.lr_batch_size, and sized if batch.gpus has chosen it.
//
// A form is a loss. Mixup has three levels: input, feature and embed. An image's partners are the images that it may be mixed with.
// A run on cached features freezes the backbone and computes each image's features once. A head search is such a run that fits
// several heads and selects one by validation.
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
