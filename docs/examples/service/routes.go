package main

import (
	"context"
	"errors"
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type itemReview struct {
	Item   string `grid:"item,key"`
	Author string `grid:"author,key"`
	Stars  int    `grid:"stars"`
}

type session struct {
	Token string `grid:"token,key"`
	User  string `grid:"user"`
}

var (
	review   = processingunit.Method[itemReview, itemReview]{Unit: "shop", Name: "review"}
	errLogIn = processingunit.Refusal("log-in")
)

func addTypedRoutes(u *processingunit.Unit) {
	reviews, sessions := processingunit.Space[itemReview](u, "reviews"), processingunit.Space[session](u, "sessions")
	review.Handle(u, func(_ context.Context, tx *grid.Tx, v itemReview) (itemReview, error) {
		return v, reviews.In(tx).Write(v)
	})
	userOf := func(r *http.Request) (string, error) {
		cookie, err := r.Cookie("session")
		if err != nil || cookie.Value == "" {
			return "", errLogIn
		}
		s, err := sessions.Read(r.Context(), cookie.Value)
		if errors.Is(err, grid.ErrNotFound) {
			return "", errLogIn
		}
		return s.User, err
	}

	quote.Route(u, "GET /quotes/{item}", nil)
	review.Route(u, "POST /items/{item}/reviews", func(r *http.Request, v *itemReview) (user string, err error) {
		v.Author, err = userOf(r) // or the refusal errLogIn
		return v.Author, err
	})
}
