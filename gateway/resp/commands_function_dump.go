package resp

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
)

// FUNCTION DUMP and FUNCTION RESTORE, with the payloads of Redis.

func functionDump(cs *connState, _ Command) {
	libraries, err := listLibraries(cs, true, func(string) bool { return true })
	if err != nil {
		cs.failScript(err)
		return
	}
	cs.out.Bulk(rdb.LibrariesPayload(sourcesOf(libraries)))
}

// functionRestore loads all libraries of a payload, or none.
func functionRestore(cs *connState, c Command) {
	a := &argReader{rest: c.Args[3:]}
	a.failIf(len(a.rest) > 1, textSubcommandSyntax(c))
	flush, replace := a.word("FLUSH"), a.word("REPLACE")
	a.failIf(!a.word("APPEND") && a.more(), "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
	if a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	added, restored, err := cs.compilePayload(c.Args[2])
	if err == nil {
		err = cs.changeLibraries(len(added) > 0, func(t libraryTx) error {
			return t.change(added, func(catalog *functions.Catalog) error {
				if flush {
					*catalog = functions.Catalog{}
				}
				return catalog.Merge(&restored, replace)
			})
		})
	}
	cs.replyFunctionChange(err)
}

// compilePayload returns the libraries of a payload, and their catalog.
func (cs *connState) compilePayload(payload []byte) (libraries []*script, catalog functions.Catalog, err error) {
	sources, err := rdb.OpenLibraries(payload, functions.MaxFunctions, functions.MaxSourceBytes)
	switch {
	case errors.Is(err, rdb.ErrChecksum), errors.Is(err, rdb.ErrVersion):
		return nil, catalog, &invalidScriptError{"DUMP payload version or checksum are wrong"}
	case errors.Is(err, rdb.ErrExpansion):
		return nil, catalog, &invalidScriptError{fmt.Sprintf("the payload has more than %d libraries or %d MiB of source (nothing was changed)",
			functions.MaxFunctions, functions.MaxSourceBytes>>20)}
	case err != nil:
		return nil, catalog, &invalidScriptError{"the payload is not one of FUNCTION DUMP (nothing was changed): " + err.Error()}
	}
	for _, source := range sources {
		s, err := cs.commands.scripts.compileLibrary(source)
		if err == nil {
			err = catalog.Add(*s.library, false)
		}
		if err != nil {
			return nil, catalog, err
		}
		libraries = append(libraries, s)
	}
	return libraries, catalog, nil
}
