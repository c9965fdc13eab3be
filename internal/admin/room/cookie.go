package room

import (
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
)

const (
	// cookieAge outlasts any queue. A cookie without an age would be lost with the browser's window.
	cookieAge = 7 * 24 * time.Hour
	// embeddedSuffix names the cookie for a frame or a script of another site, where browsers neither store nor send the
	// usual one. It is partitioned by that site (CHIPS). In a browser without partitions, one name would let any site replace a place.
	embeddedSuffix = ".embedded"
)

func cookieName(unit, name string) string {
	return "spacegrid." + url.QueryEscape(unit) + "." + url.QueryEscape(name)
}

// cookieOf returns the name of a login's cookie. Each has its own, so that a visitor who logs out and in again keeps the place.
func (r *Room) cookieOf(user uint64) string {
	if user == 0 {
		return r.cookie
	}
	return r.cookie + "." + strconv.FormatUint(user, 36)
}

// offer is a ticket that a request has brought.
type offer struct {
	text     string
	embedded bool // it is from a cookie with embeddedSuffix
}

// cookies returns the tickets of the visitor's login, and from before the login.
func (v *visit) cookies() (offers []offer) {
	names := []string{v.room.cookieOf(v.user)}
	if v.user != 0 {
		names = append(names, v.room.cookie)
	}
	for _, name := range names {
		if c, err := v.r.Cookie(name); err == nil {
			offers = append(offers, offer{text: c.Value})
		}
		if c, err := v.r.Cookie(name + embeddedSuffix); err == nil {
			offers = append(offers, offer{text: c.Value, embedded: true})
		}
	}
	return offers
}

// isEmbedded reports whether a request without a ticket comes from a frame, or from a script of another site. A frame's own
// requests do not tell whose page it is in, so any frame counts.
func isEmbedded(r *http.Request) bool {
	dest := r.Header.Get("Sec-Fetch-Dest")
	return dest == "iframe" || dest == "frame" || r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Header.Get("Sec-Fetch-Mode") == "cors"
}

// isLoopback reports whether a request names a host that browsers treat as secure without TLS.
func isLoopback(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || parseAddress(host).IsLoopback()
}

// give sends a ticket to the visitor.
func (v *visit) give(t *ticket, text string) {
	v.w.Header().Set(Header, text)
	v.w.Header().Set("Cache-Control", httproute.Private)
	cookie := &http.Cookie{ //nolint:gosec // a browser would drop a secure cookie of a site without TLS
		Name: v.room.cookieOf(t.user), Value: text, Path: "/", MaxAge: int(cookieAge.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: v.r.TLS != nil || v.r.Header.Get("X-Forwarded-Proto") == "https",
	}
	switch {
	case v.embedded && (cookie.Secure || isLoopback(v.r)):
		cookie.Name, cookie.SameSite, cookie.Secure, cookie.Partitioned = cookie.Name+embeddedSuffix, http.SameSiteNoneMode, true, true
	case v.r.Header.Get("Sec-Fetch-Site") == "cross-site" && v.r.Method != http.MethodGet:
		return // the browser has withheld its cookie, which this one would replace
	}
	http.SetCookie(v.w, cookie)
}
