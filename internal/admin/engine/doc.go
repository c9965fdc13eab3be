// Package engine gives this module's ports, units and programs the parts of a [grid.Grid] that
// applications do not use.
//
// The methods of Grid that return these parts are released, and deprecated. The product calls these
// functions instead, which are inlined.
package engine
