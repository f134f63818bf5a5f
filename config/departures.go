package config

// Departures returns the defaults of the keys that have another value, and the values in force of those whose change
// waits for a restart. Secrets are hidden, as in Describe.
func (s *Set) Departures() (defaults, inForce map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next.differences(s.defaults), s.next.differences(*s.running.Load())
}

// differences returns the values of other that are not those of sn.
func (sn snapshot) differences(other snapshot) map[string]string {
	values := map[string]string{}
	for i, obj := range sn {
		for _, f := range schemaOf(obj).fields {
			if delete(values, f.key); f.get(obj) != f.get(other[i]) { // the last struct with a key counts
				values[f.key] = f.shown(other[i])
			}
		}
	}
	return values
}
