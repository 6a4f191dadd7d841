package weights

import (
	"fmt"
	"io"
	"strings"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// torchFile is a file of torch.save, after its pickle has been run.
type torchFile struct {
	root any                           // what the pickle holds
	fill func(wanted []*storage) error // reads the data of storages
}

// readTorch reads the state dict of a file. open runs the pickle of one of PyTorch's formats, zip or stream. A storage is a block of
// values that tensors are views of, and only the storages of the state dict are read.
func readTorch(open func(r *io.SectionReader) (torchFile, error), r *io.SectionReader) ([]checkpoint.Tensor, error) {
	file, err := open(r)
	if err != nil {
		return nil, err
	}
	tensors, err := stateDict(file.root)
	if err != nil {
		return nil, err
	}
	var wanted []*storage
	bytesLeft := r.Size() // The storages together cannot be larger than the file.
	for _, t := range tensors {
		if s := t.storage; !s.wanted {
			s.wanted = true
			wanted = append(wanted, s)
			bytesLeft -= int64(s.size) * int64(s.kind.width)
			if bytesLeft < 0 {
				return nil, fmt.Errorf("storage %.40q claims %d values of %d bytes; the file has no room for them", s.key, s.size, s.kind.width)
			}
		}
	}
	if err := file.fill(wanted); err != nil {
		return nil, err
	}
	return read(tensors, r.Size())
}

// storages has the storages that a pickle refers to, by key.
type storages map[string]*storage

// persistent resolves a persistent ID of a pickle, which is one of these tuples:
//
//	("storage", kind, key, location, size[, None])
//	("module", module, source file, source)
func (s storages) persistent(id any) (any, error) {
	fields := items(id)
	if len(fields) >= 2 && fields[0] == "module" {
		return fields[1], nil
	}
	if len(fields) < 5 || fields[0] != "storage" {
		return nil, fmt.Errorf("a reference to something that is no storage")
	}
	name, _ := fields[1].(class) // such as torch.FloatStorage, which gives the type of the values
	k := kinds[strings.TrimPrefix(strings.TrimPrefix(string(name), "torch."), "cuda.")]
	if k == nil {
		return name, nil // tensors of an unknown storage class stay unknown, too
	}
	key, okKey := fields[2].(string)
	size, okSize := fields[4].(int)
	if !okKey || !okSize || size < 0 || size > maxValues {
		return nil, fmt.Errorf("a storage without a name or a possible size")
	}
	if s[key] == nil {
		s[key] = &storage{kind: k, key: key, size: size}
	}
	isView := len(fields) > 5 && fields[5] != nil // Early versions of PyTorch could describe a view of the storage in place of None.
	if s[key].kind != k || s[key].size != size || isView {
		return nil, fmt.Errorf("storage %.40q is referred to in two ways", key)
	}
	return s[key], nil
}

// call implements the Python classes and functions that tensors are pickled with. Calling any other only returns its name.
// Missing arguments cause a panic here or in newDict, which unpickle turns into an error.
func call(function any, arguments []any) (any, error) {
	switch function {
	case class("collections.OrderedDict"):
		return newDict(arguments), nil
	case class("torch._utils._rebuild_tensor"), class("torch._utils._rebuild_tensor_v2"):
		return rebuildTensor(arguments)
	case class("torch._utils._rebuild_parameter"), class("torch._utils._rebuild_parameter_with_state"),
		class("torch.nn.parameter.Parameter"), class("torch.autograd.variable.Variable"), class("torch.Size"):
		return arguments[0], nil // These only wrap their first argument.
	}
	return function, nil
}

// newDict makes a dict. Python 2 passes the contents as a list of pairs.
func newDict(arguments []any) *dict {
	d := &dict{}
	if len(arguments) > 0 {
		for _, p := range items(arguments[0]) {
			pair := items(p)
			d.keys, d.values = append(d.keys, pair[0]), append(d.values, pair[1])
		}
	}
	return d
}

// items are the elements of a list.
func items(v any) []any {
	if l, ok := v.(*list); ok {
		return l.items
	}
	return nil
}

// stateDictKeys lists the keys under which training scripts keep the state dict in a checkpoint.
var stateDictKeys = []string{"state_dict", "model_state_dict", "model", "net", "network", "teacher"}

// stateDict finds the tensors in what a file holds.
func stateDict(root any) ([]*tensor, error) {
	d, ok := root.(*dict)
	if !ok {
		if name, ok := root.(class); ok {
			return nil, fmt.Errorf("the file holds a whole Python object (%.100s), not a state dict: save model.state_dict() instead", name)
		}
		return nil, fmt.Errorf("the file holds no state dict: save model.state_dict()")
	}
	if tensors := d.tensors(); len(tensors) > 0 {
		return tensors, nil
	}
	for _, key := range stateDictKeys {
		for i, k := range d.keys {
			if inner, ok := d.values[i].(*dict); ok && k == key && len(inner.tensors()) > 0 {
				return inner.tensors(), nil
			}
		}
	}
	return nil, fmt.Errorf("the file's dict holds no tensors, nor does its entry %s", strings.Join(stateDictKeys, ", "))
}

// tensors returns the dict's tensors that have a string as key. Of two with the same key, the later one wins.
func (d *dict) tensors() (out []*tensor) {
	indexOfName := map[string]int{}
	for i, value := range d.values {
		name, isText := d.keys[i].(string)
		t, isTensor := value.(*tensor)
		if !isText || !isTensor {
			continue
		}
		named := *t
		named.name = name
		if k, twice := indexOfName[name]; twice {
			out[k] = &named
			continue
		}
		indexOfName[name] = len(out)
		out = append(out, &named)
	}
	return out
}
