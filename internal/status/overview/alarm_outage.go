package overview

import "slices"

// An outage of a database stops a reader and its sink, which has the reader's name. It raises one alarm: that of the sink
// if the sink has noticed, and otherwise that of the reader.

// sinkFails reports whether the sink of a reader has an alarm for failing.
func (v *View) sinkFails(r *Reader) bool {
	return slices.ContainsFunc(v.Sinks, func(s Sink) bool { return s.Name == r.Name && s.isDown() })
}

// effectsOnReader returns the sentences that the alarm of a failing sink says about its reader.
func (v *View) effectsOnReader(s *Sink) string {
	for i := range v.Readers {
		if v.Readers[i].Name == s.Name {
			return v.Readers[i].outageEffects()
		}
	}
	return ""
}

// outageEffects says what the reader cannot do, in sentences that each begin with a space.
func (r *Reader) outageEffects() (effects string) {
	if r.Trouble != "" || len(r.Differences) > 0 {
		effects += " Its spaces may lack what has changed in the tables: see reader status."
	}
	if r.LookupTrouble != "" {
		effects += " Keys that are not in memory are unavailable."
	}
	if r.IDTrouble != "" {
		effects += " It is running out of ids: " + r.IDTrouble + ". Writes without a key fail once they are used up."
	}
	return effects
}
