package tablelog

// Mirror is a slave's copy of one of its master's tables. The zero value is empty.
type Mirror[V any] struct {
	// Mark asks the master for the next page.
	Mark string

	table     Delta[V]
	changed   map[string]bool // keys that the local table has not taken yet
	localMark string
}

// Add takes a page of the master. A transfer that breaks off goes on at Mark.
func (m *Mirror[V]) Add(p *Page[V]) {
	if m.changed == nil {
		m.changed = map[string]bool{}
	}
	if p.Whole {
		for key := range m.table.Set {
			m.changed[key] = true
		}
		m.table, m.localMark = Delta[V]{}, ""
	}
	for key := range p.Changes.Keys {
		m.changed[key] = true
	}
	m.table.Apply(&p.Changes)
	m.Mark = p.Mark
}

// Follow calls apply with the master's state of each key that has changed there or in the local table, whose feed is local.
// After an error the same keys come again. The last page must have been added.
func (m *Mirror[V]) Follow(local func(mark string) Page[V], apply func(*Delta[V]) error) error {
	for more := true; more; {
		p := local(m.localMark)
		for key := range p.Changes.Keys {
			m.changed[key] = true
		}
		if p.Whole { // local deletions are not listed
			for key := range m.table.Set {
				m.changed[key] = true
			}
		}
		m.localMark, more = p.Mark, p.More
	}
	d := Delta[V]{DataVersion: m.table.DataVersion}
	for key := range m.changed {
		v, ok := m.table.Set[key]
		d.Note(key, v, ok)
	}
	if err := apply(&d); err != nil {
		return err
	}
	m.changed = map[string]bool{}
	return nil
}

// Table is the master's whole table. It must not be changed.
func (m *Mirror[V]) Table() *Delta[V] { return &m.table }
