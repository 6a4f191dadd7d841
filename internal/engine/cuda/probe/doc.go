// Package probe finds out what a machine has for the CUDA engine: the driver and its GPUs, cuDNN and
// cuBLAS. It loads the libraries at run time, so that even a program built without GPU support can say what
// is missing.
package probe
