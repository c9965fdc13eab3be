// Package released keeps small data folders that released versions have written, and its
// test opens each of them with this one: what a user has stored stays readable.
//
// testdata has an archive for each release, made by testdata/make with the released
// binary. Data of another release is added beside those that are there, never in their
// place.
package released
