// Package weights reads the weights of pretrained models, and exports metrix's models for other programs.
//
// # Reading
//
// Load reads a state dict: tensors by name. It detects the format from the bytes, not from the file's extension, and
// knows safetensors and the formats that PyTorch's torch.save has had since 2017:
//
//	zip     since 1.6 (2020): data.pkl, the pickled names and shapes, beside one record per storage
//	stream  0.1.10 to 1.5: five pickles one after the other, then the storages
//
// Values of any numeric type become float32; strided tensors become row-major; a state dict inside a
// training checkpoint ({"state_dict": ...}) is found.
//
// Apply copies tensors into a network by name, whatever prefix wrappers have put before all names ("module."). A network's
// values are in two flat arrays, its "blocks": one of parameters, one of running statistics. Nothing is written unless
// everything fits.
//
// # Trust
//
// A pickle is a program. This package's interpreter knows the few instructions that build strings, numbers, lists and
// dicts, and the classes that tensors are made of; any other class stays a name that constructs nothing. So no file
// can run code. A pickle has at most 4 MiB and half a million instructions. Storages are read only as far as
// the file really has them, and tensors hold no more values than the file has bytes, whatever shapes and
// strides claim. A hostile file is an error, never a panic.
//
// # Writing
//
// Export writes a network to one file, atomically. As safetensors, it has metrix's tensor names, which for ResNets are
// torchvision's. As ONNX, it holds backbone, head and L2 normalisation, takes normalised images and gives unit embeddings.
// A network is a short list of layers of few kinds, so the ONNX graph is built node by node, and its constants refer to the
// flat block of parameters.
package weights
