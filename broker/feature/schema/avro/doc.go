// Package avro implements [schema.Schema] for Apache Avro. It has no state, so any goroutine may call it, except an event loop.
//
// It uses no library. Those for Go build a Go value for each record and cannot stop at a budget, although a few nested record types
// expand zero bytes into billions of values. The tests compare this package with one of them.
//
// # Schemas
//
// [Parse] accepts what Confluent's registry accepts by default, beyond the specification: comments, any characters in a namespace,
// letters of any script in a name, and defaults that do not fit their field. Such a default counts as none. The default of a union
// may fit any branch. Several references may define the same type, if they agree on its encoding.
//
// CanRead follows the specification's schema resolution. Unlike Confluent's registry, it does not let a decimal change its scale or
// lose precision, because the reader would get another number. It also refuses field aliases that match in more than one way.
//
// # Records
//
// The payload is Avro's binary encoding. If the whole schema is "bytes", it has no length, as with Confluent's serializers.
// Validate does not look at logical types. Decode writes:
//
//	long, decimal   an exact number: 9007199254740993, 12.50
//	float, double   a number, or "NaN", "Infinity", "-Infinity"
//	bytes, fixed    a string with one character from U+0000 to U+00FF for each byte, as in Avro's JSON encoding
//	uuid            "123e4567-e89b-12d3-a456-426614174000"
//	date, time      "2024-02-29", "13:45:00.250"
//	timestamp       "2024-02-29T13:45:00.250Z", without the Z if it is local
//	union           the value, or {"TYPE": value} if the value alone does not tell its branch
//
// A value without such a form, like a date after the year 9999, is written as its underlying type.
//
// Encode accepts this form and Avro's JSON encoding, in any mixture. It refuses a decimal with more digits than its precision, and
// one like "12", which could be meant as digits or as bytes. With the first exception, it restores every value that Decode wrote.
package avro
