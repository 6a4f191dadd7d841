package weights

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

// This file interprets a pickle, the format in which Python stores objects: a program for a stack machine. The methods of machine do
// not check their input. A malformed pickle makes them panic, by a failed type assertion or an index out of range, and unpickle turns
// that into an error.

// These constants bound one pickle. A ResNet-101 with the state of Adam needs 0.3 MiB and 60 000 instructions.
const (
	maxPickle       = 4 << 20 // bytes
	maxInstructions = 1 << 19
)

// These types are among the values that a pickle can build; the stack holds lists and dicts by pointer. Integers become int, and
// booleans bool. Strings, bytes and integers of over 8 bytes become string. None and floats, which no tensor needs, become nil.
// Tensors come from the function call (torch.go), and their storages from machine.persistent.
type (
	// class is a Python class or function by its full name. It also stands for the result of calling one that is not known here.
	class string
	// list is a list, a tuple or a set.
	list struct{ items []any }
	// dict is a Python dict, as two lists of equal length. A key that was set twice is there twice.
	dict struct{ keys, values []any }
)

// byteReader is the source of a pickle. No byte beyond the pickle's end is taken from it.
type byteReader interface {
	io.Reader
	io.ByteReader
}

// machine is the stack machine that interprets a pickle.
type machine struct {
	r          byteReader
	left       int // bytes that may still be read, of maxPickle
	stack      []any
	marks      []int                     // heights of the stack at the MARK instructions that are still open
	memo       map[int]any               // values that the pickle has stored to use them again
	persistent func(id any) (any, error) // resolves a persistent ID, by which PyTorch refers to a storage outside the pickle
}

