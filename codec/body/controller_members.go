package body

// ControllerMemberChange is the body of SKYLARK_CONTROLLER_MEMBERS. It removes a controller, adds one, or does both.
// With neither, the request only lists the members.
type ControllerMemberChange struct {
	Add     string `json:"add"`
	Address string `json:"address"` // of Add
	Remove  string `json:"remove"`
}

// ControllerMembers answers SKYLARK_CONTROLLER_MEMBERS with what one controller knows of its group.
type ControllerMembers struct {
	AppliedIndex int64              `json:"appliedIndex"`
	Group        string             `json:"group"`
	Leader       string             `json:"leader"`  // empty if none is known
	Members      []ControllerMember `json:"members"` // none while the controller is empty
	Self         string             `json:"self"`
}

// ControllerMember is one controller of a group.
type ControllerMember struct {
	Active  bool   `json:"active"` // heard from lately; only the leader hears from all
	Address string `json:"address"`
	ID      string `json:"id"`
	Learner bool   `json:"learner"`
}
