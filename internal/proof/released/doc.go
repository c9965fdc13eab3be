// Package released keeps small data folders that released versions have written, and its
// test opens each of them with this one: what a user has stored stays readable.
//
// testdata has an archive for each release, made by testdata/make with the released
// binary. Data of another release is added beside those that are there, never in their
// place.
//
// From 0.7.0 on, testdata/applications also has what the program in testdata/shop has
// written when it was built with a release: tables, constraints, request ids, timers and a
// waiting room. testdata/make-application makes such an archive.
package released
