# Every linter is on; each one that is off has its reason. The ones that stay on
# look for bugs, for waste and for misleading prose. How long, how deep and how
# dense code may be is for its readers to judge, in review.
# Rules about this repository alone (imports, the pure core, labels) are a Go
# test: internal/proof/lint.
version: "2"

run:
  timeout: 24m
  build-tags: [proof]

linters:
  default: all
  disable:
    # Checked by internal/proof/lint, with a reason for each row.
    - depguard
    - gochecknoinits
    - godox
    - gomodguard
    - gomodguard_v2

    # Size and shape by count. A decoder or a state machine is clearest as one
    # flat switch; cutting it to please a number hides it.
    - cyclop
    - dupl
    - funlen
    - gocognit
    - gocyclo
    - lll
    - maintidx
    - nestif

    # Order and blank lines. gofmt decides the form; the order of declarations is
    # the order in which a reader meets them.
    - decorder
    - embeddedstructfieldcheck
    - funcorder
    - godot # comments are sentences, but a list or a formula needs no full stop
    - grouper
    - nlreturn
    - tagalign
    - whitespace
    - wsl
    - wsl_v5

    # Taste that goes against ours.
    - containedctx # an owner of goroutines keeps the context that ends them
    - contextcheck # work that outlives a request rightly has another context
    - dogsled # four results of which one matters is the callee's affair
    - err113 # a caller branches on few errors: those are sentinels, the others carry text
    - exhaustive # a switch names the cases it treats; gochecksumtype guards the sealed ones
    - exhaustruct # a zero Config field means its default
    - exhaustruct_v5
    - forcetypeassert # an impossible type is an impossible state: it panics
    - gochecknoglobals # tables and sentinels are package variables; reassign keeps them constant
    - goconst # a word used three times is still that word
    - inamedparam # a parameter of an interface is named when its type does not say it
    - ireturn # a seam may hand out the interface that its caller declared
    - mnd # a bound has a name by house rule; 2*n and 1<<20 explain themselves
    - nilnil # nil with no error means absent, where the docstring says so
    - noinlineerr # if err := f(); err != nil is how Go is written
    - nonamedreturns # results of one type are told apart by their names
    - perfsprint # fmt.Sprintf off the hot path is the readable form
    - prealloc # a wrong guess of a capacity is worse than none
    - recvcheck # a value type may have one method that fills it, by pointer
    - tagliatelle # names in JSON are fixed by the formats
    - varnamelen # a short scope takes a short name
    - wrapcheck # wrapped once a layer, not once a call

    # Ways to write tests.
    - paralleltest # tests share two cores with whole clusters; each decides
    - testpackage # inside and outside tests both have their use
    - thelper # a check is not always a helper
    - tparallel

    # For libraries that are not used here.
    - arangolint
    - clickhouselint
    - ginkgolinter
    - gosmopolitan
    - loggercheck
    - protogetter
    - spancheck
    - testifylint
    - zerologlint

  settings:
    errcheck:
      exclude-functions:
        # Closing what was only read, or a connection that is given up, has no
        # news. What must last is synced, and the error of Sync is looked at.
        - (*os.File).Close
        - (io.Closer).Close
        - (io.ReadCloser).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*github.com/gorilla/websocket.Conn).Close
        - (*github.com/spacegrid/spacegrid/internal/network/wire.Conn).Close
        - (*github.com/spacegrid/spacegrid/internal/network/wire.Writer).Close
        # Text for a person; where a lost write matters, a bufio.Writer keeps the
        # error until Flush.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    gocritic:
      enabled-tags: [diagnostic, style, performance]
      disabled-checks:
        - builtinShadow # max, len and cap are good names for a parameter
        - commentedOutCode # takes formulas and examples for code
        - emptyStringTest # len(name) == 0 reads well beside other lengths
        - hugeParam # values are passed as values; profiles tell where it matters
        - ifElseChain # a chain reads as well as a switch
        - importShadow # url, path and space are good names for a variable too
        - initClause # a counter may be raised where it is tested
        - paramTypeCombine # each parameter may say its type
        - rangeValCopy # as hugeParam
        - singleCaseSwitch # a type switch of one case says what may come
        - sloppyReassign # err = f() under an err that is in scope is usual Go
        - unlabelStmt # a label says which loop goes on
        - unnamedResult # results are named where their types do not tell them apart
        - whyNoLint # nolintlint asks for the reason
    godoclint:
      enable: [require-doc]
      options:
        require-doc:
          ignore-unexported: true
    gosec:
      excludes:
        - G104 # errcheck looks at errors
        - G115 # conversions are bounded where they decode, too many to tell apart here
        - G301 # modes of files are chosen where they are made
        - G302 # likewise
        - G304 # a path from the command line is the operator's
        - G306 # as G301
        - G705 # its analysis differs from run to run; answers state their content type, and nosniff
        - G404 # jitter and simulation need no secret; tokens use crypto/rand
    govet:
      enable-all: true
      disable:
        - fieldalignment # fields stand in the order of their meaning
        - shadow # err in an inner scope is usual Go
    modernize:
      disable:
        - slicesclip # x[:n:n] says what happens to the capacity
        - embedlit # a literal may name an embedded type, where that says what its fields are for
    nolintlint:
      allow-unused: true # unparam and gosec find in one run what they miss in the next
      require-explanation: true
      require-specific: true
    predeclared:
      ignore: [cap, len, max, min, new] # good names for a parameter, and the built-in is not missed there
    revive:
      rules:
        - name: atomic
        - name: bare-return
        - name: bool-literal-in-expr
        - name: constant-logical-expr
        - name: context-as-argument
        - name: context-keys-type
        - name: datarace
        - name: defer
          arguments: [["loop", "method-call", "recover", "immediate-recover"]]
        - name: deep-exit
        - name: dot-imports
        - name: duplicated-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: identical-branches
        - name: increment-decrement
        - name: range-val-address
        - name: receiver-naming
        - name: string-of-int
        - name: superfluous-else
        - name: time-equal
        - name: unconditional-recursion
        - name: unexported-return
        - name: unreachable-code
        - name: useless-break
        - name: var-declaration
        - name: waitgroup-by-value
    sloglint:
      no-global: all # a logger is passed in
    staticcheck:
      checks:
        - all
        - -ST1000 # internal/proof/lint asks for package comments
        - -ST1003 # initials: revive and the eye
        - -QF1001 # De Morgan's other form is not always the clearer one
        - -QF1010 # bytes print as bytes where that is meant
        - -QF1008 # an embedded field may be named to say where a method comes from

  exclusions:
    generated: strict
    warn-unused: false
    rules:
      # A test may be plain: it fails loudly by itself, and what it leaves open
      # ends with its process.
      - path: _test\.go
        linters: [bodyclose, errcheck, errorlint, godoclint, gosec, noctx, revive, unparam]
        text: (is not checked|should have a godoc|comparing with|G\d+|unused|context|must be closed|always receives|deep-exit|result \d+|must not be called)
      - path: (_test\.go|/[a-z]*test/)
        linters: [dupword, gocritic]
        text: (Duplicate words|exitAfterDefer|deferInLoop|appendAssign)
      # Methods whose contract is the interface that everybody knows.
      - linters: [godoclint]
        text: should have a godoc \("(Error|Unwrap|Is|As|String|GoString|Len|Less|Swap|Push|Pop|Read|Write|Close|ServeHTTP|(Unm|M)arshal(JSON|Text|Binary))"\)
      # Messages of raft carry fields that it keeps for members of older versions;
      # a codec that left them out would lose them.
      - path: ^grid/internal/replica/
        linters: [staticcheck]
        text: SA1019.*RPCHeader
      # Logs and backups are stored as S2, which earlier releases must be able to read.
      - linters: [staticcheck]
        text: 'SA1019: .*compress/s2\.'
      # Released names of the engine carry this sentence to keep them out of the
      # users' documentation. The module itself goes on using them.
      - linters: [staticcheck]
        text: 'SA1019: .* is deprecated: It is internal to the grid\.\s*$'
      # The benchmark keeps these files of the guide unchanged, including what it does not call.
      - path: ^internal/proof/apps/concert/tables\.go
        linters: [unused]
      # A command prints, ends the process and logs to what it has.
      - path: ^cmd/
        linters: [revive, sloglint]
        text: (deep-exit|global logger)

formatters:
  enable:
    - gofmt
    - goimports
  settings:
    gofmt:
      simplify: true
    goimports:
      local-prefixes: [github.com/spacegrid/spacegrid]
