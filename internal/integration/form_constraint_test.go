package integration_test

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A constraint is described in a form that reads back as the same one.
func TestConstraintsAsText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"unique(email)": "s_email_key: unique (email)",
		`u: UNIQUE (a,"b, ""c") NULLS NOT DISTINCT WHERE open = true`:   `u: unique (a, "b, ""c") nulls not distinct where open = true`,
		"foreign key (a) references p":                                  "s_a_fkey: foreign key (a) references p",
		"foreign key (a, b) references shop.p(x, y) ON DELETE SET NULL": "s_a_b_fkey: foreign key (a, b) references shop.p (x, y) on delete set null",
		"foreign key (a) references p on delete restrict":               "s_a_fkey: foreign key (a) references p",
		"positive: check ((qty > 0) and note <> 'a: b')":                "positive: check ((qty > 0) and note <> 'a: b')",
		"not null (a)":  "s_a_not_null: not null (a)",
		"length(a)<=40": "s_a_length: length (a) <= 40",
	} {
		c, err := form.ParseConstraint("s", text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		shown := form.ConstraintsOf(&space.Definition{Constraints: []space.Constraint{c}})[0]
		again, err := form.ParseConstraint("s", want)
		if got := shown.Name + ": " + shown.Rule; got != want || err != nil || !private.Space.SameRule(&again, &c) {
			t.Errorf("%s is shown as %s, which reads as %+v, %v", text, got, again, err)
		}
	}
	for _, text := range []string{"", "unique email", "check (qty > 0)", "foreign key (a) references p on delete set default", "length (a) < 4"} {
		if _, err := form.ParseConstraint("s", text); !errors.Is(err, space.ErrInvalid) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
