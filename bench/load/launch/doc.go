// Package launch starts and ends the processes of the fault tests and the benchmarks. A Process is a child that does not outlive
// its parent. StartPeer runs a broker of bench/peers as such processes; the working directory must then be the root of the checkout.
package launch
