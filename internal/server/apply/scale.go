package apply

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// scaleSpec is one scale setting. The keys are the flags of scale set.
type scaleSpec struct {
	yamlfile.Entry
	text    string
	command *cluster.SetScale
}

func (f *File) parseScale(section yamlfile.Entry) error {
	var s scale.Settings
	keys := decoders{
		"groups":       value(&s.Groups, verbatim),
		"moves":        value(&s.Moves, verbatim),
		"lost-after":   value(&s.LostAfter, parseDelay),
		"grow-after":   value(&s.GrowAfter, parseDelay),
		"shrink-after": value(&s.ShrinkAfter, parseDelay),
		"copy-rate":    value(&s.CopyRate, yamlfile.Size),
	}
	// Each setting becomes a command of its own, so that the trial tells which of them differ.
	for key, read := range keys {
		keys[key] = func(e yamlfile.Entry) error {
			s = scale.Settings{}
			if err := read(e); err != nil {
				return err
			}
			command, err := manage.SetCommand(s)
			if err != nil {
				return e.Errorf("%w", err)
			}
			text, err := e.Text()
			f.scale = append(f.scale, scaleSpec{e, text, command})
			return err
		}
	}
	_, err := decode(section, keys)
	return err
}

func parseDelay(text string) (_ string, err error) {
	if text != scale.Never {
		_, err = yamlfile.Duration(text)
	}
	return text, err
}

func (p *planner) scale(_ context.Context, f *File) error {
	for _, s := range f.scale {
		err := p.need(access.Operate, "")
		if err == nil {
			err = p.control(Change{Action: Alter, Kind: "scale", Details: []string{s.Key + " " + s.text}}, func(*cluster.State) cluster.Command { return s.command })
		}
		if err != nil {
			return s.Errorf("%w", err)
		}
	}
	return nil
}
