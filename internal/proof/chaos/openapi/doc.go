// Package openapi checks that the clients which OpenAPI Generator writes for the HTTP port compile.
//
// It has only a test, which `make openapi-clients` runs. That installs the generator with Maven, and TypeScript with npm.
package openapi
