//go:build !cgo

package budget

const usesCgo = false
