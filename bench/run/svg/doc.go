// Package svg draws panels of horizontal bars as an SVG image that is 840 pixels wide.
//
// The image has its own background, because a page's theme need not match the color scheme that an image sees.
package svg
