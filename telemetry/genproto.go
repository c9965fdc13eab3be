//go:build tools

package telemetry

// Pebble's dependencies require a version of genproto that still has the packages which gRPC now takes from modules of
// their own. This import keeps a later version in go.mod, and is never compiled. Without it, a program that depends on
// both Spacegrid and gRPC, for example through an OTLP exporter of its own, can fail to build with "ambiguous import".
import _ "google.golang.org/genproto/protobuf/field_mask"
