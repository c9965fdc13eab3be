// Command shop is a web shop that scales with its load. Package storefront has its processing unit.
package main

import (
	"github.com/spacegrid/spacegrid/examples/shop/storefront"
	"github.com/spacegrid/spacegrid/member"
)

func main() { member.Main(storefront.New(storefront.FlatRate)) }
