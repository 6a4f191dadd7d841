package coordinator

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"
)

// The Raft log is stored in a file of the database bbolt, as a tree of pages. A bucket is bbolt's name for a nested tree of keys.
//
// bbolt trusts the types, sizes and links of its pages, even in its own check. With one wrong byte it can read beyond the file, or
// follow a cycle until the memory is full, and no recover helps then. So the pages are checked first, in a copy of the file.
// This is the format, with the size of each field in bytes. Numbers are in the machine's byte order:
//
//	page            id 8, type 2, count 2, further pages 4, then count elements
//	meta page       after the header: 16 other bytes, the root bucket 16, the page of the free list 8
//	branch element  offset of the key 4, size of the key 4, child page 8
//	leaf element    flags 4, offset of the key 4, size of the key 4, size of the value 4
//	bucket          root page 8, sequence 8, then its only page if the root is 0
//
// The file begins with two meta pages. A branch page links to child pages, and a leaf page has keys with their values. The offset of a key
// counts from its element, and a leaf's value follows its key. A page that is too long continues in further (overflow) pages.
// The free list is a page with the ids of the unused pages, 8 bytes each.
const (
	metaPages   = 2
	headerSize  = 16 // bytes in the header of a page, and of a bucket
	elementSize = 16

	// The first three constants are types of pages. bucketFlag marks a leaf element whose value is a bucket.
	branchPage   = 0x01
	leafPage     = 0x02
	freeListPage = 0x10
	bucketFlag   = 0x01
	longFreeList = 0xFFFF // a count which says that the first element is the count
	// deepestTree bounds the depth of the recursion; a deeper tree counts as damaged.
	deepestTree = 32
)

// These are the offsets of fields, in bytes.
const (
	pageTypeAt     = 8
	pageCountAt    = 10
	pageOverflowAt = 12 // the number of further pages
	metaRootAt     = 16 // after the header
	metaFreeListAt = 32 // after the header
	branchChildAt  = 8
)

