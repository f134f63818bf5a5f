package insight

// FieldDepartures, in a GET_BROKER_CONFIG, asks for the same field in the response, with Departures as JSON.
const FieldDepartures = "departures"

// Departures are what the list of a broker's settings does not tell.
type Departures struct {
	// Defaults has the keys with another value.
	Defaults map[string]string `json:"defaults"`
	// InForce has the keys whose listed value waits for a restart.
	InForce map[string]string `json:"inForce"`
}
