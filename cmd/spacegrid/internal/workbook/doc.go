// Package workbook converts one sheet of an .xlsx workbook to CSV, so that package table finds its
// header and column types as it does for any other file.
//
// A cell is converted by its value, not by how it is displayed: numbers keep all their digits, and
// dates become ISO 8601 whatever their format. Formulas are not evaluated; their saved results are
// used. The rows of the CSV text have the numbers that they have in the sheet.
package workbook
