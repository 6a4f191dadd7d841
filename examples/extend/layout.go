package main

import (
	"encoding/csv"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset"
)

const index = "images.csv"

// table is a folder with images.csv, whose lines are "split,class,path": train,vase,photos/17.jpg.
func table() dataset.Layout {
	return dataset.Layout{
		Name: "csv", Marks: index, Advice: "give the folder that it lies in", Open: openTable,
		Has: func(dir string) bool {
			_, err := os.Stat(filepath.Join(dir, index))
			return err == nil
		},
	}
}

func openTable(dir string) (*dataset.Set, error) {
	file, err := os.Open(filepath.Join(dir, index))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	r := csv.NewReader(file)
	r.FieldsPerRecord = 3
	splits := map[string]*dataset.Split{"train": {Root: dir}, "test": {Root: dir}}
	for {
		record, err := r.Read()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file.Name(), err)
		}
		split, ok := splits[record[0]]
		if !ok {
			line, _ := r.FieldPos(0)
			return nil, fmt.Errorf("%s:%d: the split is %q; it must be train or test", file.Name(), line, record[0])
		}
		class := slices.Index(split.Classes, record[1])
		if class < 0 {
			class = len(split.Classes)
			split.Classes = append(split.Classes, record[1])
		}
		split.Images = append(split.Images, dataset.Image{Class: class, Path: record[2]})
	}
	return &dataset.Set{Name: filepath.Base(dir), Root: dir, Layout: "csv", Train: splits["train"], Test: splits["test"]}, nil
}
