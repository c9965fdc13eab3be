package workbook

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

const sharedStringsPart = "xl/sharedStrings.xml"

// escapes matches how a workbook writes characters that XML does not allow.
var escapes = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

// partDecoder streams one XML file of a workbook.
type partDecoder struct{ *xml.Decoder }

// readPart calls fn as children does, for the root element of a part. A missing part is empty.
func readPart(file *excelize.File, name, root string, fn func(partDecoder, xml.StartElement) error) error {
	stored, _ := file.Pkg.Load(name)
	data, _ := stored.([]byte)
	d := partDecoder{xml.NewDecoder(bytes.NewReader(data))}
	d.CharsetReader = file.CharsetReader
	for {
		token, err := d.Token()
		switch start, ok := token.(xml.StartElement); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case ok && start.Name.Local != root:
			return fmt.Errorf("%s is a %.40s, not a %s", name, start.Name.Local, root)
		case ok:
			return d.children("", func(e xml.StartElement) error { return fn(d, e) })
		}
	}
}

// children reads the open element to its end. It calls fn for each child with a name, or for all if the
// name is empty. fn must read the child to its end.
func (d partDecoder) children(name string, fn func(xml.StartElement) error) error {
	for {
		token, err := d.Token()
		switch e := token.(type) {
		case xml.EndElement:
			return nil
		case xml.StartElement:
			if name == "" || e.Name.Local == name {
				err = fn(e)
			} else {
				err = d.Skip()
			}
		}
		if err != nil {
			return err
		}
	}
}

// text reads the open element to its end, and returns its character data.
func (d partDecoder) text() (string, error) {
	var text []byte
	for {
		token, err := d.Token()
		switch t := token.(type) {
		case xml.EndElement:
			return string(text), nil
		case xml.CharData:
			text = append(text, t...)
		case xml.StartElement:
			err = d.Skip()
		}
		if err != nil {
			return "", err
		}
	}
}

// richText reads a shared or inline string, without its formatting and its phonetic hints.
func (d partDecoder) richText() (string, error) {
	var runs []string
	add := func(xml.StartElement) error {
		run, err := d.text()
		runs = append(runs, run)
		return err
	}
	err := d.children("", func(e xml.StartElement) error {
		switch e.Name.Local {
		case "t":
			return add(e)
		case "r":
			return d.children("t", add)
		}
		return d.Skip()
	})
	return escapes.ReplaceAllStringFunc(strings.Join(runs, ""), func(escape string) string {
		char, _ := strconv.Unquote(`"\u` + escape[2:6] + `"`) // a surrogate is no character
		return char
	}), err
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// intAttribute returns 0 for an attribute that is absent.
func intAttribute(e xml.StartElement, name string) (int, error) {
	text := strings.TrimSpace(attribute(e, name))
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("<%s %s=%.40q> needs a whole number: %s", e.Name.Local, name, text, repair)
	}
	return n, nil
}

func sharedStrings(file *excelize.File) (all []string, err error) {
	err = readPart(file, sharedStringsPart, "sst", func(d partDecoder, e xml.StartElement) error {
		if e.Name.Local != "si" {
			return d.Skip()
		}
		text, err := d.richText()
		all = append(all, text)
		return err
	})
	return all, err
}

// sheetPart returns the name of the part that holds a sheet.
func sheetPart(file *excelize.File, name string) (string, error) {
	book, err := relatedPart(file, "", func(e xml.StartElement) bool { return path.Base(attribute(e, "Type")) == "officeDocument" })
	if err != nil {
		return "", err
	}
	var id string
	for _, sheet := range file.WorkBook.Sheets.Sheet {
		if sheet.Name == name {
			id = sheet.ID
		}
	}
	return relatedPart(file, book, func(e xml.StartElement) bool { return attribute(e, "Id") == id })
}

// relatedPart follows the first matching relationship of a part, or of the archive if from is empty.
func relatedPart(file *excelize.File, from string, matches func(xml.StartElement) bool) (found string, err error) {
	dir, base := path.Split(from)
	err = readPart(file, dir+"_rels/"+base+".rels", "Relationships", func(d partDecoder, e xml.StartElement) error {
		target, absolute := strings.CutPrefix(strings.ReplaceAll(attribute(e, "Target"), `\`, "/"), "/")
		if !absolute {
			target = dir + target
		}
		if _, exists := file.Pkg.Load(path.Clean(target)); exists && found == "" && matches(e) {
			found = path.Clean(target)
		}
		return d.Skip()
	})
	if err == nil && found == "" {
		err = errors.New("its content is missing from the archive: " + repair)
	}
	return found, err
}