// unpickle runs the pickle that starts at r, and returns the value that it builds. persistent may be nil if the pickle must not refer
// to any storage. A panic of the machine becomes an error.
func unpickle(r byteReader, persistent func(id any) (any, error)) (value any, err error) {
	defer func() {
		if trouble := recover(); trouble != nil { // an empty stack, another type than expected, the end of r
			value, err = nil, fmt.Errorf("the pickle is malformed: %.200v", trouble)
		}
	}()
	m := machine{r: r, left: maxPickle, memo: map[int]any{}, persistent: persistent}
	for range maxInstructions {
		code := m.readBytes(1)[0]
		// STOP ends the pickle.
		if code == '.' {
			return m.pop(), nil
		}
		if err := m.run(code); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("the pickle has more than %d instructions", maxInstructions)
}

// run executes one of the instructions that protocols 2 to 4 use. The comments have their names in Python's module pickle.
// It leaves those that make or fill an object to build.
func (m *machine) run(code byte) (err error) {
	switch code {
	case 0x80: // PROTO, whose version is skipped
		m.readBytes(1)
	case 0x95: // FRAME, whose length matters only to readers that buffer
		m.readBytes(8)
	case 'N': // NONE
		m.push(nil)
	case 'G': // BINFLOAT, whose value is skipped
		m.readBytes(8)
		m.push(nil)
	case 0x88, 0x89: // NEWTRUE, NEWFALSE
		m.push(code == 0x88)
	case 'K': // BININT1
		m.push(m.readUnsigned(1))
	case 'M': // BININT2
		m.push(m.readUnsigned(2))
	case 'J': // BININT, which is signed
		m.push(int(int32(m.readUnsigned(4))))
	case 0x8a: // LONG1: one byte of length, and then the integer. The strings below have their length first too.
		m.push(decodeLong(m.readBytes(m.readUnsigned(1))))
	case 'U', 'C', 0x8c: // SHORT_BINSTRING, SHORT_BINBYTES, SHORT_BINUNICODE
		m.push(string(m.readBytes(m.readUnsigned(1))))
	case 'T', 'B', 'X': // BINSTRING, BINBYTES, BINUNICODE
		m.push(string(m.readBytes(m.readUnsigned(4))))
	case 'c': // GLOBAL: a line with the module, and a line with the name
		m.push(class(m.readLine() + "." + m.readLine()))
	case 0x93: // STACK_GLOBAL: the module and the name are on the stack
		name := m.pop().(string)
		m.push(class(m.pop().(string) + "." + name))
	case 'q': // BINPUT stores the top of the stack in the memo, as do the next two
		m.memo[m.readUnsigned(1)] = m.top()
	case 'r': // LONG_BINPUT
		m.memo[m.readUnsigned(4)] = m.top()
	case 0x94: // MEMOIZE
		m.memo[len(m.memo)] = m.top()
	case 'h': // BINGET pushes a value of the memo, or nil if there is none
		m.push(m.memo[m.readUnsigned(1)])
	case 'j': // LONG_BINGET
		m.push(m.memo[m.readUnsigned(4)])
	default:
		return m.build(code)
	}
	return nil
}

// build executes an instruction that makes or fills an object.
func (m *machine) build(code byte) error {
	switch code {
	case '(': // MARK begins a run of values, which a later instruction takes together
		m.marks = append(m.marks, len(m.stack))
	case ']', ')', 0x8f: // EMPTY_LIST, EMPTY_TUPLE, EMPTY_SET
		m.push(&list{})
	case 't', 0x91: // TUPLE, FROZENSET
		m.push(&list{m.takeSinceMark()})
	case 0x85, 0x86, 0x87: // TUPLE1, TUPLE2, TUPLE3
		m.push(&list{m.take(int(code-0x85) + 1)})
	case 'a': // APPEND
		m.appendToList(m.take(1))
	case 'e', 0x90: // APPENDS, ADDITEMS
		m.appendToList(m.takeSinceMark())
	case '}': // EMPTY_DICT
		m.push(&dict{})
	case 's': // SETITEM
		m.setInDict(m.take(2))
	case 'u': // SETITEMS
		m.setInDict(m.takeSinceMark())
	case 'b': // BUILD sets an object's state, which no tensor needs
		m.pop()
	case 'Q': // BINPERSID replaces a persistent ID by what it refers to
		value, err := m.persistent(m.pop())
		m.push(value)
		return err
	case 'R', 0x81: // REDUCE and NEWOBJ call a class or a function with a tuple of arguments
		arguments := m.pop().(*list)
		// call imitates the few that tensors and ordered dicts are pickled with. For any other, it returns the class itself.
		value, err := call(m.pop(), arguments.items)
		m.push(value)
		return err
	default:
		return fmt.Errorf("the pickle has the instruction %#x, which no state dict needs", code)
	}
	return nil
}

func (m *machine) push(v any) { m.stack = append(m.stack, v) }

func (m *machine) top() any { return m.stack[len(m.stack)-1] }

func (m *machine) pop() any { return m.take(1)[0] }

// take removes the top n values from the stack, and returns them in the order in which they were pushed.
func (m *machine) take(n int) []any {
	at := len(m.stack) - n
	values := slices.Clone(m.stack[at:])
	m.stack = m.stack[:at]
	return values
}

// takeSinceMark is like take, for the values since the last mark. It closes that mark.
func (m *machine) takeSinceMark() []any {
	last := len(m.marks) - 1
	values := m.take(len(m.stack) - m.marks[last])
	m.marks = m.marks[:last]
	return values
}

// appendToList appends values to the list on top of the stack. It ignores other objects, such as subclasses of list.
func (m *machine) appendToList(values []any) {
	if l, ok := m.top().(*list); ok {
		l.items = append(l.items, values...)
	}
}

// setInDict adds keys and values, which alternate in pairs, to the dict on top of the stack. It ignores other objects.
func (m *machine) setInDict(pairs []any) {
	if d, ok := m.top().(*dict); ok {
		for i := 0; i < len(pairs); i += 2 {
			d.keys, d.values = append(d.keys, pairs[i]), append(d.values, pairs[i+1])
		}
	}
}

// readBytes reads n bytes of the pickle. It checks the limit first, so that a false length allocates nothing.
func (m *machine) readBytes(n int) []byte {
	m.left -= n
	if m.left < 0 {
		panic(fmt.Sprintf("it is longer than %d bytes", maxPickle))
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(m.r, b); err != nil {
		panic("it has no end")
	}
	return b
}

// readUnsigned reads an unsigned little-endian integer of width bytes, at most 8.
func (m *machine) readUnsigned(width int) int {
	var b [8]byte
	copy(b[:], m.readBytes(width))
	return int(binary.LittleEndian.Uint64(b[:]))
}

// readLine reads a text up to a newline.
func (m *machine) readLine() string {
	var text []byte
	for c := m.readBytes(1)[0]; c != '\n'; c = m.readBytes(1)[0] {
		text = append(text, c)
	}
	return string(text)
}

// decodeLong decodes a signed little-endian integer. It returns an int, or the bytes as a string if there are more than 8.
func decodeLong(b []byte) any {
	if len(b) > 8 {
		return string(b)
	}
	var v int64
	for i, c := range b {
		v |= int64(c) << (8 * i)
	}
	unusedBits := 64 - 8*len(b)
	return int(v << unusedBits >> unusedBits) // The two shifts extend the sign.
}
