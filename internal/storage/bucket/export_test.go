package bucket

// StoreOf returns the store of a folder.
func StoreOf(f *Folder) Store { return f.store }

// FolderOf returns the root folder of a store.
func FolderOf(s Store) *Folder { return &Folder{url: "test://bucket", store: s} }
