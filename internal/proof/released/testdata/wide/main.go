// Command wide is a client for the spaces of TestWideSpaceAcrossReleases. It prints which of its requests succeed.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/spacegrid/spacegrid/grid/client"
)

type row struct {
	ID   string `grid:"id,key"`
	User string `grid:"user"`
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	g, err := client.Dial(ctx, os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	defer g.Close()
	for _, name := range []string{"plain", "users", "orders"} {
		s, err := client.OpenSpace[row](ctx, g, name)
		if err != nil {
			log.Fatal(err)
		}
		_, read := s.Read(ctx, "1")
		_, written := s.Write(ctx, row{ID: "2", User: "nobody"})
		fmt.Println(name, read == nil, written == nil)
		log.Println(name, read, written)
	}
}
