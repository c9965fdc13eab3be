// Package friend lets a public package offer functions to the rest of this module without exporting them.
//
// Every exported name outside internal/ must keep working in all later releases. A function that only the engine needs
// therefore belongs into an internal package. That is impossible if it uses private fields of a public type, or if the
// public package calls it too. Such a function becomes an exported method of an unexported type, which only this
// package can return: the way to it is an unexported method, which the public type gets by embedding.
//
//	// In package space:
//	type privateAPI struct{}
//	type friendAccess = friend.Access[privateAPI] // the alias keeps the embedded field unexported
//	type Partition struct{ friendAccess }
//	var _ friendAccess = Partition{}.friendAccess // linters see no other use of the field
//	func (privateAPI) Delayed(p *Partition) bool
//
//	// In any package of this module:
//	friend.Of[*space.Partition]().Delayed(p)
//
// The compiler checks and inlines these calls as it does any others.
package friend

// Access offers the methods of API, an empty struct. It has no size as the first field of a struct.
type Access[API any] struct{}

func (Access[API]) api() (api API) { return api }

// Of returns the API that T offers with an embedded [Access].
func Of[T interface{ api() API }, API any]() API { return Access[API]{}.api() }

// Methods holds the optional methods of a value that callers know only by an interface, such as a sink.
// A public type embeds it under an unexported alias.
type Methods struct{ receiver any }

// MethodsOf returns Methods with those of a receiver.
func MethodsOf[T any](receiver T) Methods { return Methods{receiver} }

func (m Methods) methods() any { return m.receiver }

// As is the type assertion v.(I), for which the embedded [Methods] of v count too.
func As[I, T any](v T) (I, bool) {
	if own, ok := any(v).(I); ok {
		return own, true
	}
	var receiver any
	if holder, ok := any(v).(interface{ methods() any }); ok {
		receiver = holder.methods()
	}
	found, ok := receiver.(I)
	return found, ok
}
