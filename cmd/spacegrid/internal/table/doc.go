// Package table reads the files that people, spreadsheets and databases save: tables of
// text with separators between the cells, and JSON.
//
// What such a file means is often told by no more than its look: which character
// separates the cells, which row names the columns, whether 1,234 is a thousand or a
// little more than one. The package decides where the file leaves one meaning. Where it
// leaves several, the error names the row or the column and the flag of spacegrid import
// that decides. Whatever is read in another way than it is written is told besides, by
// [Survey.Notes].
//
// Everything here is a function of the bytes that a reader gives: no file is opened, and
// nothing is kept between calls but in the values returned.
package table
