package ops

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"skylark/internal/textenc"
)

// Param is a field of an operation's arguments, as a flag or a query parameter. The field's tags describe it: json is
// the name, arg makes it required and positional, and help, short and default are what they say.
type Param struct {
	Name, Arg, Help, Short string

	value    reflect.Value
	fallback string
}

// Params returns the parameters of the struct that args points to.
func Params(args any) (list []Param) {
	v := reflect.ValueOf(args).Elem()
	for _, f := range reflect.VisibleFields(v.Type()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			list = append(list, Param{name, f.Tag.Get("arg"), f.Tag.Get("help"), f.Tag.Get("short"), v.FieldByIndex(f.Index),
				f.Tag.Get("default")})
		}
	}
	return list
}

// Type is string, int, bool, list or pairs.
func (p Param) Type() string {
	t := p.value.Type()
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch t.Kind() {
	case reflect.String, reflect.Bool:
		return t.Kind().String()
	case reflect.Slice:
		return "list"
	case reflect.Map:
		return "pairs"
	}
	return "int"
}

// String returns "" for a field that is not set.
func (p Param) String() string {
	if p.value.IsZero() {
		return ""
	}
	return fmt.Sprint(reflect.Indirect(p.value))
}

// Set parses text. It adds to a list, whose items are separated by commas, and to pairs.
func (p Param) Set(text string) error {
	v := p.value
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Bool:
		on, err := strconv.ParseBool(text)
		if err != nil {
			return errors.New("want true or false")
		}
		v.SetBool(on)
	case reflect.Slice:
		v.Set(reflect.AppendSlice(v, reflect.ValueOf(SplitList(text))))
	case reflect.Map:
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return errors.New("want key=value")
		}
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		v.SetMapIndex(reflect.ValueOf(key), reflect.ValueOf(value))
	default:
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		if err != nil {
			return errorf("want a whole number of at most %d bits", v.Type().Bits())
		}
		v.SetInt(n)
	}
	return nil
}

// SplitList splits text at commas and drops empty items.
func SplitList(text string) (items []string) {
	return textenc.SplitList(text, ",")
}

// checkParams refuses missing arguments and negative numbers.
func checkParams(args any) error {
	for _, p := range Params(args) {
		if p.Arg != "" && p.value.IsZero() {
			return Invalidf("the %s is missing", p.Name)
		}
		if v := reflect.Indirect(p.value); v.CanInt() && v.Int() < 0 {
			return Invalidf("%s must not be negative", p.Name)
		}
	}
	return nil
}
