// Package weights reads networks that others trained and writes ours for others.
//
// # In
//
// Load reads a state dict: tensors by name. It looks at the bytes, not at the file's ending, and
// knows safetensors and the formats that PyTorch's torch.save has had since 2017:
//
//	zip     since 1.6 (2020): data.pkl, the pickled names and shapes, beside one record per storage
//	stream  0.1.10 to 1.5: five pickles one after the other, then the storages
//
// Values of any numeric type become float32; strided tensors become row-major; a state dict inside a
// training checkpoint ({"state_dict": ...}) is found.
//
// Apply puts tensors into a network by name, whatever wrappers have put before all names ("module.").
// Nothing is written unless everything fits.
//
// # Trust
//
// A pickle is a program. The machine here knows the few instructions that build texts, numbers, lists and
// dicts, and the classes that tensors are made of; any other class is a name that makes nothing. So no file
// can run code. A pickle has at most 4 MiB and half a million instructions. Storages are read only as far as
// the file really has them, and tensors hold no more values than the file has bytes, whatever shapes and
// strides claim. A hostile file is an error, never a panic.
//
// # Out
//
// Export writes a network to one file, whole or not at all: as safetensors with the names that it
// has here, torchvision's for ResNets; or as ONNX, which holds network, head and L2 normalisation,
// takes normalised images and gives unit embeddings. A network here is a short list of layers of
// few kinds, so the ONNX graph is written message by message, without generated code, and
// parameters stream from the flat block to the file without a copy of the whole.
package weights
