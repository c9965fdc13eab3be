// Command shop is a web shop that scales with its load. Package webshop has its processing unit.
package main

import (
	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/member"
)

func main() { member.Main(webshop.New(webshop.FlatRate)) }
