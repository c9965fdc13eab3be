package source

import (
	"context"
	"time"
)

// Stamper is a Source that can tell cheaply whether anything has changed, so that an idle reader leaves its database idle.
type Stamper interface {
	// Stamps returns the present Stamps. Callers share a query that has begun at most maxAge before the call.
	Stamps(ctx context.Context, maxAge time.Duration) (Stamps, error)
}

// Stamps are texts that change whenever a part of the database may have changed. An empty one is unknown. What is read
// after a stamp stays valid while that is the same.
type Stamps struct {
	// Rows is about the contents of all tables, and Log about the result of Source.Log.
	Rows, Log string
	// Catalog is about the definitions of the reader's tables, and the settings that following depends on.
	Catalog string
}
