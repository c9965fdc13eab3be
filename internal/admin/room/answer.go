package room

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// answerJSON is the body of a response that does not admit. Its first fields are those of a typed route's errors.
type answerJSON struct {
	Refusal     string `json:"refusal"`
	Error       string `json:"error"`
	Effect      string `json:"effect"`
	State       string `json:"state,omitempty"`
	Position    int64  `json:"position,omitempty"`
	WaitSeconds int64  `json:"wait_seconds,omitempty"`
	Replaced    string `json:"replaced,omitempty"`
	Ticket      string `json:"ticket,omitempty"`
}

// answer tells a visitor the place.
func (v *visit) answer(p *Place, ticket string, retry time.Duration) {
	status, kind := http.StatusTooManyRequests, hosting.RoomWaiting
	if p.State == string(Closed) {
		status, kind = http.StatusGone, hosting.RoomClosed
	}
	v.count(kind)
	title, text := describe(p)
	switch asPage := v.begin(status, retry); {
	case !asPage:
		v.writeJSON(&answerJSON{
			Refusal: kind.String(), Error: title + " " + text, Effect: v.effect(), State: p.State, Position: p.Position, WaitSeconds: int64(p.Wait.Seconds()),
			Replaced: p.Replaced, Ticket: ticket,
		})
	case v.room.config.Page != nil:
		v.room.config.Page(v.w, v.r, *p)
	default:
		v.writePage(title, text, p.Position > 0 || p.State == string(BeforeStart))
	}
}

// refuse answers a request that gets no place. retry is 0 if repeating it would not help.
func (v *visit) refuse(kind hosting.RoomAnswer, status int, text string, retry time.Duration) {
	v.refuseAs(kind, kind.String(), status, text, retry)
}

// refuseAs is refuse with a code of the application's.
func (v *visit) refuseAs(kind hosting.RoomAnswer, refusal string, status int, text string, retry time.Duration) {
	v.count(kind)
	if v.begin(status, retry) {
		v.writePage(http.StatusText(status), text, retry > 0)
		return
	}
	v.writeJSON(&answerJSON{Refusal: refusal, Error: text, Effect: v.effect()})
}

func (v *visit) count(kind hosting.RoomAnswer) { v.store.counts.Answers[kind].Add(1) }

// effect is that of a request which is not admitted. One with a key may be a repeat, whose first attempt is still on its way.
func (v *visit) effect() string {
	if v.hasKey() {
		return "unknown"
	}
	return "none"
}

func (v *visit) writeJSON(a *answerJSON) {
	_ = json.NewEncoder(v.w).Encode(a) //nolint:errchkjson // it fails only if the client has left
}

// begin sends the header of a response, and reports whether a page must follow, or else JSON.
func (v *visit) begin(status int, retry time.Duration) (asPage bool) {
	h, seconds := v.w.Header(), strconv.FormatInt(int64((retry+time.Second-1)/time.Second), 10)
	h.Set("Cache-Control", "no-store")
	if retry > 0 {
		h.Set("Retry-After", seconds)
	}
	h.Set("Content-Type", "application/json")
	if asPage = strings.Contains(v.r.Header.Get("Accept"), "text/html"); asPage {
		h.Set("Content-Type", "text/html; charset=utf-8")
		if retry > 0 {
			h.Set("Refresh", seconds+refreshTarget(v.r))
		}
	}
	v.w.WriteHeader(status)
	return asPage
}

// refreshTarget sends the browser back to the page of a form, since a refresh cannot repeat a POST.
func refreshTarget(r *http.Request) string {
	if r.Method == http.MethodGet {
		return ""
	}
	if from, err := url.Parse(r.Referer()); err == nil && from.Host == r.Host && from.Host != "" {
		return "; url=" + from.String()
	}
	return "; url=/"
}

// describe returns a place in words.
func describe(p *Place) (title, text string) {
	title = fmt.Sprintf("You are number %d in the queue.", p.Position)
	switch Phase(p.State) {
	case Closed:
		if title = p.Message; title == "" {
			title = "The queue is closed."
		}
		if text = "Nobody is admitted."; p.Position > 0 {
			text = fmt.Sprintf("If it opens again, you are number %d.", p.Position)
		}
	case BeforeStart:
		title, text = "The queue opens in "+roughly(p.Wait)+".", "Everyone who is here by then gets a random place."
	case Paused:
		text = "Admission is paused."
	default:
		text = "Your turn comes in " + roughly(p.Wait) + "."
	}
	switch p.Replaced {
	case "expired":
		text += " The time of your earlier ticket was over."
	case "other-login":
		text += " Your earlier ticket belongs to another login."
	case "invalid":
		text += " Your earlier ticket is not valid here."
	}
	return title, text
}

func roughly(d time.Duration) string {
	switch {
	case d < time.Minute:
		return "less than a minute"
	case d < 90*time.Second:
		return "about a minute"
	case d < 2*time.Hour:
		return fmt.Sprintf("about %d minutes", d.Round(time.Minute)/time.Minute)
	}
	return fmt.Sprintf("about %d hours", d.Round(time.Hour)/time.Hour)
}

// page needs no script and no further request, not even for an icon.
const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="data:,">
<title>%[1]s</title>
<main style="max-width: 32rem; margin: 20vh auto 0; padding: 0 1rem; font: 1.1rem/1.5 system-ui, sans-serif">
<h1>%[1]s</h1>
<p>%[2]s</p>
%[3]s</main>
`

func (v *visit) writePage(title, text string, reloads bool) {
	note := ""
	if reloads {
		note = "<p><small>Keep this page open. It reloads by itself, and you keep your place.</small></p>\n"
	}
	fmt.Fprintf(v.w, page, html.EscapeString(title), html.EscapeString(text), note)
}
