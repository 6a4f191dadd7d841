// Package gorgonia computes networks on Gorgonia: portable, on any processor that Go runs on.
//
// A stage over n rows becomes a Gorgonia graph once. Gorgonia differentiates it and its tape machine
// runs it, forward and backward in one program with a pause between. The kernels are this package's
// own Gorgonia operations (type op): convolutions as matrix products, norms, pools, ReLUs, with
// gradients that are operations again. They spread over the threads of the network such that the
// number of threads does not change a bit of the result. Compiled graphs are cached by stage, mode and
// batch size. The machine would keep a buffer for every node, so outputs come from an arena (countUses).
//
// An assembler has a method for each kind of layer, which adds that layer to the graph of a program over p.n rows. Most methods
// pass a forward and a backward kernel to assembler.unary; the backward kernel gets a nil dx if its input needs no gradient.
// Values are NCHW. A plane is one channel of one row, and area is its number of pixels, or of tokens. A worker is here one of the
// threads of parallel.For.
//
// Parameters are not part of the graph. Kernels read them in place in the caller's flat block, and a layer's backward pass
// adds straight to the caller's gradients, so nothing is copied between the graph and the optimizer. A layer does that before it
// computes the gradient with respect to its input. So the gradients of parameters are
// complete, and reported, in reverse layer order while the backward pass goes on.
//
// Matrix products run in OpenBLAS if it is installed (Debian: libopenblas0-pthread), which is found
// at run time, and otherwise in gonum's Go code, at about a third of the speed over all.
//
// A user's own Gorgonia graph can be the backbone, or any other layer: declare a model.External layer
// and bring its graph with Register. What Gorgonia gets wrong, and how this package avoids it, is in
// engine/gorgonia/README.md.
package gorgonia
