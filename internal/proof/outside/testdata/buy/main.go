// Command buy calls a method with the light client. The test weighs it.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/spacegrid/spacegrid/grid/client"
)

type purchase struct {
	ID    string `grid:"id,key"`
	SKU   string `grid:"sku"`
	Count int    `grid:"count"`
}

func main() {
	ctx := context.Background()
	g, err := client.Dial(ctx, os.Getenv("SPACEGRID_ADDR"))
	if err != nil {
		log.Fatal(err)
	}
	defer g.Close()
	fmt.Println(client.Method[purchase, purchase]{Unit: "shop", Name: "order"}.CallOnce(ctx, g, "o1", purchase{"o1", "tea", 1}))
}
