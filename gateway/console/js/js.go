// Package js holds spacegrid.js, the JavaScript module for watches. The HTTP port and the live routes of units serve
// it.
package js

import _ "embed" // for the module

//go:embed spacegrid.js
var module string

// Module returns the source of spacegrid.js.
func Module() string { return module }
