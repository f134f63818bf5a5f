package fastjson

import (
	"reflect"
	"strings"
)

// UnmarshalTables is Unmarshal for a file of any size that holds a struct of maps. Unless the text has references, each
// entry of those maps is stored as soon as it is parsed, so that no tree of the whole is built.
func UnmarshalTables(data []byte, ptr any) error {
	p := parser{s: string(data), lim: DefaultLimits}
	p.lim.MaxValues = max(p.lim.MaxValues, len(data))
	root := reflect.Indirect(reflect.ValueOf(ptr))
	_, custom := ptr.(Unmarshaler)
	if !custom && root.CanSet() && root.Kind() == reflect.Struct && !infoOf(root.Type()).nilable &&
		!strings.Contains(p.s, "$ref") {
		p.tables = root
	}
	v, err := p.parse()
	if err != nil {
		return err
	}
	return v.Bind(ptr)
}

// beginTable chooses the map that takes the entries under a key of the outermost object.
func (p *parser) beginTable(key *Value) {
	si := infoOf(p.tables.Type())
	if i, exact := si.find(key.text); exact {
		if f := p.tables.FieldByIndex(si.fields[i].index); f.Kind() == reflect.Map && f.Type().Name() == "" {
			p.table = f
		}
	}
}

// storeEntry puts a member into the current map.
func (p *parser) storeEntry(m *Member) error {
	if p.table.IsNil() {
		p.table.Set(reflect.MakeMap(p.table.Type()))
	}
	return bindEntry(m, p.table, p.table.Type())
}
