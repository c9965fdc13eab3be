// Package structures follows one large structure through the life of a grid of three members. It has only tests,
// under the build tag proof. -structures.elements sets the size.
package structures
