// Package configtable holds the configs that the clients know. They cannot use broker.Configs, because package broker needs Linux.
// A server may know other configs, and decides about those.
package configtable
