// Package launch starts and stops brokers with the script bench/peers/peers. The working directory must be the root of
// the checkout.
package launch
