// Package jsonroute serves a typed function of a unit to browsers. A [Route] checks the origin of a request, decodes it
// from the body, the query and the path, calls the application's login and then the function, and answers in JSON.
//
// Every error has a status, a code, and a field that says whether the request took effect. Only the text of a refusal
// with a code reaches the visitor: any other may hold the application's secrets, or another visitor's data.
//
// Balancing, timeouts of connections and the limit on concurrent requests belong to package httproute.
package jsonroute
