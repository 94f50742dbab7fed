// Package protobuf implements [schema.Schema] for Protocol Buffers: proto2, proto3 and edition 2023. It has no state, so any
// goroutine may call it, except an event loop.
//
// # Schemas
//
// A schema or an import is .proto text, or a FileDescriptorProto in base64. A descriptor is printed first, so that both forms pass
// the same checks. Text has no comments, because a descriptor has none. An option of a descriptor that no import declares is dropped.
// The files of google/protobuf, google/type and confluent are built in, and are parsed only when a schema imports them.
//
// Confluent's registry stores schemas that protoc refuses, and their records must be readable. So mistakes that do not change the wire
// format are accepted (lenient.go). If one option cannot be interpreted, Text keeps all custom options as they were written, and the
// descriptor lacks them. An import that only such options need may lack its reference.
//
// A record names its message by the indexes of that message and its parents. Text, Serialized and Encode count the messages that the
// text shows, as Java does. So Text declares a map entry as a message if the input did, or was a descriptor, and a message follows
// it. Normalized never does. Serializers that count every map entry are understood too (indexes.go).
//
// The compiler has no limits of its own, and some of its searches are quadratic or exponential. scan.go and cost.go bound its work
// before it starts. Its results are reduced to the types in message.go, and are not kept.
//
// # Records
//
// Validate refuses a field that the message does not declare, unless its number is in an extension range. A record names the schema
// that wrote it, and almost any message could pass as any other if unknown fields were ignored. Validate also refuses unknown
// values of closed enums. A string must be UTF-8, in proto2 too.
//
// Decode writes the standard JSON mapping, with these differences:
//
//   - Keys are the names in the .proto file, and 64-bit integers are numbers.
//   - An absent field without presence has its default value.
//   - Unknown fields are kept in base64 under the key "@unknown".
//   - An Any of a type that the schema lacks, or a Timestamp or Duration out of range, is an ordinary object.
//   - A Value without a kind is null, and one that is NaN or infinite is a string.
//   - A confluent.type.Decimal is an exact number. Encode sets its precision to the number of its digits.
//
// Encode accepts both that and the standard mapping.
package protobuf
