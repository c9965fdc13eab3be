// Package outside tests Spacegrid as its users get it: from a git URL into an empty module, and from npm
// pack into an empty directory. It has only tests, which `make outside` and `make openapi-python` run. They need
// git, curl, PostgreSQL, Node 26 with npm, and for the generated client Python 3.15.
//
// The repository is a local copy of the working tree. Its tag never changes, so Go's build cache serves
// every package that has not changed since the last run.
package outside
