//go:build tools

package telemetry

// Pebble's dependencies require a version of genproto that still has the packages which the OTLP exporter now takes from
// modules of their own. This import keeps a later version in go.mod. Without it, the build of a program that depends on
// Spacegrid fails with "ambiguous import".
import _ "google.golang.org/genproto/protobuf/field_mask"
