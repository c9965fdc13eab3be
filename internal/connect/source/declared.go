package source

// KindDeclared is the kind of the placeholder for a reader that an apply file declares, and that has not been added yet.
// Its settings are the names of its spaces, separated by commas. It is control.KindDeclared.
const KindDeclared = "spacegrid.declared"
