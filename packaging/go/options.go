package kbroker

import "maps"

// Option is an option of [Start] and [New]. If one is given twice, lists are joined and maps are
// merged; of other values, the last one counts.
type Option interface {
	argument
	ofBroker()
}

// Program names the program kbroker to run, instead of that of KBROKER_PROGRAM or of the PATH.
func Program(path string) Option {
	return option{"program", path}
}

type argument interface{ addTo(fields) }

// option implements every option type. The return type of its constructor says where it may be used.
type option struct {
	name  string
	value any
}

func (option) ofBroker() {}

func (o option) addTo(arguments fields) {
	value := encode(o.value)
	switch before := arguments[o.name].(type) {
	case []any:
		value = append(before, value.([]any)...)
	case fields:
		maps.Copy(before, value.(fields))
		value = before
	}
	arguments[o.name] = value
}

func with[T argument](arguments fields, options []T) fields {
	for _, each := range options {
		each.addTo(arguments)
	}
	return arguments
}
