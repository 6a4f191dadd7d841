package main

import (
	"fmt"
	"testing"

	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

func TestDatasetsAreDrawnByTheirWeights(t *testing.T) {
	var classes []sampler.Class
	for i := range 1000 {
		classes = append(classes, sampler.Class{Name: fmt.Sprint("station/", i), Images: 2})
	}
	for i := range 100 {
		classes[i].Name = fmt.Sprint("campus/", i)
	}
	choose, err := byDataset(map[string]int{"campus": 3}).Build(classes)
	if err != nil {
		t.Fatal(err)
	}
	campus := 0
	for step := range run.Step(250) {
		for _, class := range choose(1, step, 4) {
			if class < 100 {
				campus++
			}
		}
	}
	if campus < 700 || campus > 800 {
		t.Errorf("%d of 1000 classes are of campus, instead of about 750", campus)
	}
}
