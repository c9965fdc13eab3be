package main

import (
	"crypto/subtle"
	"flag"
	"net/http"

	"github.com/spacegrid/spacegrid/processingunit"
)

var presaleCode = flag.String("code", "presale", "the password with which buyers log in")

var errWrongCode = processingunit.Refusal("wrong-code")

// login accepts any name with the presale code. A real shop would verify its session cookie here.
func login(r *http.Request) (user string, err error) {
	user, code, _ := r.BasicAuth()
	if user == "" || subtle.ConstantTimeCompare([]byte(code), []byte(*presaleCode)) != 1 {
		return "", errWrongCode
	}
	return user, nil
}

// identify fills in what a visitor must not choose.
func (s *shop) identify(r *http.Request, o *order) (user string, err error) {
	o.Turn = s.room.Ticket(r)
	o.Buyer, err = login(r)
	return o.Buyer, err
}
