//go:build !broken

package main

import (
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

func main() { member.Main(newShop(processingunit.Config{}, charge)) }
