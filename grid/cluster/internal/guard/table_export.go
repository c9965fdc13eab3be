package guard

// The tables of rights, for the sweep in the directory integration. They must not be modified.
var (
	InspectRights = inspectRights
	OperateRights = operateRights
	ControlRights = controlRights
)
