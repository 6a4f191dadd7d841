package main

import (
	"fmt"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/recipe"
)

// printHours estimates the recipes of the paper's table for SOP on one GPU.
func printHours() error {
	fmt.Println("\n| recipe | estimated hours on an H100 | estimated hours on a T4 |\n|---|---|---|")
	var total dryrun.Hours
	for _, loss := range []string{"contrastive", "multi_similarity", "proxy_anchor"} {
		for _, mixup := range []string{"baseline", "metrix_input", "metrix_feature", "metrix_embed"} {
			name := "sop/" + loss + "_" + mixup
			h, err := hours("recipes/" + name + ".yaml")
			if err != nil {
				return err
			}
			fmt.Printf("| `%s` | %.1f | %.0f |\n", name, h.H100, h.T4)
			total.H100, total.T4 = total.H100+h.H100, total.T4+h.T4
		}
	}
	fmt.Printf("| all twelve | %.0f | %.0f |\n", total.H100, total.T4)
	return nil
}

func hours(path string) (none dryrun.Hours, err error) {
	r, err := recipe.Load(path)
	if err != nil {
		return none, err
	}
	data, train, err := dryrun.Expected(r)
	if err != nil {
		return none, err
	}
	plan, err := dryrun.Of(r, nil, data, train)
	if err != nil {
		return none, err
	}
	return plan.Hours(r)
}
