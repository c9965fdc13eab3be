// Package version says which release of Spacegrid this source is. Whatever shows a
// version to users or to other members takes it from here.
package version

// Program is the version of the program, as Semantic Versioning has it and without a v
// before it.
const Program = "0.8.0-dev"
