package guard

// The tables, for the sweep.
var InspectRights, OperateRights, ControlRights = inspectRights, operateRights, controlRights
