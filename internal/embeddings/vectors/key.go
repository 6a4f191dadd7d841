package vectors

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/metrixml/metrix/dataset"
)

// Key identifies an image by its contents. It is the first 16 bytes of a SHA-256.
type Key [16]byte

// KeyOf is the key of an image with the given contents.
func KeyOf(contents []byte) Key {
	sum := sha256.Sum256(contents)
	return Key(sum[:len(Key{})])
}

// KeyOfImage returns the key of image i of a split: a hash of its file and its box, or of its pixels if it is in a raw pack.
func KeyOfImage(split *dataset.Split, i int, raw bool) (Key, error) {
	if raw {
		img, err := split.Decode(i)
		if err != nil {
			return Key{}, err
		}
		// The width is appended, so that images with the same samples and different shapes get different keys.
		return KeyOf(append(img.Pix, byte(img.Rect.Dx()), byte(img.Rect.Dx()>>8))), nil
	}
	var key Key
	sum, err := split.Sum(i) // The sum begins with the file's SHA-256.
	if err == nil {
		err = key.UnmarshalText([]byte(sum[:2*len(key)]))
	}
	if err != nil {
		return key, err
	}
	if box := split.Images[i].Box; !box.Empty() {
		key = KeyOf(append(key[:], box.String()...))
	}
	return key, nil
}

// MarshalText implements encoding.TextMarshaler.
func (k Key) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, k[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(text []byte) error {
	if len(text) != 2*len(k) {
		return fmt.Errorf("%.40q is no key of an image", text)
	}
	_, err := hex.Decode(k[:], text)
	return err
}
