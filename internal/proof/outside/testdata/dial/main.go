// Command dial only connects, with package grid. The test compares its size with that of the light client.
package main

import (
	"context"
	"log"
	"os"

	"github.com/spacegrid/spacegrid/grid"
)

func main() {
	g, err := grid.Dial(context.Background(), os.Getenv("SPACEGRID_ADDR"))
	if err != nil {
		log.Fatal(err)
	}
	defer g.Close()
}
