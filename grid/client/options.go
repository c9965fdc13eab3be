package client

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// WithLease sets the entry's lease (its time to live). Forever overrides the space's default.
func WithLease(d time.Duration) WriteOption { return func(o *space.Op) { o.Lease = d } }

// KeepLease makes a write keep an existing entry's expiry time.
func KeepLease() WriteOption { return func(o *space.Op) { o.Flags |= space.FlagKeepLease } }

// IfAbsent makes a write fail with ErrExists if the key is present.
func IfAbsent() WriteOption { return func(o *space.Op) { o.Mode = space.ModeInsert } }

// IfPresent makes a write fail with ErrNotFound if the key is absent.
func IfPresent() WriteOption { return func(o *space.Op) { o.Mode = space.ModeUpdate } }

// IfVersion makes a write, take or change fail with ErrConflict unless the entry has this version.
func IfVersion(v Version) WriteOption { return func(o *space.Op) { o.Match = v } }

// OrCreate makes a change start from an empty entry if the key is absent.
func OrCreate() WriteOption { return func(o *space.Op) { o.Flags |= space.FlagCreate } }

// RenewLease makes a change by key restart the entry's lease: d, Forever, or 0 for the space's default.
func RenewLease(d time.Duration) ChangePart { return typed.Renewal(d) }

// AllowScan lets a take or change by filter scan any number of entries when no index applies, instead of
// failing with ErrScanRefused.
func AllowScan() WriteOption { return func(o *space.Op) { o.Flags |= space.FlagAllowScan } }

// Wait makes a take block for up to d instead of failing with ErrNotFound. Forever blocks until the
// context ends.
func Wait(d time.Duration) WriteOption { return func(o *space.Op) { o.Wait = d } }
