// Train trains on a folder of labelled images: train IMAGES OUT [KEY=VALUE...]
package main

import (
	"context"
	"log"
	"os"

	"github.com/metrixml/metrix/app"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: train IMAGES OUT [KEY=VALUE...]")
	}
	result, err := app.Train(context.Background(), app.TrainOptions{Data: os.Args[1], Out: os.Args[2], Set: os.Args[3:]})
	if err != nil {
		log.Fatal(err)
	}
	if result.Test == nil {
		log.Println("the run tested nothing")
		return
	}
	log.Println("MAP@R", result.Test.MAPAtR, "of", result.Tested.Description, result.Tested.Warnings)
}
