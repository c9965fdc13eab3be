package web

import "github.com/spacegrid/spacegrid/internal/network/access"

// routeRights lists the right that each route requires on a secured grid. A route without a row is
// rejected. An access level is required on at least some keys of the space in the path; the grid's
// guard checks the actual keys.
var routeRights = map[string]access.Right{
	"GET /healthz": access.Anyone, "GET /readyz": access.Anyone, "GET /primaryz": access.Anyone, "GET /openapi.json": access.Anyone,
	"GET /v1/errors": access.Anyone, "GET /v1/errors/{code}": access.Anyone,
	"GET /v1/ws": access.Anyone, // a page logs in with its first message

	// These show what the user may see.
	"GET /v1/whoami": access.LoggedIn, "GET /v1/spaces": access.LoggedIn, "GET /v1/spaces/{space}": access.LoggedIn,
	"GET /v1/changes": access.LoggedIn, "POST /v1/changes": access.LoggedIn,
	"POST /v1/spaces": access.LoggedIn, // and to own the space that its body names

	"GET /metrics": access.Monitor, "GET /v1/status": access.Monitor, "GET /v1/members": access.Monitor,
	"GET /v1/partitions": access.Monitor, "GET /v1/pump": access.Monitor, "GET /v1/sinks": access.Monitor,
	"GET /v1/subscriptions": access.Monitor, "GET /v1/units": access.Monitor,
	"GET /v1/overview": access.Monitor, "GET /v1/history": access.Monitor, "GET /v1/scale": access.Monitor,

	"PATCH /v1/scale": access.Operate, "DELETE /v1/members/{member}": access.Operate,
	"POST /v1/members/{member}/drain": access.Operate, "POST /v1/members/{member}/undrain": access.Operate,
	"POST /v1/members/{member}/drain-leaders": access.Operate, "POST /v1/members/{member}/undrain-leaders": access.Operate,
	"POST /v1/members/{member}/leave": access.Operate, "POST /v1/members/{member}/lost": access.Operate,
	"POST /v1/partitions/{partition}/move": access.Operate, "DELETE /v1/partitions/{partition}/move": access.Operate,

	"GET /v1/story":                                 access.Operate,
	"GET /v1/events":                                access.Operate,
	"GET /v1/profiles/{kind}":                       access.Operate,
	"POST /v1/sinks":                                access.Operate,
	"PATCH /v1/sinks/{sink}":                        access.Operate,
	"DELETE /v1/sinks/{sink}":                       access.Operate,
	"POST /v1/sinks/{sink}/resync":                  access.Operate,
	"POST /v1/sinks/{sink}/pause":                   access.Operate,
	"POST /v1/sinks/{sink}/resume":                  access.Operate,
	"POST /v1/sinks/{sink}/flush":                   access.Operate,
	"GET /v1/sinks/{sink}/letters":                  access.Operate,
	"POST /v1/sinks/{sink}/letters/{letter}/replay": access.Operate,
	"DELETE /v1/sinks/{sink}/letters/{letter}":      access.Operate,

	"GET /v1/spaces/{space}/entries":        access.Read,
	"GET /v1/spaces/{space}/entries/{key}":  access.Read,
	"GET /v1/spaces/{space}/elements":       access.Read,
	"GET /v1/spaces/{space}/elements/{key}": access.Read,
	"GET /v1/spaces/{space}/page":           access.Read,
	"POST /v1/spaces/{space}/read":          access.Read,
	"POST /v1/spaces/{space}/query":         access.Read,
	"POST /v1/spaces/{space}/aggregate":     access.Read,
	"POST /v1/spaces/{space}/explain":       access.Read,

	"DELETE /v1/spaces/{space}/entries":       access.Take,
	"DELETE /v1/spaces/{space}/entries/{key}": access.Take,
	"POST /v1/spaces/{space}/take":            access.Take,
	"POST /v1/spaces/{space}/claim":           access.Take,
	"POST /v1/spaces/{space}/ack":             access.Take,
	"POST /v1/spaces/{space}/nack":            access.Take,
	"POST /v1/spaces/{space}/extend":          access.Take,

	"POST /v1/spaces/{space}/entries":        access.Write,
	"PUT /v1/spaces/{space}/entries":         access.Write,
	"PATCH /v1/spaces/{space}/entries":       access.Write,
	"PUT /v1/spaces/{space}/entries/{key}":   access.Write,
	"PATCH /v1/spaces/{space}/entries/{key}": access.Write,
	"POST /v1/spaces/{space}/change":         access.Write,

	"PATCH /v1/spaces/{space}": access.Own, "DELETE /v1/spaces/{space}": access.Own,

	"GET /v1/locks/{name}": access.Read, "POST /v1/locks/{name}": access.Write, "POST /v1/rates/{name}": access.Write,
	"POST /v1/locks/{name}/renew": access.Write, "POST /v1/locks/{name}/unlock": access.Write,
	"GET /v1/spaces/{space}/hot-keys": access.Read, "GET /v1/spaces/{space}/jobs": access.Read,
	"POST /v1/spaces/{space}/jobs/cancel": access.Take, "POST /v1/spaces/{space}/jobs/retry": access.Write,
	"POST /v1/spaces/{space}/jobs/reschedule":  access.Write,
	"POST /v1/schedules/{unit}/{schedule}/run": access.Operate, "DELETE /v1/schedules/{unit}/{schedule}": access.Operate,

	"GET /v1/units/{unit}/load":       access.Monitor,
	"POST /v1/units/{unit}/{handler}": access.Call,

	"GET /v1/rooms": access.Monitor, "PATCH /v1/rooms/{unit}/{room}": access.Operate,

	"POST /v1/channels/{channel}": access.Publish,
}