// checkPages finds the damage on which bbolt would hang or panic, now or at a later write.
func checkPages(path string) error {
	// Opening takes the file's lock, for which it waits up to lockPatience. The mode 0 is unused, since no file is created.
	db, err := bbolt.Open(path, 0, &bbolt.Options{Timeout: lockPatience, ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close() //nolint:errcheck // nothing was written
	file, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return db.View(func(tx *bbolt.Tx) (firstErr error) {
		// tx.Size is the size of the database according to its meta page. A shorter file has been cut off.
		if tx.Size() > int64(len(file)) {
			return fmt.Errorf("it has %d of its %d bytes", len(file), tx.Size())
		}
		p := pages{file: file[:tx.Size()], pageBytes: uint64(db.Info().PageSize), visited: map[uint64]bool{}}
		// bbolt writes the two meta pages in turn, so the transaction's number says which is current.
		meta := file[uint64(tx.ID()%metaPages)*p.pageBytes+headerSize:] // bbolt has verified its checksum
		if err := cmp.Or(p.checkTree(uint64At(meta, metaRootAt), 0), p.checkFreeList(uint64At(meta, metaFreeListAt))); err != nil {
			return err
		}
		// Now bbolt's own check is safe. It sends its errors on a channel, which must be read to the end.
		for err := range tx.Check() {
			firstErr = cmp.Or(firstErr, err)
		}
		return firstErr
	})
}

// pages is a bbolt file, of which each page may be visited once.
type pages struct {
	file      []byte
	pageBytes uint64          // bytes per page
	visited   map[uint64]bool // by page id; a second link to a page is damage, such as a cycle
}

// These functions read a number at a byte offset. All return uint64, so that sums of offsets and sizes cannot overflow.
func uint16At(b []byte, at uint64) uint64 { return uint64(binary.NativeEndian.Uint16(b[at:])) }
func uint32At(b []byte, at uint64) uint64 { return uint64(binary.NativeEndian.Uint32(b[at:])) }
func uint64At(b []byte, at uint64) uint64 { return binary.NativeEndian.Uint64(b[at:]) }

// hasPage reports whether the file has a page with this id, other than a meta page.
func (p pages) hasPage(id uint64) bool {
	return id >= metaPages && id < uint64(len(p.file))/p.pageBytes
}

// visit marks a page as visited, and returns it together with its overflow pages.
func (p pages) visit(id uint64) ([]byte, error) {
	if !p.hasPage(id) || p.visited[id] {
		return nil, fmt.Errorf("a link to page %d is wrong", id)
	}
	p.visited[id] = true
	page := p.file[id*p.pageBytes:]
	overflowPages := uint32At(page, pageOverflowAt)
	// A page begins with its own id.
	if uint64At(page, 0) != id || !p.hasPage(id+overflowPages) {
		return nil, fmt.Errorf("the header of page %d is wrong", id)
	}
	return page[:(1+overflowPages)*p.pageBytes], nil
}

// checkTree checks the page id, and all that is below it. depth is the number of nodes above it.
func (p pages) checkTree(id uint64, depth int) error {
	page, err := p.visit(id)
	if err != nil {
		return err
	}
	return p.checkNode(page, depth)
}

var errPage = errors.New("a page has a wrong type or size")

// checkNode checks a branch or a leaf, and all that is below it.
func (p pages) checkNode(page []byte, depth int) error {
	kind, count := uint16At(page, pageTypeAt), uint16At(page, pageCountAt)
	// Only a leaf may be empty.
	checkElement := p.checkLeafElement
	if kind == branchPage && count > 0 {
		checkElement = p.checkBranchElement
	} else if kind != leafPage {
		return errPage
	}
	if headerSize+count*elementSize > uint64(len(page)) || depth > deepestTree {
		return errPage
	}
	for i := range count {
		if err := checkElement(page[headerSize+i*elementSize:], depth+1); err != nil {
			return err
		}
	}
	return nil
}

// checkBranchElement checks that a key lies within its page, and then checks the child. element extends to the end of the page.
func (p pages) checkBranchElement(element []byte, depth int) error {
	offset, keySize := uint32At(element, 0), uint32At(element, 4)
	if keySize == 0 || offset+keySize > uint64(len(element)) {
		return errPage
	}
	return p.checkTree(uint64At(element, branchChildAt), depth)
}

// checkLeafElement checks that a key and its value lie within their page. If the value is a bucket, it checks that too.
// element extends to the end of the page.
func (p pages) checkLeafElement(element []byte, depth int) error {
	flags, offset := uint32At(element, 0), uint32At(element, 4)
	keySize, valueSize := uint32At(element, 8), uint32At(element, 12)
	if keySize == 0 || offset+keySize+valueSize > uint64(len(element)) {
		return errPage
	}
	value := element[offset+keySize:][:valueSize]
	if flags == 0 { // An ordinary value links to no page.
		return nil
	}
	// Any other element must be a bucket, whose value begins with the bucket's header.
	if flags != bucketFlag || len(value) < headerSize {
		return errPage
	}
	if root := uint64At(value, 0); root != 0 { // The bucket has pages of its own.
		return p.checkTree(root, depth)
	}
	// The bucket is inline: its only page follows the header, and must be a leaf.
	inlinePage := value[headerSize:]
	if len(inlinePage) < headerSize || uint16At(inlinePage, pageTypeAt) != leafPage {
		return errPage
	}
	// An inline bucket has nothing below it. It is checked at the greatest depth, so that any further bucket in it counts as damage.
	return p.checkNode(inlinePage, max(depth, deepestTree))
}

// checkFreeList checks the list of free pages. It must follow checkTree, so that it can reject a free page that is in use.
func (p pages) checkFreeList(id uint64) error {
	page, err := p.visit(id)
	if err != nil {
		return err
	}
	count, list := uint16At(page, pageCountAt), page[headerSize:]
	if count == longFreeList {
		count = uint64At(list, 0)
		list = list[8:]
	}
	if uint16At(page, pageTypeAt) != freeListPage || count > uint64(len(list))/8 {
		return errPage
	}
	for i := range count {
		if free := uint64At(list, 8*i); !p.hasPage(free) || p.visited[free] {
			return fmt.Errorf("page %d cannot be free", free)
		}
	}
	return nil
}
