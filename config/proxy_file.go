package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"skylark/internal/textenc"
)

// proxyFileProperty is the system property that names the proxy's file.
const proxyFileProperty = "com.rocketmq.proxy.configPath"

const jsonString = `"(?:[^"\\\n]|\\.)*"`

var (
	jsonComment       = regexp.MustCompile(jsonString + `|//.*|/\*(?s:.*?)\*/`)
	jsonTrailingComma = regexp.MustCompile(jsonString + `|,\s*}`)
	lineEnds          = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	keySeparators     = strings.NewReplacer("_", "", "-", "")
)

// LoadProxyFile reads an rmq-proxy.json. With an empty path it reads the file that -Dcom.rocketmq.proxy.configPath
// names, or else conf/rmq-proxy.json in ProxyHome. If that last one does not exist, it returns nil.
func LoadProxyFile(path string) (*File, error) {
	if path == "" {
		for _, variable := range javaOptionVariables {
			for _, e := range systemProperties(os.Getenv(variable)) {
				if e.Key == proxyFileProperty {
					path = e.Value
				}
			}
		}
	}
	if path != "" {
		return loadWith(parseProxyFile, path)
	}
	f, err := loadWith(parseProxyFile, filepath.Join(ProxyHome(), "conf", "rmq-proxy.json"))
	if isMissing(err) {
		return nil, nil
	}
	return f, err
}

// parseProxyFile reads one JSON object. Like Java's parser it accepts comments, a trailing comma, numbers in quotes, and
// keys in any case or with '_' and '-' in them. A null leaves the default.
func parseProxyFile(text, name string) (*File, error) {
	text, err := textenc.DecodeWide(text)
	if err != nil {
		return nil, Problems{{File: name, Msg: err.Error()}}
	}
	mixed := !utf8.ValidString(text)
	text = strictJSON(text)
	lineAt := func(offset int64) int { return 1 + strings.Count(text[:offset], "\n") }
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(text), new(json.RawMessage))); ok {
		msg := "is not JSON: " + syntax.Error()
		if !utf8.ValidString(text) {
			msg += "; the text " + textenc.NotUTF8
		}
		return nil, Problems{{File: name, Line: lineAt(max(syntax.Offset-1, 0)), Msg: msg}}
	}
	dec := json.NewDecoder(strings.NewReader(text))
	if open, _ := dec.Token(); open != json.Delim('{') {
		return nil, Problems{{File: name, Line: lineAt(dec.InputOffset()), Msg: `want an object, as in {"key": "value"}`}}
	}
	f, spellings := &File{Name: name}, proxyKeySpellings()
	for n := 0; dec.More(); n++ {
		token, _ := dec.Token() // the text is valid
		key, _ := token.(string)
		line := lineAt(dec.InputOffset())
		var raw json.RawMessage
		if dec.Decode(&raw) != nil || n == maxEntries {
			return nil, Problems{{File: name, Line: line, Msg: fmt.Sprintf("more than %d keys", maxEntries)}}
		}
		if known, ok := spellings[foldKey(key)]; ok {
			key = known
		}
		e := Entry{Key: key, Value: jsonText(raw), Line: line}
		if mixed && textenc.Doubtful(string(raw)) {
			e.misread = "may be misread, because text in the file " + textenc.NotUTF8
		}
		if string(raw) != "null" {
			f.Entries = append(f.Entries, e)
		}
	}
	return f, nil
}

// strictJSON removes a byte order mark, comments and trailing commas. Everything stays on its line.
func strictJSON(text string) string {
	text = lineEnds.Replace(strings.TrimPrefix(text, "\ufeff"))
	text = jsonComment.ReplaceAllStringFunc(text, func(match string) string {
		if match[0] == '"' {
			return match
		}
		return " " + strings.Repeat("\n", strings.Count(match, "\n"))
	})
	return jsonTrailingComma.ReplaceAllStringFunc(text, func(match string) string { return strings.TrimPrefix(match, ",") })
}

// jsonText returns a string's content, and any other valid value as JSON on one line.
func jsonText(raw json.RawMessage) string {
	var text string
	if json.Unmarshal(raw, &text) == nil {
		return strings.TrimSpace(text)
	}
	var compact bytes.Buffer
	_ = json.Compact(&compact, raw)
	return compact.String()
}

func foldKey(key string) string {
	return strings.ToLower(keySeparators.Replace(strings.Trim(key, " \t"+invisible)))
}

// proxyKeySpellings maps the folded form of each of the proxy's keys to the key.
func proxyKeySpellings() map[string]string {
	keys := map[string]string{}
	for _, f := range NewProxySet().defaults.fields {
		keys[foldKey(f.key)] = f.key
	}
	return keys
}
